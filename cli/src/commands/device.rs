//! `syncctl device`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::DeviceCommand;
use crate::client::{CALL_TIMEOUT, Channel, Daemon, Members, queries};
use crate::exit::Stop;
use crate::text::{escape, short};
use crate::ui::Ui;
use crate::view::DeviceJson;

#[derive(Debug, Serialize)]
struct DeviceIdJson {
    schema: &'static str,
    #[serde(flatten)]
    device: DeviceJson,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: DeviceCommand) -> Result<(), Stop> {
    match command {
        DeviceCommand::Id => id(daemon, ui).await,
        DeviceCommand::Rename { name } => rename(daemon, ui, name).await,
    }
}

/// Shows who this device is.
async fn id(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let device = queries::status(daemon).await?.device.unwrap_or_default();
    let text = render(&device);
    let json = DeviceIdJson {
        schema: "p2psync.device/1",
        device: device.into(),
    };
    ui.answer(&json, || text)
}

/// Gives this device another name.
async fn rename(daemon: &Daemon, ui: &mut Ui<'_>, name: String) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct RenamedJson<'a> {
        schema: &'static str,
        name: &'a str,
    }
    let request = v1::RenameDeviceRequest { name: name.clone() };
    daemon
        .call_on(CALL_TIMEOUT, async |channel: Channel| {
            Members::new(channel).rename_device(request).await
        })
        .await?;
    let json = RenamedJson {
        schema: "p2psync.device-rename/1",
        name: &name,
    };
    ui.answer(&json, || {
        format!("Renamed this device to {}", escape(name.as_bytes()))
    })
}

fn render(device: &v1::Device) -> String {
    let [short, name, id, peer] =
        [short(&device.id), &device.name, &device.id, &device.peer_id].map(|text| escape(text.as_bytes()));
    let person = match device.person.as_str() {
        "" => String::new(),
        person => format!("Person    {}\n", escape(person.as_bytes())),
    };
    format!("{short}  \"{name}\"\n\nID        {id}\nPeer ID   {peer}\n{person}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sample_status;

    #[test]
    fn a_device_is_shown_first_as_people_name_it() {
        let text = render(&sample_status().device.unwrap());
        assert_eq!(
            text,
            "0a0a0a0a  \"atlas\"\n\nID        0a0a0a0a0a0a\nPeer ID   12D3Koo\nPerson    Anna\n"
        );
    }
}
