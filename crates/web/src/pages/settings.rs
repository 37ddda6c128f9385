//! A folder's Settings view.
//!
//! No form writes the configuration file, so a browser cannot set hooks or merge programs.

pub(crate) mod device;
pub(crate) mod ignoring;
pub(crate) mod lock_settings;
pub(crate) mod recovery;
pub(crate) mod storage;
pub(crate) mod sync_settings;
pub(crate) mod vault;

use maud::{Markup, html};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;
use tonic::Status;

use self::device::configuration;
use crate::auth::Visitor;
use crate::http::{Query, Reply};
use crate::paths::{DEVICE, MOVE, REMOVE, SETTINGS};
use crate::sections::{Call, manual};
use crate::state::{Site, group};
use crate::ui::{self};

pub(crate) async fn view(site: &Site, call: &Call) -> Markup {
    filled(site, call, &Query::default()).await
}

/// Shows the page again with the ignore rule that was refused.
pub(crate) async fn refused(site: &Site, call: &Call, entered: &Query, error: &Status) -> Reply {
    let view = filled(site, call, entered).await;
    Reply::view(
        "Settings",
        SETTINGS,
        html! { (ui::notice(&ui::failure(error))) (view) },
    )
}

async fn filled(site: &Site, call: &Call, entered: &Query) -> Markup {
    let (visitor, status) = (&call.visitor, site.status());
    let (rules, versions) = futures::join!(
        ignoring::section(site, visitor, entered),
        storage::section(site, visitor),
    );
    let section =
        |title: &str, topic: &str, content| ui::section(title, &manual::link(visitor, topic), content);
    let options = |index: usize, title: &str, topic: &str| html! { @if let Some(forms) = &call.settings { (section(title, topic, Ok(forms[index].clone()))) } };
    let general = html! {
        div.columns.even {
            div { (options(0, "Options", "web-ui.md#folder-settings")) }
            div {
                (section("Folder", "folders.md", Ok(folder(visitor, &status))))
                (section("Device name and recovery", "members.md#recovery-phrase", Ok(device(visitor, &status))))
            }
        }
    };
    let storage = html! {
        (section("Selective sync", "selective-sync.md", Ok(selection(visitor, &status))))
        (section("Space used by old versions", "versions.md#retention", versions))
        (options(1, "Limits for old versions", "versions.md#retention"))
    };
    let locking = html! {
        (section("Locking", "locks.md", lock_settings::section(site, visitor).await))
        (options(2, "Automatic locks on this device", "locks.md"))
    };
    let vault = section("Vault", "vault.md", Ok(vault::section(site, visitor).await));
    let tabs = [
        ("tab-general", "General", general),
        (
            "tab-ignore",
            "Ignore rules",
            section("Ignore rules", "ignoring.md", rules),
        ),
        ("tab-locking", "Locking", locking),
        ("tab-versions", "Storage", storage),
        ("tab-vault", "Vault", vault),
    ];
    html! {
        (ui::heading("Settings", "These apply to this folder.", &html! {
            a.button.quiet href=(DEVICE) { "Network, bandwidth and remote access" }
        }))
        (configuration::search_box(visitor))
        // The script shows one tab at a time.
        nav.file-tabs data-tabs aria-label="Sections" {
            @for (id, title, _) in &tabs { a href={ "#" (id) } { (title) } }
        }
        @for (id, _, content) in &tabs { div.tab id=(id) { (content) } }
    }
}

fn selection(visitor: &Visitor, status: &v1::Status) -> Markup {
    let excluded = status.folder.iter().flat_map(|folder| &folder.left_out);
    let excluded: Vec<String> = excluded.map(|path| escape(path)).collect();
    html! {
        p.faint { "Save space by keeping only some directories on this device." }
        p { @if excluded.is_empty() { "No directories are excluded." } @else { "Excluded or ignored: " (excluded.join(", ")) } }
        div.acts { a.button.quiet href=(visitor.at("/directories")) { "Choose directories" } }
    }
}

fn device(visitor: &Visitor, status: &v1::Status) -> Markup {
    let device = status.device.clone().unwrap_or_default();
    let fields = html! {
        label for="name" { "Name shown to this folder's members" }
        div.acts {
            input id="name" name="name" type="text" value=(device.name) required autocomplete="off";
            button.quiet { "Rename" }
        }
    };
    html! {
        details { summary { "Use another device name in this folder" } (visitor.form("/rename", &fields)) }
        @if status.has_warning(Code::RECOVERY_UNREAD) {
            div.acts { a.button.quiet href=(visitor.at("/recovery")) { (ui::icon("key")) "Back up the recovery phrase" } }
        } @else if status.role() == v1::Role::Owner {
            div.acts { a.button.quiet href=(visitor.at("/recovery/new")) { (ui::icon("key")) "New recovery phrase\u{2026}" } }
        }
    }
}

fn folder(visitor: &Visitor, status: &v1::Status) -> Markup {
    let path = status
        .folder
        .as_ref()
        .map(|it| escape(&it.path))
        .unwrap_or_default();
    let action = |title: &str, effect: &str, button: Markup| {
        html! { li { div.row { div { strong { (title) } p { (effect) } } div.acts { (button) } } } }
    };
    html! {
        ul.rows {
            (action("Location", &path, html! { a.button.quiet href=(visitor.at(MOVE)) { "Move\u{2026}" } }))
            (action("Stop syncing for now", "No files are deleted. Add the folder again to continue.",
                html! { a.button.quiet href=(visitor.at(REMOVE)) { "Remove folder\u{2026}" } }))
            @if status.peers.is_some_and(|peers| peers.total > 0) {
                (action("End your membership", "You keep the files, but need a new invite to return.",
                    html! { a.button.quiet.danger href=(visitor.at("/leave-group")) { "Leave folder\u{2026}" } }))
            }
        }
    }
}

pub(crate) async fn rename(site: &Site, form: &Query) -> Result<String, Status> {
    let name = form.text("name");
    let mut notice = format!("This device is now called {}.", escape(name.as_bytes()));
    if group::other_devices(site)
        .iter()
        .any(|other| other.name.eq_ignore_ascii_case(&name))
    {
        notice = ui::warning(&format!("{notice} Another device has the same name."));
    }
    site.rpcs
        .member()
        .rename_device(v1::RenameDeviceRequest { name })
        .await?;
    Ok(notice)
}
