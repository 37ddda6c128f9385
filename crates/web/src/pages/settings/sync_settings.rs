//! The forms for a folder's sync options and for the defaults of new folders. Fields are named after configuration keys.

use std::collections::BTreeMap;

use maud::{Markup, html};
use p2p_sync_proto::words::listed;
use tonic::Status;

use crate::auth::{Visitor, as_user};
use crate::http::{Query, Reply};
use crate::paths::{DEVICE, SETTINGS, SYNC_SETTINGS};
use crate::sections::{Call, Subject};
use crate::state::folders::{FolderSource, LABEL};
use crate::ui::setting::{Field, Group, Input};
use crate::ui::{self, forms};

pub(super) const DEFAULTS: &str = "/this-device/defaults";

pub(crate) type Values = BTreeMap<String, String>;

/// A form that was not saved.
struct Refused<'a> {
    form: &'a Query,
    /// The reason for each key at fault.
    faults: BTreeMap<&'static str, String>,
    /// The error for the top of the form.
    error: Status,
}

impl<'a> Refused<'a> {
    /// A line about one setting starts with its key.
    fn new(fields: &[Field], form: &'a Query, error: &Status) -> Self {
        let reason = |key| {
            error
                .message()
                .lines()
                .find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
        };
        let faults: BTreeMap<_, _> = fields
            .iter()
            .filter_map(|it| Some((it.key, reason(it.key)?.to_owned())))
            .collect();
        let labels = fields
            .iter()
            .filter(|it| faults.contains_key(it.key))
            .map(|it| format!("\"{}\"", it.label));
        let error = listed(labels.collect()).map_or_else(
            || error.clone(),
            |labels| Status::invalid_argument(format!("Nothing was saved. Check {labels}.")),
        );
        Self { form, faults, error }
    }
}

/// Saves the options. Returns `None` if another view answers, and then leaves the form in `call` if that view shows it. A refused
/// form returns to the Settings view.
pub(crate) async fn answer(subject: &Subject<'_>, call: &mut Call) -> Option<Reply> {
    if !matches!(&*call.path, SYNC_SETTINGS | SETTINGS | "/ignore") {
        return None;
    }
    let entered = call.form.take_if(|_| call.path == SYNC_SETTINGS);
    let (fields, mut refused) = (subject.folders.service().fields(), None);
    if let Some(form) = &entered {
        match save(subject, &fields, form).await {
            Ok(reply) => return Some(reply),
            Err(error) => refused = Some(Refused::new(&fields, form, &error)),
        }
    }
    call.settings = current(subject)
        .ok()
        .map(|it| forms(subject.visitor, &fields, &it, refused.as_ref()));
    if call.path == SYNC_SETTINGS {
        // Unlike the other sections, this one works while the folder cannot start.
        if subject.folders.site(&subject.folder.name).is_none() {
            let forms = html! { @for form in call.settings.as_ref()? { (form) } };
            return Some(ui::dialog_page("Options", SETTINGS, None, &forms));
        }
        SETTINGS.clone_into(&mut call.path);
    }
    None
}

fn current(subject: &Subject<'_>) -> Result<Values, Status> {
    let mut current = subject.folders.service().settings(&subject.folder.name)?;
    if let Some(label) = current.get_mut(LABEL).filter(|label| label.is_empty()) {
        let name = &subject.folder.name;
        label.clone_from(subject.list.device.labels.get(name).unwrap_or(name));
    }
    Ok(current)
}

fn groups(fields: &[Field]) -> impl Iterator<Item = &[Field]> {
    fields.chunk_by(|a, b| a.group == b.group)
}

/// Returns the forms of the tabs General, Storage and Locking.
fn forms(
    visitor: &Visitor,
    fields: &[Field],
    current: &Values,
    refused: Option<&Refused<'_>>,
) -> [Markup; 3] {
    let tab_of = |field: &Field| match field.group {
        Group::Versions => "#tab-versions",
        Group::Locks => "#tab-locking",
        _ => "",
    };
    let was_sent = |field: &&Field| refused.is_some_and(|it| it.form.get(field.key).is_some());
    let sent = fields.iter().find(was_sent).map_or("", tab_of);
    ["", "#tab-versions", "#tab-locking"].map(|tab| {
        let fields: Vec<Field> = fields.iter().copied().filter(|it| tab_of(it) == tab).collect();
        let form = form(&fields, current, refused.filter(|_| tab == sent));
        visitor.form(&format!("{SYNC_SETTINGS}{tab}"), &form)
    })
}

/// A group with a summary is collapsed, unless it has unsaved edits.
fn form(fields: &[Field], current: &Values, refused: Option<&Refused<'_>>) -> Markup {
    let views = |fields: &[Field]| html! { @for it in fields { @if let Some(value) = current.get(it.key) { (it.view(value, refused)) } } };
    let is_edited = |field: &Field| refused.is_some_and(|it| field.is_edited(it.form));
    html! {
        @if let Some(refused) = refused {
            (ui::notice(&ui::failure(&refused.error)))
            @if refused.faults.is_empty() && fields.iter().any(|it| it.group == Group::Versions && is_edited(it)) {
                label.check { input type="checkbox" name="prune" value="1"; strong { "Delete the old versions beyond these limits" } }
            }
        }
        @for fields in groups(fields) {
            @if let (title, Some(contents)) = fields[0].group.heading() {
                details.group open[fields.iter().any(is_edited)] { summary { (title) " " span.hint { (contents) } } (views(fields)) }
            } @else {
                (views(fields))
            }
        }
        div.sticky { button { "Save options" } }
    }
}

async fn save(subject: &Subject<'_>, fields: &[Field], form: &Query) -> Result<Reply, Status> {
    let (device, changes) = (
        subject.folders.service(),
        as_user(subject.visitor, changes(fields, form)?),
    );
    let changed = fields
        .iter()
        .filter(|it| it.is_edited(form))
        .map(|it| format!("\"{}\"", it.label));
    let notice = listed(changed.collect()).map_or_else(
        || "Settings saved. Nothing was changed.".to_owned(),
        |labels| format!("Settings saved. Changed: {labels}."),
    );
    device
        .edit_settings(&subject.folder.name, changes, form.get("prune").is_some())
        .await?;
    Ok(Reply::done(subject.visitor.at(SETTINGS), notice))
}

/// Serves [`DEFAULTS`].
pub(super) async fn defaults(
    device: &dyn FolderSource,
    visitor: &Visitor,
    form: Option<&Query>,
) -> Result<Reply, Status> {
    const TITLE: &str = "Defaults for new folders";
    let (fields, mut refused) = (device.fields(), None);
    if let Some(form) = form {
        match async {
            device
                .edit_defaults(as_user(visitor, changes(&fields, form)?))
                .await
        }
        .await
        {
            Ok(()) => {
                return Ok(Reply::done(
                    DEFAULTS,
                    match fields
                        .iter()
                        .any(|field| field.group == Group::Versions && form.text(field.key) == "0")
                    {
                        true => ui::warning(
                            "Defaults saved. With a limit of 0, new folders cannot restore old versions.",
                        ),
                        false => "Defaults saved.".to_owned(),
                    },
                ));
            }
            Err(status) => refused = Some(Refused::new(&fields, form, &status)),
        }
    }
    let body = html! {
        p.faint { "Folders that you add or join from now on start with these. Existing folders do not change." }
        (defaults_view(&fields, &device.defaults()?, refused.as_ref()))
        div.sticky { (ui::submit("Save", DEVICE)) }
    };
    Ok(ui::dialog_page(
        TITLE,
        DEVICE,
        refused.as_ref().map(|it| &it.error),
        &visitor.form(DEFAULTS, &body),
    ))
}

/// Returns the fields that have a current value.
fn defaults_view(fields: &[Field], current: &Values, refused: Option<&Refused<'_>>) -> Markup {
    html! {
        @for fields in groups(fields) {
            @let shown: Vec<_> = fields.iter().filter_map(|it| Some(it.view(current.get(it.key)?, refused))).collect();
            @if !shown.is_empty() { h2.group { (fields[0].group.heading().0) } @for field in shown { (field) } }
        }
    }
}

/// Returns only the edited fields, so that an outdated page does not undo a later change.
fn changes(fields: &[Field], form: &Query) -> Result<Values, Status> {
    let change = |field: &Field| match field.entered(form) {
        Ok(value) => Ok((field.key.to_owned(), value)),
        Err(why) => Err(Status::invalid_argument(format!("{}: {why}", field.key))),
    };
    fields
        .iter()
        .filter(|field| field.is_edited(form))
        .map(change)
        .collect()
}

impl Field {
    /// Returns a value in the words of the form.
    pub(super) fn words(&self, value: &str) -> String {
        let worded = match self.input {
            Input::Choice(options) => options.iter().find(|it| it.0 == value).map(|it| it.1.to_owned()),
            Input::Quantity(quantity) => quantity.words(value),
            Input::Text | Input::Lines | Input::Switch => None,
        };
        worded.unwrap_or_else(|| value.to_owned())
    }

    fn unit_field(&self) -> String {
        format!("{}.unit", self.key)
    }

    /// Returns the value as the configuration spells it.
    fn entered(&self, form: &Query) -> Result<String, &'static str> {
        match &self.input {
            Input::Quantity(quantity) => quantity
                .join(&form.text(self.key), &form.text(&self.unit_field()))
                .ok_or("Enter a number, and choose a unit."),
            _ => Ok(form.text(self.key)),
        }
    }

    fn is_edited(&self, form: &Query) -> bool {
        form.get(self.key).is_some() && self.entered(form) != Ok(form.text(&forms::original(self.key)))
    }

    fn view(&self, current: &str, refused: Option<&Refused<'_>>) -> Markup {
        let Self {
            key,
            label,
            hint,
            input,
            ..
        } = self;
        let shown =
            |field: &str, current: &str| refused.map_or_else(|| current.to_owned(), |it| it.form.text(field));
        let fault = refused.and_then(|it| it.faults.get(key));
        let is_faulty = fault.is_some();
        let labelled = |control: Markup| {
            html! {
                label for=(key) { (label) }
                (control)
                @if let Some(why) = fault { p.error id={ "error." (key) } data-field=(key) { (why) } }
                p.hint { (hint) }
            }
        };
        let value = shown(key, current);
        let control = match input {
            Input::Text => labelled(
                html! { input id=(key) name=(key) autofocus[is_faulty] type="text" value=(value) autocomplete="off"; },
            ),
            Input::Lines => labelled(
                html! { textarea id=(key) name=(key) autofocus[is_faulty] rows="2" spellcheck="false" { (value) } },
            ),
            Input::Quantity(quantity) => {
                let (number, unit) = quantity.split(current);
                labelled(html! {
                    div.quantity {
                        input id=(key) name=(key) autofocus[is_faulty] type="number" min="0" step="any" value=(shown(key, &number)) required[!quantity.is_optional];
                        select name=(self.unit_field()) aria-label={ "Unit: " (label) } {
                            (quantity.options(&shown(&self.unit_field(), unit)))
                        }
                    }
                })
            }
            Input::Switch => html! {
                label.check {
                    input id=(key) type="checkbox" name=(key) value="true" checked[value == "true"];
                    span { (label) " " span.hint { (hint) } }
                }
                // The first field of a name counts, and an unticked box sends none.
                input type="hidden" name=(key) value="false";
            },
            Input::Choice(options) => html! {
                fieldset id=(key) {
                    legend { (label) }
                    @for &(option, name, effect) in *options {
                        label.check {
                            input type="radio" name=(key) value=(option) checked[value == option];
                            span { (name) " " span.hint { (effect) } }
                        }
                    }
                }
            },
        };
        html! { input type="hidden" name=(forms::original(key)) value=(shown(&forms::original(key), current)); (control) }
    }
}
