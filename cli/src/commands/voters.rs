//! `syncctl voters`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::VotersCommand;
use crate::client::{Daemon, queries};
use crate::exit::Stop;
use crate::text::layout::table;
use crate::ui::Ui;
use crate::view::lock::voter_state;
use crate::view::{DeviceJson, device_text};

#[derive(Debug, Serialize)]
struct VotersJson {
    schema: &'static str,
    epoch: u64,
    voters: Vec<VoterJson>,
    chosen_by: Option<DeviceJson>,
    forced: bool,
    automatic: bool,
}

#[derive(Debug, Serialize)]
struct VoterJson {
    device: Option<DeviceJson>,
    reachable: bool,
    removed: bool,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: VotersCommand) -> Result<(), Stop> {
    match command {
        VotersCommand::List => {
            let voters = queries::voters(daemon).await?;
            let text = render(&voters);
            ui.answer(&json(voters), || text)
        }
        VotersCommand::Set { devices, force } => set(daemon, ui, Some(devices), force).await,
        VotersCommand::Auto { force } => set(daemon, ui, None, force).await,
    }
}

async fn set(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    devices: Option<Vec<String>>,
    force: bool,
) -> Result<(), Stop> {
    let how = if devices.is_none() {
        " (chosen automatically)"
    } else {
        ""
    };
    let voters = queries::set_voters(daemon, devices, force).await?;
    let named = voters.voters.iter().filter_map(|voter| voter.device.as_ref());
    let names: Vec<String> = named.map(device_text).collect();
    let text = format!("Locks are now granted by {}{how}", names.join(", "));
    ui.answer(&json(voters), || text)
}

fn json(voters: v1::ListVotersResponse) -> VotersJson {
    let voter = |voter: v1::Voter| VoterJson {
        device: voter.device.map(DeviceJson::from),
        reachable: voter.reachable,
        removed: voter.removed,
    };
    VotersJson {
        schema: "p2psync.voters/1",
        epoch: voters.epoch,
        voters: voters.voters.into_iter().map(voter).collect(),
        chosen_by: voters.chosen_by.map(DeviceJson::from),
        forced: voters.forced,
        automatic: voters.automatic == Some(true),
    }
}

fn render(voters: &v1::ListVotersResponse) -> String {
    let mut rows = vec![["VOTER", "STATE"].map(str::to_owned).to_vec()];
    for voter in &voters.voters {
        let name = voter.device.as_ref().map_or_else(|| "-".to_owned(), device_text);
        rows.push(vec![name, voter_state(voter).to_owned()]);
    }
    let count = voters.voters.len();
    let chosen = match &voters.chosen_by {
        _ if voters.automatic == Some(true) => "chosen automatically".to_owned(),
        Some(device) if voters.forced => format!("set by {} with --force", device_text(device)),
        Some(device) => format!("set by {}", device_text(device)),
        None => "the default since the group was created".to_owned(),
    };
    let needed = if count == 1 {
        "this voter".to_owned()
    } else {
        format!("{} of these {count} voters", count / 2 + 1)
    };
    format!("{}A new lock needs {needed} online ({chosen})", table(&rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::lock::voters_text;

    fn voter(name: &str, reachable: bool, removed: bool) -> v1::Voter {
        v1::Voter {
            device: Some(v1::Device {
                name: name.into(),
                ..Default::default()
            }),
            reachable,
            removed,
        }
    }

    #[test]
    fn the_voters_are_listed_with_the_needed_majority() {
        let mut voters = v1::ListVotersResponse {
            voters: vec![voter("nas", true, false)],
            ..Default::default()
        };
        let text = render(&voters);
        assert!(text.ends_with("needs this voter online (the default since the group was created)"));
        voters
            .voters
            .extend([voter("de\x1bsk", false, false), voter("old", true, true)]);
        voters.epoch = 3;
        voters.chosen_by = voter("nas", true, false).device;
        let text = render(&voters);
        assert!(text.contains("de\\x1bsk") && text.contains("offline"), "{text}");
        assert!(text.contains("removed from the group"), "{text}");
        assert_eq!(
            voters_text(&voters.voters[..2]),
            "Locks are granted by nas, de\\x1bsk (offline)"
        );
        assert!(
            text.ends_with("needs 2 of these 3 voters online (set by nas)"),
            "{text}"
        );
        voters.forced = true;
        assert!(render(&voters).ends_with("(set by nas with --force)"));
        voters.automatic = Some(true);
        assert!(render(&voters).ends_with("(chosen automatically)"));
    }
}
