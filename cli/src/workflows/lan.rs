//! Finds groups on the local network, and joins one by a pairing code.

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::join_by_name_response::Step;
use serde::Serialize;
use tokio::time::Instant;

use crate::client::{Client, Daemon};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{escape, short};
use crate::ui::Ui;
use crate::view::member::named;
use crate::view::{DeviceJson, join};

/// What a name on the local network begins with, where a ticket could stand.
const PREFIX: &str = "lan:";

/// Looking at the local network takes the daemon up to 8 s.
const LOOK_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a join waits for its approval.
const APPROVAL_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Debug, Serialize)]
struct LanJson {
    schema: &'static str,
    devices: Vec<LanDeviceJson>,
}

#[derive(Debug, Serialize)]
struct LanDeviceJson {
    device: DeviceJson,
    group: String,
    group_name: String,
}

#[derive(Debug, Serialize)]
struct CodeJson<'a> {
    schema: &'static str,
    code: &'a str,
    device: DeviceJson,
    asked: LanDeviceJson,
}

/// Returns the name in `lan:NAME`; `None` for a ticket.
pub(crate) fn lan_name(text: &str) -> Option<&str> {
    let prefix = text.get(..PREFIX.len())?;
    let name = text.get(PREFIX.len()..)?;
    prefix.eq_ignore_ascii_case(PREFIX).then_some(name.trim())
}

/// Lists the devices of the local network that can be asked.
pub(crate) async fn list_lan(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.list_lan(v1::ListLanRequest {}).await;
    let devices = daemon.call(LOOK_TIMEOUT, call).await?.devices;
    let text = lan_text(&devices);
    let json = LanJson {
        schema: "p2psync.lan/1",
        devices: devices.into_iter().map(LanDeviceJson::from).collect(),
    };
    ui.answer(&json, || text)
}

/// Sends a request to a device of the local network, shows the digits, and waits until the request is approved there.
pub(crate) async fn join(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    name: &str,
    choice: v1::JoinChoice,
) -> Result<(), Stop> {
    let timeout = daemon.timeout(APPROVAL_TIMEOUT);
    let deadline = Instant::now() + timeout;
    let mut client = daemon.client().await?;
    let request = v1::JoinByNameRequest {
        name: name.to_owned(),
        choice: choice.into(),
    };
    let mut steps = client
        .join_by_name(request)
        .await
        .map_err(Failure::from)?
        .into_inner();
    loop {
        let Ok(step) = tokio::time::timeout_at(deadline, steps.message()).await else {
            let failure = Failure::new(
                Exit::TempFail,
                "NOT_APPROVED",
                format!("The join request was not approved within {timeout:?}"),
            );
            return Err(failure.hint("try again; to wait longer, add --timeout 9m").into());
        };
        let step = step.map_err(Failure::from)?.and_then(|message| message.step);
        match step {
            Some(Step::Code(code)) => show_code(ui, code)?,
            Some(Step::Joined(joined)) => {
                let joined = v1::JoinResponse {
                    group_id: joined.group_id,
                    role: joined.role,
                    ..Default::default()
                };
                return join::show(ui, &joined, false);
            }
            None => return Err(Failure::stream_ended().into()),
        }
    }
}

fn show_code(ui: &mut Ui<'_>, step: v1::JoinCode) -> Result<(), Stop> {
    let text = code_text(&step);
    let code = escape(step.code.as_bytes());
    let json = CodeJson {
        schema: "p2psync.join-code/1",
        code: &code,
        device: step.device.unwrap_or_default().into(),
        asked: step.asked.unwrap_or_default().into(),
    };
    ui.answer(&json, || text)
}

impl From<v1::LanDevice> for LanDeviceJson {
    fn from(found: v1::LanDevice) -> Self {
        Self {
            device: found.device.unwrap_or_default().into(),
            group: found.group_id,
            group_name: found.group_name,
        }
    }
}

fn lan_text(devices: &[v1::LanDevice]) -> String {
    if devices.is_empty() {
        return "No devices found on the local network\nTo use a ticket instead, run on a member: syncctl invite create"
            .to_owned();
    }
    let mut rows = vec![
        ["DEVICE", "NAME", "GROUP", "GROUP NAME"]
            .map(str::to_owned)
            .to_vec(),
    ];
    for found in devices {
        let device = found.device.clone().unwrap_or_default();
        let cells = [
            short(&device.id),
            &device.name,
            short(&found.group_id),
            &found.group_name,
        ];
        rows.push(cells.map(|cell| escape(cell.as_bytes())).to_vec());
    }
    format!(
        "{}\nTo send a join request: {SYNCCTL} join lan:NAME",
        table(&rows)
    )
}

fn code_text(step: &v1::JoinCode) -> String {
    let asked = step.asked.clone().unwrap_or_default();
    let there = named(&asked.device.unwrap_or_default());
    let group = escape(asked.group_name.as_bytes());
    let here = step.device.clone().unwrap_or_default();
    format!(
        "Asked {there} to let this device join {group}\nOn that device, run: syncctl approve {} {}\n\
         Waiting for approval (Ctrl-C to cancel)",
        escape(short(&here.id).as_bytes()),
        escape(step.code.as_bytes())
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sample_lan_device;

    #[test]
    fn a_name_on_the_local_network_is_distinguished_from_a_ticket() {
        assert_eq!(lan_name("lan:photos"), Some("photos"));
        assert_eq!(lan_name("LAN: my group "), Some("my group"));
        assert_eq!(lan_name("lan:"), Some(""));
        for ticket in ["p2ps1abc", "lan", "", "län:x"] {
            assert_eq!(lan_name(ticket), None, "{ticket}");
        }
    }

    #[test]
    fn the_digits_come_with_what_is_to_be_typed() {
        let step = v1::JoinCode {
            asked: Some(sample_lan_device()),
            device: Some(v1::Device {
                id: "0d0d0d0d0d0d".into(),
                name: "ben".into(),
                ..Default::default()
            }),
            code: "012345".into(),
        };
        assert_eq!(
            code_text(&step),
            "\
Asked anna\\x1b (0b0b0b0b) to let this device join photos
On that device, run: syncctl approve 0d0d0d0d 012345
Waiting for approval (Ctrl-C to cancel)"
        );
    }

    #[test]
    fn who_is_there_is_listed_with_the_next_step() {
        assert_eq!(
            lan_text(&[sample_lan_device()]),
            "\
DEVICE    NAME      GROUP     GROUP NAME
0b0b0b0b  anna\\x1b  07070707  photos

To send a join request: syncctl join lan:NAME"
        );
        assert!(lan_text(&[]).contains("syncctl invite create"));
    }
}
