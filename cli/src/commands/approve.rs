//! `syncctl approve`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::{ApproveArgs, InviteRole};
use crate::client::{CALL_TIMEOUT, Client, Daemon};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{escape, short};
use crate::ui::Ui;
use crate::view::member::named;
use crate::view::{DeviceJson, role};
use crate::workflows::{recorded, roles};

#[derive(Debug, Serialize)]
struct RequestsJson {
    schema: &'static str,
    requests: Vec<RequestJson>,
}

#[derive(Debug, Serialize)]
struct RequestJson {
    device: DeviceJson,
    code: String,
}

#[derive(Debug, Serialize)]
struct ApprovedJson {
    schema: &'static str,
    device: DeviceJson,
    role: Option<&'static str>,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: ApproveArgs) -> Result<(), Stop> {
    match (args.device, args.code) {
        (Some(device), _) if args.refuse => refuse(daemon, ui, device).await,
        (Some(device), Some(code)) => approve(daemon, ui, device, code, args.role, args.person).await,
        _ => list_requests(daemon, ui).await,
    }
}

/// Lists the devices that ask to be let in.
async fn list_requests(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.list_join_requests(v1::ListJoinRequestsRequest {}).await;
    let requests = daemon.call(CALL_TIMEOUT, call).await?.requests;
    let text = requests_text(&requests);
    let requests = requests.into_iter().map(|request| RequestJson {
        device: request.device.unwrap_or_default().into(),
        code: request.code,
    });
    let json = RequestsJson {
        schema: "p2psync.join-requests/1",
        requests: requests.collect(),
    };
    ui.answer(&json, || text)
}

/// Lets a device in.
async fn approve(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    device: String,
    code: String,
    given: Option<InviteRole>,
    person: Option<String>,
) -> Result<(), Stop> {
    if recorded::before_sharing(daemon, ui).await? {
        let text = "The names are forgotten, and the join request has ended with the old log";
        let hint = "on the other device, ask again: syncctl join lan:NAME";
        return Err(Failure::new(Exit::No, "NOT_CONFIRMED", text).hint(hint).into());
    }
    let request = v1::ApproveJoinRequest {
        device,
        code,
        role: roles::of_newcomer(daemon, ui, given).await?.into(),
        person: person.unwrap_or_default(),
    };
    let approved = daemon
        .call(CALL_TIMEOUT, async |mut client: Client| {
            client.approve_join(request).await
        })
        .await?;
    let device = approved.device.clone().unwrap_or_default();
    let text = format!(
        "{} joined as {}",
        named(&device),
        role(approved.role()).unwrap_or("member")
    );
    let json = ApprovedJson {
        schema: "p2psync.approve/1",
        role: role(approved.role()),
        device: device.into(),
    };
    ui.answer(&json, || text)
}

/// Turns a device down that asks.
async fn refuse(daemon: &Daemon, ui: &mut Ui<'_>, device: String) -> Result<(), Stop> {
    #[derive(Debug, Serialize)]
    struct RefusedJson<'a> {
        schema: &'static str,
        device: &'a str,
    }
    let request = v1::RefuseJoinRequest {
        device: device.clone(),
    };
    let call = async |mut client: Client| client.refuse_join(request).await;
    daemon.call(CALL_TIMEOUT, call).await?;
    let json = RefusedJson {
        schema: "p2psync.refuse/1",
        device: &device,
    };
    ui.answer(&json, || {
        format!("Rejected the join request from {}", escape(device.as_bytes()))
    })
}

fn requests_text(requests: &[v1::JoinRequested]) -> String {
    if requests.is_empty() {
        return "No join requests".to_owned();
    }
    let mut rows = vec![["DEVICE", "NAME"].map(str::to_owned).to_vec()];
    for request in requests {
        let device = request.device.clone().unwrap_or_default();
        let cells = [short(&device.id), &device.name];
        rows.push(cells.map(|cell| escape(cell.as_bytes())).to_vec());
    }
    format!(
        "{}\nEnter the six-digit code shown on the device: {SYNCCTL} approve DEVICE CODE",
        table(&rows)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sample_lan_device;

    #[test]
    fn who_asks_is_listed_with_the_next_step() {
        let request = v1::JoinRequested {
            device: sample_lan_device().device,
            code: "012345".into(),
        };
        let text = requests_text(&[request]);
        assert!(
            text.contains("0b0b0b0b  anna\\x1b") && !text.contains("012345"),
            "{text}"
        );
        assert!(text.contains("syncctl approve DEVICE CODE"), "{text}");
    }
}
