//! Shares, moves and removes a folder. These calls go to the device, so the last two also work for a failed folder.

use std::collections::BTreeMap;
use std::sync::Arc;

use maud::{Markup, html};
use p2p_sync_daemon_api::status::Cause;
use p2p_sync_proto::v1::{self, FailureKind};
use p2p_sync_proto::words::{escape, short};
use tonic::Status;

use super::{adding, bundle, leaving, missing};
use crate::auth::as_user;
use crate::http::{Query, Reply, encoded};
use crate::paths::{DASHBOARD, JOIN, JOIN_HERE, MEMBERS, MOVE, REFILL, REMOVE, SETTINGS, SHARE};
use crate::sections::{Subject, sharing};
use crate::state::{Site, folders, group};
use crate::ui;

impl Subject<'_> {
    /// Returns `None` for other paths. A refused form is shown again with the reason.
    pub(crate) async fn answer(&self, path: &str, form: Option<&Query>) -> Option<Reply> {
        let outcome = match (path, form) {
            (JOIN, Some(form)) if bundle::is_in(form) => {
                return Some(bundle::answer(self.folders, self.list, self.visitor, form).await);
            }
            (JOIN_HERE, _) => {
                return Some(adding::join_here(self.folders, self.folder, self.visitor, form).await);
            }
            (SHARE, Some(form)) => Some(self.share(form).await),
            (MOVE, Some(form)) => Some(self.relocate(form).await),
            (REFILL, Some(_)) => Some(self.refill().await),
            (REMOVE, Some(_)) => Some(self.remove().await),
            _ => None,
        };
        let error = match outcome {
            Some(Ok(reply)) => return Some(reply),
            Some(Err(status)) => Some(status),
            None => None,
        };
        if let Some(site) = self.site().filter(|_| error.is_some()) {
            // A refused action may have restarted the folder.
            let _stopped = site.reload().await;
        }
        if let Some(form) = form
            && error.iter().any(|it| Cause::UnrecognizedDirectory.is_in(it))
            && self.has_failed()
            && let Ok(to) = super::directory::folder_path(form)
        {
            let label = self.list.label(self.folder);
            let fields = missing::confirm_copy(self.visitor, self.folder, &label, to).await;
            let title = format!("Use this directory for {label}?");
            let view = ui::dialog(&title, None, &self.visitor.form(path, &fields));
            return Some(Reply::view(title, SETTINGS, view));
        }
        let (verb, place, fields) = match path {
            SHARE => ("Share", MEMBERS, self.share_fields()),
            MOVE if self
                .site()
                .is_some_and(|it| it.snapshot().failure() == FailureKind::Restored) =>
            {
                ("Finish restoring", SETTINGS, self.restore_fields())
            }
            MOVE => (
                if self.has_failed() { "Locate" } else { "Move" },
                SETTINGS,
                self.move_fields(form.unwrap_or(&Query::default())),
            ),
            REFILL => ("Download", SETTINGS, self.refill_fields()),
            REMOVE => ("Remove", SETTINGS, self.removal_fields().await),
            _ => return None,
        };
        let title = format!("{verb} {}", self.list.label(self.folder));
        let view = ui::dialog(&title, error.as_ref(), &self.visitor.form(path, &fields));
        Some(Reply::view(title, place, view))
    }

    fn share_fields(&self) -> Markup {
        let own = group::peers_by_id(self.folders, self.folder);
        let known = self
            .list
            .folders
            .iter()
            .flat_map(|folder| group::peers_by_id(self.folders, folder));
        let candidates: BTreeMap<String, v1::Device> = known
            .filter(|(id, _)| !own.contains_key(id))
            .filter_map(|(id, peer)| Some((id, peer.device?)))
            .collect();
        let back = self.visitor.at(MEMBERS);
        let is_send_only = self.folder.mode() == v1::FolderMode::SendOnly;
        html! {
            @if candidates.is_empty() {
                p { "All members of your other folders already have this one. Any other device needs an invite." }
                div.acts { a.button href=(back) { "Back to devices" } }
            } @else {
                p { "The device gets an offer on its dashboard, now or when it connects. The offer lasts a week." }
                label for="device" { "Device" }
                select id="device" name="device" required {
                    @if candidates.len() > 1 { option value="" { "Choose a device" } }
                    @for (id, device) in &candidates { option value=(id) { (self.visitor.name_of(device)) " (" (short(id)) ")" } }
                }
                (sharing::roles(if is_send_only { v1::Role::Viewer } else { v1::Role::Editor }))
                (ui::submit("Share", &back))
            }
        }
    }

    async fn share(&self, form: &Query) -> Result<Reply, Status> {
        Ok(Reply::done(
            self.visitor.at(MEMBERS),
            sharing::offer_one(self.folders, self.list, self.folder, form).await?,
        ))
    }

    fn has_failed(&self) -> bool {
        let status = self.site().and_then(|site| site.status().folder);
        status.is_some_and(|it| it.state() == v1::FolderState::Failed)
    }

    fn site(&self) -> Option<Arc<Site>> {
        self.folders.site(&self.folder.name)
    }

    fn restore_fields(&self) -> Markup {
        html! {
            input type="hidden" name="path" value=(String::from_utf8_lossy(&self.folder.path));
            ul.effects {
                li { "Wait until your backup program has finished." }
                li { "Newer and missing files then come back from the other devices, and files that were deleted since are deleted again. Files that they never had are shared." }
                li {
                    strong { "Unless the folder was paused, some old files may already have replaced newer ones on all devices." }
                    " The Log lists them, and their History has the newer versions."
                }
            }
            (ui::submit("Finish restore", &self.visitor.at("/")))
        }
    }

    fn move_fields(&self, entered: &Query) -> Markup {
        if self.has_failed() {
            let last = Query::parse(format!("path={}", encoded(&self.folder.path)).as_bytes());
            let entered = if entered.get("path").is_some() {
                entered
            } else {
                &last
            };
            return html! {
                p { "The folder was last at " strong { (escape(&self.folder.path)) } "." }
                (super::directory::path_field("Where it is now", entered, "The moved directory, or a copy of it. A copy's outdated files are updated, and additional ones are shared."))
                (ui::submit("Use this directory", &self.visitor.at("/")))
                @if self.is_shared() { p.faint { "If it was deleted, " a href=(self.visitor.at(REFILL)) { "download it again" } " from the other devices." } }
            };
        }
        let hint = "A new or empty directory on the same disk. If you have already moved the folder, enter where it is now.";
        html! {
            p { "The folder's path is " strong { (escape(&self.folder.path)) } ". Other devices are not affected." }
            (super::directory::path_field("New path", entered, hint))
            (ui::submit("Move folder", &self.visitor.at(SETTINGS)))
        }
    }

    async fn relocate(&self, form: &Query) -> Result<Reply, Status> {
        let had_failed = self.has_failed();
        let request = v1::MoveFolderRequest {
            name: self.folder.name.clone(),
            path: super::directory::folder_path(form)?,
        };
        let (service, to) = (self.folders.service(), request.path.clone());
        let path = if form.get(missing::ANYWAY).is_some() {
            service.adopt(as_user(self.visitor, request)).await.map(|()| to)?
        } else {
            let moved = self
                .folders
                .rpcs
                .folder()
                .move_folder(request)
                .await?
                .into_inner();
            moved.folder.unwrap_or_default().path
        };
        // A label that came from the directory's name stays.
        let name = &self.folder.name;
        if let Some(label) = self
            .list
            .device
            .labels
            .get(name)
            .filter(|it| self.folders.info().labels.get(name) != Some(it))
        {
            let _moved_anyway =
                adding::set_label(self.folders, self.visitor, self.folder, label.clone()).await;
        }
        Ok(Reply::done(
            self.visitor.at("/"),
            if had_failed && path == self.folder.path {
                "Done. Newer and missing files come back as the folder syncs.".to_owned()
            } else {
                format!("The folder is now at {}.", escape(&path))
            },
        ))
    }

    fn is_shared(&self) -> bool {
        folders::was_shared(self.list, self.folder)
            || !group::peers_by_id(self.folders, self.folder).is_empty()
    }

    fn is_only_owner(&self) -> bool {
        let peers = self.folders.site(&self.folder.name).map(|site| site.peers());
        let owners: Vec<_> = peers
            .iter()
            .flatten()
            .filter(|peer| peer.role() == v1::Role::Owner)
            .collect();
        matches!(owners[..], [only] if only.state() == v1::PeerState::ThisDevice)
    }

    fn refill_fields(&self) -> Markup {
        html! {
            ul.effects {
                li { strong { (escape(&self.folder.path)) } " is created again, and its files are downloaded from the other devices." }
                @if self.folder.mode() == v1::FolderMode::SendOnly {
                    li { "A send-only folder downloads nothing, so first " a href={ (self.visitor.at(SETTINGS)) "#folder.mode" } { "change its direction" } "." }
                }
                li {
                    strong { "Files that were deleted in the folder's last seconds return on all devices, except conflict copies." }
                    " Files that were deleted earlier stay deleted, unless an unsent change may have replaced them. Restore them under Files > Deleted."
                }
                li { "Nothing else is deleted. What only this device had does not come back: ignored files, old versions and unsent changes. The Log names the changes that were lost." }
                li { strong { "If its disk is only unplugged, connect that instead. " } "Afterwards, the original directory no longer counts as this folder." }
            }
            (ui::submit("Download again", &self.visitor.at("/")))
        }
    }

    async fn refill(&self) -> Result<Reply, Status> {
        let name = as_user(self.visitor, self.folder.name.clone());
        self.folders.service().refill(name).await?;
        Ok(Reply::done(
            self.visitor.at("/"),
            "The folder is being downloaded. If files are missing afterwards, restore them under Files > Deleted.",
        ))
    }

    async fn removal_fields(&self) -> Markup {
        let (is_shared, has_failed) = (self.is_shared(), self.has_failed());
        let last_copies = match self.folders.site(&self.folder.name).filter(|_| !has_failed) {
            Some(site) => leaving::last_copies(&site, self.visitor).await,
            None => html! {},
        };
        html! {
            ul.effects {
                li { "This device stops syncing " strong { (escape(&self.folder.path)) } "." }
                li { "No files are deleted, here or on other devices." }
                @if is_shared {
                    li {
                        @if !has_failed { "Changes that have not synced yet stay here. " }
                        "This device remains a member and keeps its locks"
                        @if has_failed { "." }
                        @else { "; to end that, " a href=(self.visitor.at("/leave-group")) { "leave the folder" } " first." }
                    }
                }
                (last_copies)
                li { "Its open offers are withdrawn." }
                @if has_failed && is_shared {
                    li { "You need not remove a deleted folder to get it back: " a href=(self.visitor.at(REFILL)) { "download it again" } ". Adding the same path later also offers that." }
                } @else if !has_failed {
                    li { "If you add this directory again, it resumes where it stopped." }
                }
                @if is_shared && self.is_only_owner() {
                    li { strong { "This device is the only owner." } " Until you add the folder again, nobody can appoint owners or admins." }
                }
            }
            (ui::confirm("Remove folder", &self.visitor.at(SETTINGS)))
        }
    }

    async fn remove(&self) -> Result<Reply, Status> {
        let name = self.folder.name.clone();
        let kept = if self.has_failed() {
            "No files were deleted"
        } else {
            "Its files were kept"
        };
        let notice = format!("Stopped syncing {}. {kept}.", self.list.label(self.folder));
        let request = v1::RemoveFolderRequest { name };
        self.folders.rpcs.folder().remove_folder(request).await?;
        let back = DASHBOARD.to_owned();
        Ok(Reply::Done { back, notice })
    }
}
