//! Shows and sets the device's bandwidth limits.

mod fields;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, listed, rate_limit};
use tonic::Status;

use self::fields::NONE;
use super::devices;
use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::DEVICE;
use crate::state::{FolderSource, Site, now};
use crate::ui::{both, invalid, is_edited, original, remembered};

/// The fields for downloads and uploads: of all devices together, and of each one.
const TOTAL: [&str; 2] = ["download", "upload"];
const EACH: [&str; 2] = ["download_each", "upload_each"];

fn rule(limit: Option<&v1::SpeedLimit>) -> &str {
    limit.map_or(NONE, |limit| &limit.rule)
}

/// `limits` are those of downloads and uploads.
fn rate_fields(
    names: [&str; 2],
    labels: [&str; 2],
    limits: &[Option<v1::SpeedLimit>; 2],
    entered: Option<&Query>,
) -> Markup {
    html! {
        @for ((name, label), limit) in names.into_iter().zip(labels).zip(limits) {
            @let rule = rule(limit.as_ref());
            (remembered(name, if rule == NONE { "" } else { rule }, entered).1)
            (fields::view(entered.unwrap_or(&fields::of_rule(name, rule)), name, label))
        }
    }
}

pub(crate) async fn section(
    site: &Site,
    members: &[v1::Device],
    visitor: &Visitor,
    entered: Option<&Query>,
) -> Result<Markup, Status> {
    let limits = now::current_limits(site).await?;
    let all = limits.all.unwrap_or_default();
    let (exempt, hidden) = remembered("exempt", if limits.exempt_lan { "1" } else { "" }, entered);
    let fields = html! {
        (hidden)
        (rate_fields(TOTAL, ["Download", "Upload"], &[all.download, all.upload], entered))
        label.check {
            input type="checkbox" name="exempt" value="1" checked[exempt == "1"];
            "Do not limit devices on the local network"
        }
    };
    let each = limits.each.unwrap_or_default();
    let each = [each.download, each.upload];
    let is_open = each.iter().any(|limit| rule(limit.as_ref()) != NONE)
        || entered.is_some_and(|form| {
            EACH.iter()
                .any(|name| !fields::to_rule(form, name).is_ok_and(|it| it == NONE))
        });
    let name =
        |device: &v1::Device| device_text(members.iter().find(|it| it.id == device.id).unwrap_or(device));
    Ok(html! {
        p.faint { "These apply to all folders of this device together." }
        (fields)
        details open[is_open] {
            summary { "Also limit each device" }
            (rate_fields(EACH, ["From each device", "To each device"], &each, entered))
        }
        @if !members.is_empty() { p { "Limit one device:" @for device in members { " " a.together href=(devices::url(device)) { (visitor.name_of(device)) } } }
        }
        @for of in limits.devices.iter().filter(|of| rule(of.upload.as_ref()) != NONE || rule(of.download.as_ref()) != NONE) {
            p.hint {
                "Limit for " (of.device.as_ref().map(name).unwrap_or_default())
                ": download " (rule(of.download.as_ref())) ", upload " (rule(of.upload.as_ref()))
            }
        }
    })
}

/// Checks the edited limits, and returns their requests.
pub(crate) fn edited(device: &dyn FolderSource, form: &Query) -> Result<Vec<v1::SetLimitsRequest>, Status> {
    let checked = |name: &str| {
        let text = fields::to_rule(form, name)?;
        for (rule, field) in fields::entries(form, name)?
            .into_iter()
            .chain([(text.clone(), name.to_owned())])
        {
            let refused = |why: String| invalid(&field, why);
            device.check_limit(&rule).map_err(refused)?;
        }
        let before = Some(form.text(&original(name))).filter(|it| !it.is_empty());
        Ok::<_, Status>(Some(text).filter(|text| text != before.as_deref().unwrap_or(NONE)))
    };
    let request = |[download, upload]: [&'static str; 2], each| {
        let (download, upload) = both(checked(download), checked(upload))?;
        Ok(v1::SetLimitsRequest {
            each,
            upload,
            download,
            ..Default::default()
        })
    };
    let (mut total, each) = both(request(TOTAL, false), request(EACH, true))?;
    total.exempt_lan = is_edited(form, "exempt").then(|| form.get("exempt").is_some());
    let changes =
        |it: &v1::SetLimitsRequest| it.download.is_some() || it.upload.is_some() || it.exempt_lan.is_some();
    Ok([total, each].into_iter().filter(changes).collect())
}

pub(crate) async fn set(site: &Site, request: v1::SetLimitsRequest) -> Result<String, Status> {
    site.rpcs.limit().set_limits(request).await?;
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

pub(crate) async fn device_fields(site: &Site, id: &str, entered: Option<&Query>) -> Result<Markup, Status> {
    let limits = now::current_limits(site).await?;
    Ok(html! {
        p.faint {
            "The limits under " a href=(DEVICE) { "Device settings" } " also apply."
            @if limits.exempt_lan { " As set there, nothing is limited on the local network." }
        }
        (rate_fields(TOTAL, ["Download from it", "Upload to it"], &of_device(&limits, id), entered))
    })
}

/// Returns a text such as `download 2MB/s`; `None` if the device has no limit of its own.
pub(super) fn describe(limits: &v1::Limits, id: &str) -> Option<String> {
    let both = ["download", "upload"].into_iter().zip(of_device(limits, id));
    listed(
        both.filter_map(|(name, limit)| Some(format!("{name} {}", current_text(&limit?)?)))
            .collect(),
    )
}

/// Returns a plain rate, or the one that a schedule sets now; `None` if there is no limit.
fn current_text(limit: &v1::SpeedLimit) -> Option<String> {
    if !limit.rule.contains(',') {
        return Some(limit.rule.clone()).filter(|rule| rule != NONE);
    }
    let now = limit
        .bytes_per_second
        .map_or_else(|| "unlimited".to_owned(), rate_limit);
    Some(format!("{now} now, by a schedule"))
}
