//! Routes the views and actions that administer one running folder.
//!
//! A destructive action has a view at the same path, which previews its effect and holds the only form that starts it.

use crate::http::{Query, Refusal, Reply, page_of};
use crate::pages::files::{self, parts};
use crate::pages::folders::leaving;
use crate::pages::locks::{self, later};
use crate::pages::members::{self, backlog, invites};
use crate::pages::overview::{controls, doctor, overriding};
use crate::pages::pending::withheld;
use crate::pages::settings::ignoring::{self, recorded, withdrawal};
use crate::pages::settings::{self, lock_settings, recovery, storage, vault};
use crate::paths::{
    BACKLOG, EDIT_RULES, FETCH, FORGET, HEALTH, IGNORE_PATH, IGNORE_RULES, KEEP, LOCK_LATER, MEMBERS,
    NEW_LOCK, RELEASE, REVERTED, SETTINGS, WITHDRAW,
};
use crate::sections::Call;
use crate::state::Site;
use crate::ui;

pub(super) async fn look(site: &Site, call: &Call) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let (title, place, view) = match &*call.path {
        MEMBERS => ("Devices", MEMBERS, members::view(site, visitor).await?),
        BACKLOG => (
            "Unconfirmed changes",
            MEMBERS,
            backlog::page(site, visitor, query).await?,
        ),
        members::LIVE => return Ok(Reply::Raw(page_of(&members::list(site, visitor).await?))),
        "/member" => ("Member", MEMBERS, members::details(site, visitor, query).await?),
        "/member/remove" => (
            "Remove a member",
            MEMBERS,
            members::removal(site, visitor, query).await?,
        ),
        NEW_LOCK => (locks::NEW_TITLE, "/", locks::form(site, visitor).await?),
        LOCK_LATER => ("Lock later", "/", later::dialog(visitor, query)),
        "/locks/break" => ("Break a lock", "/", locks::breaking(site, visitor, query).await?),
        RELEASE => ("Share", "/", withheld::confirmation(site, visitor, query).await?),
        HEALTH => ("Checks", HEALTH, doctor::view(site, visitor).await?),
        EDIT_RULES => return Ok(ignoring::editor::view(site, visitor, query).await?),
        REVERTED => (
            "Undone edits",
            HEALTH,
            doctor::reverted_edits(site, visitor).await?,
        ),
        "/leave-out" => (
            "Exclude a directory",
            "/files",
            parts::preview(site, visitor, query).await?,
        ),
        "/override" => ("Override changes", "/", overriding::preview(site, visitor).await?),
        _ => return look_in_settings(site, call).await,
    };
    Ok(Reply::view(title, place, view))
}

async fn look_in_settings(site: &Site, call: &Call) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let (title, view) = match &*call.path {
        FORGET => (recorded::TITLE, recorded::preview(site, visitor).await?),
        WITHDRAW => (withdrawal::TITLE, withdrawal::preview(site, visitor).await?),
        SETTINGS => ("Settings", settings::view(site, call).await),
        "/ignore/remove" => (
            "Remove an ignore rule",
            ignoring::removal(site, visitor, query).await,
        ),
        "/prune" => (
            "Delete old versions",
            storage::preview(site, visitor, query).await?,
        ),
        vault::ADD => (vault::TITLE, vault::form(visitor, &Query::default(), None)),
        "/recovery" => ("Recovery phrase", recovery::view(visitor)),
        "/recovery/new" => ("New recovery phrase", recovery::renewal(visitor)),
        "/leave-group" => ("Leave the folder", leaving::preview(site, visitor).await?),
        _ => return Err(Refusal::not_found()),
    };
    Ok(Reply::view(title, SETTINGS, view))
}

pub(super) async fn act(site: &Site, call: &Call, form: &Query) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let listing = files::back(query);
    let (back, outcome) = match &*call.path {
        "/invite" => {
            let created = invites::create(site, visitor, form).await;
            let view = created.unwrap_or_else(|error| invites::refused(site, visitor, form, &error));
            return Ok(Reply::view("Invite", MEMBERS, view));
        }
        "/invite/revoke" => (MEMBERS, invites::revoke_listed(site, visitor, query).await),
        "/connect" => (MEMBERS, members::connect(site, form).await),
        "/member" => (MEMBERS, members::change_role(site, query, form).await),
        "/member/remove" => (MEMBERS, members::remove(site, query, form).await),
        LOCK_LATER => ("/", Ok(later::add(site, query, form))),
        later::CANCEL => ("/", Ok(later::cancel(site, query))),
        "/locks/release" => ("/", locks::release(site, query).await),
        "/locks/break" => ("/", locks::break_lock(site, query, form).await),
        lock_settings::POLICY => (SETTINGS, lock_settings::set_policy(site, query, form).await),
        lock_settings::VOTERS => (SETTINGS, lock_settings::set_voters(site, form).await),
        FETCH => (&*listing, controls::fetch(site, query).await),
        "/rename" => (SETTINGS, settings::rename(site, form).await),
        "/ignore" if form.text("pattern").starts_with('!') => {
            return Ok(ignoring::editor::append(site, visitor, form).await?);
        }
        KEEP => ("/", withheld::keep_private(site, query).await),
        "/ignore" => return Ok(add_rule(site, call, form).await),
        EDIT_RULES => {
            return Ok(recorded::watch(site, visitor, ignoring::editor::submit(site, visitor, form)).await?);
        }
        IGNORE_PATH => ("/", ignoring::add_path(site, query).await),
        RELEASE => ("/", withheld::release(site, query).await),
        "/ignore/remove" => (SETTINGS, ignoring::remove(site, query).await),
        FORGET => (SETTINGS, recorded::forget(site).await),
        WITHDRAW => {
            let done = withdrawal::submit(site, form).await;
            let is_finished = done.is_ok()
                && withdrawal::list(site, false)
                    .await
                    .is_ok_and(|it| it.undelivered == 0);
            (if is_finished { IGNORE_RULES } else { WITHDRAW }, done)
        }
        "/prune" => (SETTINGS, storage::prune(site, query).await),
        "/recovery" => match recovery::show(site, visitor).await {
            Ok(view) => return Ok(Reply::view("Recovery phrase", SETTINGS, view)),
            Err(status) => (SETTINGS, Err(status)),
        },
        "/recovery/new" => match recovery::renew(site).await {
            Ok(notice) => ("/recovery", Ok(notice)),
            Err(status) => (SETTINGS, Err(status)),
        },
        "/recovery/confirm" => match recovery::confirm(site, form).await {
            Ok(notice) => (SETTINGS, Ok(notice)),
            Err(status) => ("/recovery", Err(status)),
        },
        vault::ADD => return Ok(vault::add(site, visitor, form).await),
        vault::REMOVE => (vault::TAB, vault::remove(site).await),
        "/leave-group" => ("/", leaving::leave(site, form).await),
        "/override" => ("/", overriding::apply(site, form).await),
        _ => return Err(Refusal::not_found()),
    };
    Ok(Reply::done(
        visitor.at(back),
        outcome.unwrap_or_else(|status| ui::failure(&status)),
    ))
}

async fn add_rule(site: &Site, call: &Call, form: &Query) -> Reply {
    let add = async {
        Ok(Reply::Done {
            notice: ignoring::add(site, form).await?,
            back: call.visitor.at(SETTINGS),
        })
    };
    match recorded::watch(site, &call.visitor, add).await {
        Ok(reply) => reply,
        Err(error) => settings::refused(site, call, form, &error).await,
    }
}
