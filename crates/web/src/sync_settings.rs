//! The forms for a folder's sync options and for the defaults of new folders. Fields are named after configuration keys.

mod fields;
mod quantity;

use std::collections::BTreeMap;

use maud::{Markup, html};
use p2p_sync_proto::words::listed;
use tonic::Status;

pub(super) use self::fields::LABEL;
use self::fields::{Field, GROUPS, Input, RETENTION};
use super::admin::SETTINGS;
use super::device::DEVICE;
use super::folders::FolderSource;
use super::frame::Reply;
use super::lifecycle::Subject;
use super::query::Query;
use super::sessions::Visitor;
use super::{adding, help, ui};

pub(super) const EDIT: &str = "/settings/sync";
pub(super) const DEFAULTS: &str = "/this-device/defaults";

pub(super) type Values = BTreeMap<String, String>;

/// Returns the field that holds the value which the form first showed.
pub(super) fn original(key: &str) -> String {
    format!("was.{key}")
}

/// Returns the value that a field shows, and the hidden field with its [`original`].
pub(super) fn remembered(key: &str, current: &str, entered: Option<&Query>) -> (String, Markup) {
    let value = |name: &str| entered.map_or_else(|| current.to_owned(), |form| form.text(name));
    (
        value(key),
        html! { input type="hidden" name=(original(key)) value=(value(&original(key))); },
    )
}

pub(super) fn is_edited(form: &Query, key: &str) -> bool {
    form.text(key) != form.text(&original(key))
}

/// A form that was not saved.
pub(super) struct Refused<'a> {
    form: &'a Query,
    /// The key at fault, with the reason.
    fault: Option<(&'static str, String)>,
    /// The error for the top of the page.
    pub(super) error: Status,
}

impl<'a> Refused<'a> {
    /// An error about one setting starts with its key.
    pub(super) fn new(form: &'a Query, error: &Status) -> Self {
        let named = error.message().split_once(": ");
        let fault = named.and_then(|(key, why)| Some((fields::all().find(|it| it.key == key)?, why)));
        Self {
            form,
            fault: fault.map(|(field, why)| (field.key, why.to_owned())),
            error: fault.map_or_else(
                || error.clone(),
                |(field, _)| {
                    Status::invalid_argument(format!("Nothing was saved. Check \"{}\".", field.label))
                },
            ),
        }
    }
}

pub(super) fn current(subject: &Subject<'_>) -> Result<Values, Status> {
    let mut current = subject.folders.service()?.settings(&subject.folder.name)?;
    if let Some(label) = current.get_mut(LABEL).filter(|label| label.is_empty()) {
        let name = &subject.folder.name;
        label.clone_from(subject.list.device.labels.get(name).unwrap_or(name));
    }
    Ok(current)
}

/// Returns the form for the Settings view, with all groups but the first collapsed.
pub(super) fn embedded(visitor: &Visitor, current: &Values) -> Markup {
    let [(.., general), rest @ ..] = GROUPS;
    let views = |fields: &[Field]| html! { @for it in fields { @if let Some(value) = current.get(it.key) { (it.view(value, None)) } } };
    let fields = html! {
        (views(general))
        @for (title, contents, fields) in rest {
            details.group { summary { (title) " " span.hint { (contents) } } (views(fields)) }
        }
        div.sticky { button { "Save options" } }
    };
    visitor.form(EDIT, &fields)
}

/// Shows all settings, or those of a form that was refused. It does not need a running folder.
pub(super) fn fields(subject: &Subject<'_>, refused: Option<&Refused<'_>>) -> Result<Markup, Status> {
    let current = current(subject)?;
    let manual = help::link(subject.visitor, "web-ui.md#folder-settings");
    let changes_retention = refused
        .is_some_and(|it| it.fault.is_none() && RETENTION.iter().any(|field| field.is_edited(it.form)));
    Ok(html! {
        @if changes_retention {
            label.check { input type="checkbox" name="prune" value="1"; strong { "Delete the old versions beyond these limits" } }
        }
        p.faint { "These apply to this folder on this device. " a href=(manual) { "More about them" } }
        (groups(&current, refused))
        div.sticky { (ui::submit("Save", &subject.visitor.at(SETTINGS))) }
    })
}

pub(super) async fn save(subject: &Subject<'_>, form: &Query) -> Result<Reply, Status> {
    let (device, changes) = (
        subject.folders.service()?,
        adding::as_user(subject.visitor, changes(form)?),
    );
    let changed = fields::all()
        .filter(|it| it.is_edited(form))
        .map(|it| format!("\"{}\"", it.label));
    let notice = listed(changed.collect()).map_or_else(
        || "Settings saved. Nothing was changed.".to_owned(),
        |labels| format!("Settings saved. Changed: {labels}."),
    );
    device
        .edit_settings(&subject.folder.name, changes, form.get("prune").is_some())
        .await?;
    Ok(Reply::Done {
        back: subject.visitor.at(SETTINGS),
        notice,
    })
}

/// Serves [`DEFAULTS`].
pub(super) async fn defaults(
    device: &dyn FolderSource,
    visitor: &Visitor,
    form: Option<&Query>,
) -> Result<Reply, Status> {
    const TITLE: &str = "Defaults for new folders";
    let mut refused = None;
    if let Some(form) = form {
        match async {
            device
                .edit_defaults(adding::as_user(visitor, changes(form)?))
                .await
        }
        .await
        {
            Ok(()) => {
                return Ok(Reply::Done {
                    back: DEFAULTS.to_owned(),
                    notice: match RETENTION.iter().any(|field| form.text(field.key) == "0") {
                        true => ui::warning(
                            "Defaults saved. With a limit of 0, new folders cannot restore old versions.",
                        ),
                        false => "Defaults saved.".to_owned(),
                    },
                });
            }
            Err(status) => refused = Some(Refused::new(form, &status)),
        }
    }
    let fields = html! {
        p.faint { "Folders that you add or join from now on start with these. Existing folders do not change." }
        (groups(&device.defaults()?, refused.as_ref()))
        div.sticky { (ui::submit("Save", DEVICE)) }
    };
    Ok(Reply::view(
        TITLE,
        DEVICE,
        ui::dialog(
            TITLE,
            refused.as_ref().map(|it| &it.error),
            &visitor.form(DEFAULTS, &fields),
        ),
    ))
}

/// Returns the fields that have a current value.
fn groups(current: &Values, refused: Option<&Refused<'_>>) -> Markup {
    html! {
        @for (title, _, fields) in GROUPS {
            @let shown: Vec<_> = fields.iter().filter_map(|it| Some(it.view(current.get(it.key)?, refused))).collect();
            @if !shown.is_empty() { h2.group { (title) } @for field in shown { (field) } }
        }
    }
}

/// Returns only the edited fields, so that an outdated page does not undo a later change.
fn changes(form: &Query) -> Result<Values, Status> {
    let change = |field: &Field| match field.entered(form) {
        Ok(value) => Ok((field.key.to_owned(), value)),
        Err(why) => Err(Status::invalid_argument(format!("{}: {why}", field.key))),
    };
    fields::all()
        .filter(|field| field.is_edited(form))
        .map(change)
        .collect()
}

impl Field {
    fn unit_field(&self) -> String {
        format!("{}.unit", self.key)
    }

    /// Returns the value as the configuration spells it.
    fn entered(&self, form: &Query) -> Result<String, &'static str> {
        match &self.input {
            Input::Quantity(quantity) => quantity
                .join(&form.text(self.key), &form.text(&self.unit_field()))
                .ok_or("Enter a whole number, and choose a unit."),
            _ => Ok(form.text(self.key)),
        }
    }

    fn is_edited(&self, form: &Query) -> bool {
        form.get(self.key).is_some() && self.entered(form) != Ok(form.text(&original(self.key)))
    }

    fn view(&self, current: &str, refused: Option<&Refused<'_>>) -> Markup {
        let Self {
            key,
            label,
            hint,
            input,
        } = self;
        let shown =
            |field: &str, current: &str| refused.map_or_else(|| current.to_owned(), |it| it.form.text(field));
        let fault = refused
            .and_then(|it| it.fault.as_ref())
            .filter(|(faulty, _)| faulty == key);
        let is_faulty = fault.is_some();
        let labelled = |control: Markup| {
            html! {
                label for=(key) { (label) }
                (control)
                @if let Some((_, why)) = fault { p.error { (why) } }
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
                        input id=(key) name=(key) autofocus[is_faulty] type="number" min="0" value=(shown(key, &number)) required[!quantity.is_optional];
                        select name=(self.unit_field()) aria-label={ "Unit: " (label) } {
                            (quantity.options(&shown(&self.unit_field(), unit)))
                        }
                    }
                })
            }
            Input::Switch => html! {
                label.check {
                    input type="checkbox" name=(key) value="true" checked[value == "true"];
                    span { (label) " " span.hint { (hint) } }
                }
                // The first field of a name counts, and an unticked box sends none.
                input type="hidden" name=(key) value="false";
            },
            Input::Choice(options) => html! {
                fieldset {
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
        html! { input type="hidden" name=(original(key)) value=(shown(&original(key), current)); (control) }
    }
}
