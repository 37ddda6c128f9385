//! `syncctl limit`.

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::limit_service_client::LimitServiceClient;
use serde::Serialize;

use crate::args::LimitArgs;
use crate::client::{CALL_TIMEOUT, Channel, Daemon};
use crate::exit::Stop;
use crate::text::escape;
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::view::{DeviceJson, NO_LIMIT, device_text, speed_limit};
use crate::workflows::{all_folders, folders};

#[derive(Debug, Serialize)]
struct LimitsJson {
    schema: &'static str,
    all: LimitsOfJson,
    each: LimitsOfJson,
    devices: Vec<LimitsOfDeviceJson>,
    exempt_lan: bool,
}

#[derive(Debug, Serialize)]
struct LimitsOfDeviceJson {
    device: DeviceJson,
    #[serde(flatten)]
    limits: LimitsOfJson,
}

#[derive(Debug, Serialize)]
struct LimitsOfJson {
    upload: Option<LimitJson>,
    download: Option<LimitJson>,
}

#[derive(Debug, Serialize)]
struct LimitJson {
    rule: String,
    bytes_per_second: Option<u64>,
    chosen: bool,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: LimitArgs) -> Result<(), Stop> {
    let mut daemon = daemon.clone();
    // The limits belong to the device, so any folder can answer. Only a member's name needs a certain one.
    if args.device.is_none() && all_folders::is_unselected(&daemon).await {
        let folders = folders::fetch(&daemon, true).await?.folders;
        daemon.global.folder = folders.into_iter().next().map(|folder| folder.name);
    }
    let limits = match request(args) {
        None => {
            let request = v1::GetLimitsRequest {};
            let call = async |channel: Channel| LimitServiceClient::new(channel).get_limits(request).await;
            daemon.call_on(CALL_TIMEOUT, call).await?.limits
        }
        Some(request) => {
            let call = async |channel: Channel| LimitServiceClient::new(channel).set_limits(request).await;
            daemon.call_on(CALL_TIMEOUT, call).await?.limits
        }
    };
    let limits = limits.unwrap_or_default();
    let text = render(&limits);
    ui.answer(&json(limits), || text)
}

/// Returns what is to be changed; `None` if nothing is.
fn request(args: LimitArgs) -> Option<v1::SetLimitsRequest> {
    let is_of_some = args.each || args.device.is_some();
    let exempt_lan = (args.exempt_lan || args.no_exempt_lan).then_some(args.exempt_lan);
    let as_configured = || (args.reset && is_of_some).then(String::new);
    let request = v1::SetLimitsRequest {
        reset: args.reset && !is_of_some,
        each: args.each,
        upload: args.up.or_else(as_configured),
        download: args.down.or_else(as_configured),
        device: args.device.unwrap_or_default(),
        exempt_lan,
    };
    (request != v1::SetLimitsRequest::default()).then_some(request)
}

fn json(limits: v1::Limits) -> LimitsJson {
    let limit = |limit: v1::SpeedLimit| LimitJson {
        rule: limit.rule,
        bytes_per_second: limit.bytes_per_second,
        chosen: limit.chosen,
    };
    let of = |limits: v1::LimitsOf| LimitsOfJson {
        upload: limits.upload.map(limit),
        download: limits.download.map(limit),
    };
    let devices = limits.devices.into_iter().map(|mut limits| LimitsOfDeviceJson {
        device: limits.device.take().unwrap_or_default().into(),
        limits: of(limits),
    });
    LimitsJson {
        schema: "p2psync.limits/1",
        devices: devices.collect(),
        all: of(limits.all.unwrap_or_default()),
        each: of(limits.each.unwrap_or_default()),
        exempt_lan: limits.exempt_lan,
    }
}

fn render(limits: &v1::Limits) -> String {
    let all = limits.all.iter().map(|of| ("total".to_owned(), of));
    let each = limits.each.iter().map(|of| ("each device".to_owned(), of));
    let devices = limits
        .devices
        .iter()
        .map(|of| (of.device.as_ref().map(device_text).unwrap_or_default(), of));
    let both = |of: &v1::LimitsOf| [of.upload.clone(), of.download.clone()].into_iter().flatten();
    // A device may have none in place of what holds for each.
    let is_shown = |(number, (_, of)): &(usize, (String, &v1::LimitsOf))| {
        *number == 0 || of.device.is_some() || both(of).any(|limit| limit.rule != NO_LIMIT)
    };
    let rows: Vec<_> = all
        .chain(each)
        .chain(devices)
        .enumerate()
        .filter(is_shown)
        .map(|(_, row)| row)
        .collect();
    if rows
        .iter()
        .flat_map(|(_, of)| both(of))
        .all(|limit| limit.rule == NO_LIMIT)
    {
        return format!("No bandwidth limits; to set one: {SYNCCTL} limit --up 1MB/s");
    }
    let is_chosen = rows.iter().flat_map(|(_, of)| both(of)).any(|limit| limit.chosen);
    let mut lines = vec![["DEVICE", "UPLOAD", "DOWNLOAD"].map(str::to_owned).to_vec()];
    lines.extend(
        rows.into_iter()
            .map(|(whom, of)| vec![whom, shown(of.upload.as_ref()), shown(of.download.as_ref())]),
    );
    let mut text = table(&lines);
    text += &if limits.exempt_lan {
        "The local network is exempt\n".to_owned()
    } else {
        format!("To exempt the local network: {SYNCCTL} limit --exempt-lan\n")
    };
    if is_chosen {
        text += &format!("To revert to the configured limits: {SYNCCTL} limit --reset\n");
    }
    text
}

fn shown(limit: Option<&v1::SpeedLimit>) -> String {
    let Some(limit) = limit else {
        return "-".to_owned();
    };
    let rule = escape(limit.rule.as_bytes());
    if limit.rule.contains(' ') {
        format!("{rule} (now {})", speed_limit(limit.bytes_per_second))
    } else {
        rule
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(rule: &str, now: Option<u64>, chosen: bool) -> Option<v1::SpeedLimit> {
        Some(v1::SpeedLimit {
            rule: rule.into(),
            bytes_per_second: now,
            chosen,
        })
    }

    fn limits() -> v1::Limits {
        let of = |upload, download| v1::LimitsOf {
            device: None,
            upload,
            download,
        };
        v1::Limits {
            all: Some(of(
                limit("1MB/s mon-fri 8-18, 5MB/s", Some(5_000_000), true),
                limit("none", None, false),
            )),
            each: Some(of(limit("none", None, false), limit("none", None, false))),
            devices: vec![v1::LimitsOf {
                device: Some(v1::Device {
                    id: "0b0b0b0b0b0b".into(),
                    name: "ben".into(),
                    ..Default::default()
                }),
                ..of(limit("500kB/s", Some(500_000), false), None)
            }],
            exempt_lan: false,
        }
    }

    #[test]
    fn the_limits_as_text() {
        assert_eq!(
            render(&limits()),
            "\
DEVICE  UPLOAD                                 DOWNLOAD
total   1MB/s mon-fri 8-18, 5MB/s (now 5MB/s)  none
ben     500kB/s                                -
To exempt the local network: syncctl limit --exempt-lan
To revert to the configured limits: syncctl limit --reset
"
        );
        assert!(render(&v1::Limits::default()).starts_with("No bandwidth limits"));
    }

    #[test]
    fn the_limits_as_json() {
        assert_eq!(
            serde_json::to_string(&json(limits())).unwrap(),
            r#"{"schema":"p2psync.limits/1","all":{"upload":{"rule":"1MB/s mon-fri 8-18, 5MB/s","bytes_per_second":5000000,"chosen":true},"download":{"rule":"none","bytes_per_second":null,"chosen":false}},"each":{"upload":{"rule":"none","bytes_per_second":null,"chosen":false},"download":{"rule":"none","bytes_per_second":null,"chosen":false}},"devices":[{"device":{"id":"0b0b0b0b0b0b","name":"ben","peer_id":null,"person":null},"upload":{"rule":"500kB/s","bytes_per_second":500000,"chosen":false},"download":null}],"exempt_lan":false}"#
        );
    }

    #[test]
    fn speeds_have_the_units_of_lines() {
        let speeds =
            [50_000, 1_000_000, 1_250_000, 1 << 20, 123_456_789].map(|bytes| speed_limit(Some(bytes)));
        assert_eq!(speeds, ["50kB/s", "1MB/s", "1.25MB/s", "1.05MB/s", "123.46MB/s"]);
    }

    #[test]
    fn a_reset_is_of_everything_or_of_whom_it_names() {
        let reset = |device: Option<&str>| {
            let args = LimitArgs {
                device: device.map(str::to_owned),
                reset: true,
                ..LimitArgs::default()
            };
            let request = request(args).unwrap();
            (request.reset, request.upload, request.download)
        };
        assert_eq!(reset(None), (true, None, None));
        let as_configured = Some(String::new());
        assert_eq!(reset(Some("ben")), (false, as_configured.clone(), as_configured));
        assert_eq!(request(LimitArgs::default()), None);
    }
}
