//! Edits a file of ignore rules as text. It is saved as typed, and only after a preview of exactly that edit.

use maud::html;
use p2p_sync_core::ignore::FILE_MAX;
use p2p_sync_daemon_api::rule_files::{RuleEdit, patterns};
use p2p_sync_folder::ignore_rules;
use tonic::Status;

use super::preview::{self, Preview};
use crate::auth::Visitor;
use crate::http::{Query, Reply};
use crate::pages::settings::ignoring;
use crate::paths::{EDIT_RULES, SETTINGS};
use crate::sections::ignore_rules::of_group;
use crate::state::Site;
use crate::ui;

pub(super) const GROUP_PATH: &str = "/ignore/edit?group=1";

const SYNTAX: [(&str, &str); 6] = [
    ("*.iso", "every name that ends in .iso"),
    ("node_modules/", "every directory with this name"),
    ("/Private/", "only the one at the top of the folder"),
    ("/Photos/**/*.raw", "such files at any depth in Photos"),
    ("!keep.iso", "an exception to the rules above it"),
    ("# text", "a comment"),
];

pub(crate) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Reply, Status> {
    let edit = begin(site, query).await?;
    Ok(page(visitor, &edit, check(&edit.new).err().as_ref(), None))
}

/// Previews the addition of the form's pattern.
pub(crate) async fn append(site: &Site, visitor: &Visitor, form: &Query) -> Result<Reply, Status> {
    let mut edit = begin(site, form).await?;
    edit.new = normalised(&edit.old) + &form.text("pattern") + "\n";
    Ok(previewed(site, visitor, &edit, None).await)
}

pub(crate) async fn submit(site: &Site, visitor: &Visitor, form: &Query) -> Result<Reply, Status> {
    let mut edit = begin(site, form).await?;
    edit.new = normalised(&String::from_utf8_lossy(form.get("rules").unwrap_or_default()));
    let error = if form.text("was") != digest(&edit.old) {
        Some(Status::aborted(
            "The rules were changed elsewhere in the meantime. Saving replaces them; check what is removed.",
        ))
    } else if form.text("previewed") == digest(&edit.new) {
        match save(site, &edit, form.number("shared").into()).await {
            Ok(()) => {
                let notice = "Saved the rules.".to_owned();
                return Ok(Reply::done(
                    visitor.at(SETTINGS),
                    if edit.of_group {
                        ignoring::with_unaware(site, notice)
                    } else {
                        notice
                    },
                ));
            }
            Err(error) => Some(error),
        }
    } else {
        form.get("previewed")
            .map(|_| Status::aborted("Not saved yet: you changed the text, so check the new preview."))
    };
    Ok(previewed(site, visitor, &edit, error.as_ref()).await)
}

async fn save(site: &Site, edit: &RuleEdit, shared: u64) -> Result<(), Status> {
    if preview::view(site, edit).await?.exceeds(shared) {
        return Err(Status::aborted(
            "Not saved yet: more files would be shared now, so check the new preview.",
        ));
    }
    site.files.save_rules(edit.clone()).await
}

/// Returns an edit that changes nothing yet.
async fn begin(site: &Site, fields: &Query) -> Result<RuleEdit, Status> {
    let of_group = of_group(site, fields)?;
    let old = site.files.rule_text(of_group).await?;
    Ok(RuleEdit {
        of_group,
        new: old.clone(),
        old,
    })
}

/// Browsers end lines with CRLF.
fn normalised(text: &str) -> String {
    text.lines().flat_map(|line| [line, "\n"]).collect()
}

fn digest(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_string()
}

fn check(text: &str) -> Result<(), Status> {
    if text.len() as u64 > FILE_MAX {
        return Err(Status::invalid_argument(format!(
            "The rules are longer than {} KiB.",
            FILE_MAX / 1024
        )));
    }
    patterns(text).try_for_each(|(number, line)| {
        ignore_rules::check_rule(line)
            .map_err(|why| Status::invalid_argument(format!("Line {number}: {why}")))
    })
}

async fn previewed(site: &Site, visitor: &Visitor, edit: &RuleEdit, error: Option<&Status>) -> Reply {
    let preview = async {
        check(&edit.new)?;
        preview::view(site, edit).await
    };
    match preview.await {
        Ok(preview) => page(visitor, edit, error, Some(&preview)),
        Err(error) => page(visitor, edit, Some(&error), None),
    }
}

fn page(visitor: &Visitor, edit: &RuleEdit, error: Option<&Status>, preview: Option<&Preview>) -> Reply {
    let title = if edit.of_group {
        "Ignore rules of all devices"
    } else {
        "Ignore rules of this device"
    };
    let fields = html! {
        input type="hidden" name="group" value=(u8::from(edit.of_group));
        input type="hidden" name="was" value=(digest(&edit.old));
        label for="rules" { "One rule per line, such as /Private/ or *.iso" }
        // Browsers drop the first line break.
        textarea id="rules" name="rules" rows="10" autocapitalize="none" spellcheck="false" { "\n" (edit.new) }
        details open[preview.is_none()] {
            summary { "Examples" }
            dl.facts { @for (rule, meaning) in SYNTAX { dt { code { (rule) } } dd { (meaning) } } }
        }
        @if let Some(preview) = preview {
            input type="hidden" name="previewed" value=(digest(&edit.new));
            input type="hidden" name="shared" value=(preview.shared);
            (preview.markup)
        }
        (ui::submit(if preview.is_some() { "Save rules" } else { "Preview" }, &visitor.at(SETTINGS)))
    };
    ui::dialog_page(title, SETTINGS, error, &visitor.form(EDIT_RULES, &fields))
}
