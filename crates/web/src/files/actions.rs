//! Renames and deletes a file or directory, each after a dialog.

use maud::{Markup, html};
use p2p_sync_proto::words::{counted, size};
use tonic::Status;

use super::upload::{child, failure};
use super::{back, from_listing, origin, required_path};
use crate::locks::Locks;
use crate::query::Query;
use crate::sessions::Visitor;
use crate::{Site, ui};

pub(super) async fn rename_form(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (path, locks) = (required_path(query)?, Locks::held(site).await);
    let fields = html! {
        label for="name" { "New name" }
        input #name name="name" type="text" value=(String::from_utf8_lossy(path.file_name())) required autofocus
            autocomplete="off" spellcheck="false";
        @if locks.own(path.as_bytes()).is_some() { p.hint { "Your lock stays on the old name." } }
        (ui::submit("Rename", &visitor.at(&back(query))))
    };
    let form = visitor.form(&from_listing("/files/rename", &path, &origin(query)), &fields);
    Ok(ui::dialog(&format!("Rename {path}"), None, &form))
}

/// Returns the view to go back to, which is the dialog after a failure, and the result.
pub(crate) async fn rename(site: &Site, query: &Query, form: &Query) -> (String, Result<String, Status>) {
    let from = match required_path(query) {
        Ok(from) => from,
        Err(status) => return (back(query), Err(status)),
    };
    let renamed = async {
        let to = child(from.parent().as_ref(), form.text("name").as_bytes())?;
        site.rpcs
            .rename(from.clone(), to.clone())
            .await
            .map_err(failure)?;
        Ok(format!("Renamed {from} to {to}."))
    };
    match renamed.await {
        Ok(notice) => (back(query), Ok(notice)),
        Err(status) => (from_listing("/files/rename", &from, &origin(query)), Err(status)),
    }
}

pub(super) async fn delete_form(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let path = required_path(query)?;
    let (title, back) = (format!("Delete {path}"), visitor.at(&back(query)));
    let preview = match site.rpcs.preview_delete(path.clone()).await {
        Ok(preview) => preview,
        Err(error) => {
            let button = html! { a.button.quiet href=(back) { "Back to files" } };
            return Ok(ui::dialog(&title, Some(&failure(error)), &button));
        }
    };
    let fields = html! {
        input type="hidden" name="state" value=(preview.state);
        ul.effects {
            li { "This deletes " strong { (counted(preview.files, "file", "files")) " (" (size(preview.bytes)) ")" } " on all devices." }
            li { "You can restore files from Deleted until their old versions expire." }
        }
        (ui::confirm("Delete", &back))
    };
    let form = visitor.form(&from_listing("/files/delete", &path, &origin(query)), &fields);
    Ok(ui::dialog(&title, None, &form))
}

pub(crate) async fn delete(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    let path = required_path(query)?;
    site.rpcs
        .delete(path.clone(), form.text("state"))
        .await
        .map_err(failure)?;
    Ok(format!("Deleted {path}. You can restore it from Deleted."))
}
