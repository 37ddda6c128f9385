//! Renames, moves and deletes files and directories, each after a dialog.

use maud::{Markup, html};
use p2p_sync_daemon_api::argument;
use p2p_sync_proto::words::{counted, size};
use tonic::Status;

use super::locks::Locks;
use super::selection::{self, Selection};
use super::upload::{child, failure};
use super::{back, from_listing, origin, required_path};
use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::SUGGESTED_DIRECTORIES;
use crate::sections::suggestions;
use crate::state::Site;
use crate::ui;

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
        site.files
            .rename(vec![(from.clone(), to.clone())])
            .await
            .map_err(failure)?;
        Ok(format!("Renamed {from} to {to}."))
    };
    match renamed.await {
        Ok(notice) => (back(query), Ok(notice)),
        Err(status) => (from_listing("/files/rename", &from, &origin(query)), Err(status)),
    }
}

pub(super) async fn move_form(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (selected, locks) = (Selection::of(query)?, Locks::held(site).await);
    let options = suggestions::directories(site, "").await;
    let fields = html! {
        (selected.list())
        label for="to" { "To directory" }
        input #to name="to" type="text" value=(query.text("to")) required autofocus autocomplete="off" autocapitalize="none"
            list="paths" data-paths=(visitor.at(SUGGESTED_DIRECTORIES));
        datalist #paths { (options) }
        p.hint { "An existing directory such as " code { "photos/2026" } ", or " code { "/" } " for the top of the folder. Nothing is replaced." }
        @if selected.0.iter().any(|path| locks.own(path.as_bytes()).is_some()) { p.hint { "Your lock stays on the old path." } }
        (ui::submit("Move", &visitor.at(&back(query))))
    };
    let form = visitor.form(&selection::url("/files/move", query), &fields);
    Ok(ui::dialog(&format!("Move {selected}"), None, &form))
}

/// Returns the same as [`rename`].
pub(crate) async fn relocate(site: &Site, query: &Query, form: &Query) -> (String, Result<String, Status>) {
    let typed = form.text("to");
    let moved = async {
        let (selected, dir) = (
            Selection::of(query)?,
            argument::rel_path(typed.trim_matches('/').into())?,
        );
        let moves = selected
            .0
            .iter()
            .map(|from| Ok((from.clone(), child(dir.as_ref(), from.file_name())?)));
        site.files
            .rename(moves.collect::<Result<_, Status>>()?)
            .await
            .map_err(failure)?;
        let place = dir.map_or_else(|| "the top of the folder".to_owned(), |dir| dir.to_string());
        Ok(format!("Moved {selected} to {place}."))
    };
    match moved.await {
        Ok(notice) => (back(query), Ok(notice)),
        Err(status) => (
            link(&selection::url("/files/move", query), "to", typed.as_bytes()),
            Err(status),
        ),
    }
}

pub(super) async fn delete_form(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let selected = Selection::of(query)?;
    let (title, back) = (format!("Delete {selected}"), visitor.at(&back(query)));
    let preview = match site.files.preview_delete(selected.0.clone()).await {
        Ok(preview) => preview,
        Err(error) => {
            let button = html! { a.button.quiet href=(back) { "Back to files" } };
            return Ok(ui::dialog(&title, Some(&failure(error)), &button));
        }
    };
    let fields = html! {
        input type="hidden" name="state" value=(preview.state);
        (selected.list())
        ul.effects {
            li { "This deletes " strong { (counted(preview.files, "file", "files")) " (" (size(preview.bytes)) ")" } " on all devices." }
            li { "You can restore files from Deleted until their old versions expire." }
        }
        (ui::confirm("Delete", &back))
    };
    let form = visitor.form(&selection::url("/files/delete", query), &fields);
    Ok(ui::dialog(&title, None, &form))
}

pub(crate) async fn delete(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    let selected = Selection::of(query)?;
    site.files
        .delete(selected.0.clone(), form.text("state"))
        .await
        .map_err(failure)?;
    Ok(format!("Deleted {selected}. You can restore files from Deleted."))
}
