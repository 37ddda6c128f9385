//! A local name for another device. Lists show it beside the device's own name, which the ledger and the locks use.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape};
use tonic::Status;

use super::Page;
use crate::auth::Visitor;
use crate::http::Query;
use crate::ui::{is_edited, remembered};

const FIELD: &str = "nickname";
const MAX_CHARS: usize = 64;

impl Visitor {
    pub(crate) fn name_of(&self, device: &v1::Device) -> String {
        match self.device.nicknames.get(&device.id) {
            Some(nickname) => format!("{} ({})", escape(nickname.as_bytes()), device_text(device)),
            None => device_text(device),
        }
    }
}

pub(super) fn fields(page: &Page<'_>, entered: Option<&Query>) -> Markup {
    let (value, hidden) = remembered(
        FIELD,
        page.visitor
            .device
            .nicknames
            .get(&page.device.id)
            .map_or("", String::as_str),
        entered,
    );
    html! {
        (hidden)
        label for=(FIELD) { "Nickname" }
        input id=(FIELD) name=(FIELD) type="text" value=(value) maxlength=(MAX_CHARS) autocomplete="off";
        p.hint { "Shown only here, in lists of devices. The log and locks use its own name." }
    }
}

pub(super) fn edited(form: &Query) -> Result<Option<String>, Status> {
    let text = form.text(FIELD);
    if text.chars().count() > MAX_CHARS || text.contains(char::is_control) {
        return Err(Status::invalid_argument(format!(
            "A nickname has at most {MAX_CHARS} characters, and no control characters."
        )));
    }
    Ok(is_edited(form, FIELD).then_some(text))
}
