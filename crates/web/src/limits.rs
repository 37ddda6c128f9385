//! Shows and sets the device's bandwidth limits.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, listed};
use tonic::{Request, Status};

use super::query::Query;
use super::sessions::Visitor;
use super::{Site, other_device};

pub(super) const SAVE: &str = "/this-device/limits";
/// The rule for no limit, which the form shows as an empty field.
const NONE: &str = "none";

pub(super) async fn current(site: &Site) -> Result<v1::Limits, Status> {
    let listed = site
        .rpcs
        .get_limits(Request::new(v1::GetLimitsRequest {}))
        .await?;
    Ok(listed.into_inner().limits.unwrap_or_default())
}

fn rule(limit: Option<&v1::SpeedLimit>) -> &str {
    limit.map_or(NONE, |limit| &limit.rule)
}

/// `limits` are those of downloads and uploads.
fn rate_fields(labels: [&str; 2], limits: &[Option<v1::SpeedLimit>; 2], entered: Option<&Query>) -> Markup {
    html! {
        @for ((name, label), limit) in ["download", "upload"].into_iter().zip(labels).zip(limits) {
            @let value = entered.map_or_else(|| rule(limit.as_ref()).to_owned(), |form| form.text(name));
            label for=(name) { (label) }
            input id=(name) name=(name) type="text" value=[Some(value).filter(|rule| rule != NONE)]
                placeholder="Unlimited" autocomplete="off" autocapitalize="none" aria-describedby="limit-hint";
        }
        p.hint id="limit-hint" { "A rate such as " code { "5MB/s" } ", or a schedule such as " code.together { "1MB/s mon-fri 8-18, 5MB/s" } "." }
    }
}

pub(super) async fn section(
    site: &Site,
    members: &[v1::Device],
    visitor: &Visitor,
    entered: Option<&Query>,
) -> Result<Markup, Status> {
    let limits = current(site).await?;
    let all = limits.all.unwrap_or_default();
    let fields = html! {
        (rate_fields(["Download", "Upload"], &[all.download, all.upload], entered))
        label.check {
            input type="checkbox" name="exempt" value="1" checked[entered.map_or(limits.exempt_lan, |form| form.get("exempt").is_some())];
            "Do not limit devices on the local network"
        }
        button { "Save limits" }
    };
    let others = limits.each.iter().chain(&limits.devices);
    let name =
        |device: &v1::Device| device_text(members.iter().find(|it| it.id == device.id).unwrap_or(device));
    Ok(html! {
        p.faint { "These apply to all folders of this device together." }
        (visitor.form(SAVE, &fields))
        @if !members.is_empty() { p { "Limit one device:" @for device in members { " " a.together href=(other_device::url(device)) { (device_text(device)) } } }
        }
        @for of in others.filter(|of| rule(of.upload.as_ref()) != NONE || rule(of.download.as_ref()) != NONE) {
            p.hint {
                "Limit for " (of.device.as_ref().map_or_else(|| "each device".to_owned(), name))
                ": download " (rule(of.download.as_ref())) ", upload " (rule(of.upload.as_ref()))
            }
        }
    })
}

/// Returns `None` for an unchanged value, so that it keeps following the configuration.
fn changed(form: &Query, name: &str, limit: Option<&v1::SpeedLimit>) -> Result<Option<String>, Status> {
    let text = match &*form.text(name) {
        "0" => {
            return Err(Status::invalid_argument(
                "For no limit, leave the field empty. To stop transfers, use Pause.",
            ));
        }
        "" => NONE.to_owned(),
        text => text.to_owned(),
    };
    Ok(Some(text).filter(|text| text != rule(limit)))
}

pub(super) async fn save(site: &Site, form: &Query) -> Result<String, Status> {
    let limits = current(site).await?;
    let all = limits.all.unwrap_or_default();
    let request = v1::SetLimitsRequest {
        upload: changed(form, "upload", all.upload.as_ref())?,
        download: changed(form, "download", all.download.as_ref())?,
        exempt_lan: Some(form.get("exempt").is_some()).filter(|exempt| *exempt != limits.exempt_lan),
        ..Default::default()
    };
    site.rpcs.set_limits(Request::new(request)).await?;
    Ok("Bandwidth limits saved.".to_owned())
}

/// Returns a device's download and upload limits.
fn of_device(limits: &v1::Limits, id: &str) -> [Option<v1::SpeedLimit>; 2] {
    let own = limits
        .devices
        .iter()
        .filter(|of| of.device.iter().any(|it| it.id == id));
    let mut applying = own.chain(&limits.each);
    [
        applying.clone().find_map(|of| of.download.clone()),
        applying.find_map(|of| of.upload.clone()),
    ]
}

pub(super) async fn device_fields(site: &Site, id: &str, entered: Option<&Query>) -> Result<Markup, Status> {
    let limits = current(site).await?;
    Ok(html! {
        p.faint {
            "The limits under " a href=(super::device::DEVICE) { "Device settings" } " also apply."
            @if limits.exempt_lan { " As set there, nothing is limited on the local network." }
        }
        (rate_fields(["Download from it", "Upload to it"], &of_device(&limits, id), entered))
    })
}

/// Returns a notice if a limit changed.
pub(super) async fn save_for_device(site: &Site, id: &str, form: &Query) -> Result<Option<String>, Status> {
    let [download, upload] = of_device(&current(site).await?, id);
    let request = v1::SetLimitsRequest {
        device: id.to_owned(),
        upload: changed(form, "upload", upload.as_ref())?,
        download: changed(form, "download", download.as_ref())?,
        ..Default::default()
    };
    if form.get("upload").is_none() || (request.upload.is_none() && request.download.is_none()) {
        return Ok(None);
    }
    site.rpcs.set_limits(Request::new(request)).await?;
    Ok(Some("Bandwidth limits saved.".to_owned()))
}

/// Returns a text such as `download 2MB/s`; `None` if the device has no limit of its own.
pub(super) fn describe(limits: &v1::Limits, id: &str) -> Option<String> {
    let both = ["download", "upload"].into_iter().zip(of_device(limits, id));
    listed(
        both.filter_map(|(name, limit)| Some(format!("{name} {}", limit.filter(|it| it.rule != NONE)?.rule)))
            .collect(),
    )
}
