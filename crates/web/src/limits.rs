//! Shows and sets the device's bandwidth limits.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::device_text;
use tonic::{Request, Status};

use super::Site;
use super::query::Query;
use super::sessions::Visitor;

pub(super) const SAVE: &str = "/this-device/limits";
pub(super) const SAVE_ONE: &str = "/this-device/limits/one";
/// The rule for no limit, which the form shows as an empty field.
const NONE: &str = "none";

async fn current(site: &Site) -> Result<v1::Limits, Status> {
    let listed = site
        .rpcs
        .get_limits(Request::new(v1::GetLimitsRequest {}))
        .await?;
    Ok(listed.into_inner().limits.unwrap_or_default())
}

fn rule(limit: Option<&v1::SpeedLimit>) -> &str {
    limit.map_or(NONE, |limit| &limit.rule)
}

pub(super) async fn section(
    site: &Site,
    members: &[v1::Device],
    visitor: &Visitor,
    entered: Option<&Query>,
    entered_for_one: Option<&Query>,
) -> Result<Markup, Status> {
    let limits = current(site).await?;
    let all = limits.all.unwrap_or_default();
    let field = |name: &str, label: &str, limit: &Option<v1::SpeedLimit>| {
        let value = entered.map_or_else(|| rule(limit.as_ref()).to_owned(), |form| form.text(name));
        html! {
            label for=(name) { (label) }
            input id=(name) name=(name) type="text" value=[Some(value).filter(|rule| rule != NONE)]
                placeholder="Unlimited" autocomplete="off" autocapitalize="none" aria-describedby="limit-hint";
        }
    };
    let fields = html! {
        (field("download", "Download", &all.download))
        (field("upload", "Upload", &all.upload))
        p.hint id="limit-hint" {
            "A rate such as " code { "5MB/s" } ", or a schedule such as " code { "1MB/s mon-fri 8-18, 5MB/s" } "."
        }
        label.check {
            input type="checkbox" name="exempt" value="1" checked[entered.map_or(limits.exempt_lan, |form| form.get("exempt").is_some())];
            "Do not limit devices on the local network"
        }
        button { "Save limits" }
    };
    let others = limits.each.iter().chain(&limits.devices);
    let name =
        |device: &v1::Device| device_text(members.iter().find(|it| it.id == device.id).unwrap_or(device));
    let typed = |name| entered_for_one.map(|form| form.text(name));
    let of_device = html! {
        label for="limited" { "Device" }
        select #limited name="device" {
            @for device in members { option value=(device.id) selected[typed("device").as_ref() == Some(&device.id)] { (device_text(device)) } }
        }
        @for (name, label) in [("from", "Download from it"), ("to", "Upload to it")] {
            label for=(name) { (label) }
            input id=(name) name=(name) type="text" value=[typed(name)] placeholder="Unchanged" autocomplete="off" autocapitalize="none";
        }
        p.hint { "Enter " code { (NONE) } " to remove a limit." }
        button.quiet { "Limit device" }
    };
    Ok(html! {
        p.faint { "These apply to all folders of this device together." }
        (visitor.form(SAVE, &fields))
        @if !members.is_empty() { details open[entered_for_one.is_some()] { summary { "Limit one device" } (visitor.form(SAVE_ONE, &of_device)) } }
        @for of in others.filter(|of| rule(of.upload.as_ref()) != NONE || rule(of.download.as_ref()) != NONE) {
            p.hint {
                "Limit for " (of.device.as_ref().map_or_else(|| "each device".to_owned(), name))
                ": download " (rule(of.download.as_ref())) ", upload " (rule(of.upload.as_ref()))
            }
        }
    })
}

/// Sends only the values that changed, so that the others keep following the configuration.
pub(super) async fn save(site: &Site, form: &Query) -> Result<String, Status> {
    let limits = current(site).await?;
    let all = limits.all.unwrap_or_default();
    if form.text("upload") == "0" || form.text("download") == "0" {
        return Err(Status::invalid_argument(
            "For no limit, leave the field empty. To stop transfers, use Pause.",
        ));
    }
    let changed = |name: &str, limit: &Option<v1::SpeedLimit>| {
        let entered = Some(form.text(name)).filter(|text| !text.is_empty());
        Some(entered.unwrap_or_else(|| NONE.to_owned())).filter(|text| text != rule(limit.as_ref()))
    };
    let request = v1::SetLimitsRequest {
        upload: changed("upload", &all.upload),
        download: changed("download", &all.download),
        exempt_lan: Some(form.get("exempt").is_some()).filter(|exempt| *exempt != limits.exempt_lan),
        ..Default::default()
    };
    site.rpcs.set_limits(Request::new(request)).await?;
    Ok("Bandwidth limits saved.".to_owned())
}

pub(super) async fn save_for_device(site: &Site, form: &Query) -> Result<String, Status> {
    let entered = |name| Some(form.text(name)).filter(|text| !text.is_empty());

    let request = v1::SetLimitsRequest {
        device: entered("device").ok_or_else(|| Status::invalid_argument("Choose a device."))?,
        upload: entered("to"),
        download: entered("from"),
        ..Default::default()
    };
    site.rpcs.set_limits(Request::new(request)).await?;
    Ok("Bandwidth limits saved.".to_owned())
}
