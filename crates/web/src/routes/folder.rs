//! Routes a request among the views and actions of one folder.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use maud::html;
use p2p_sync_proto::v1;

use super::admin;
use crate::http::{Query, Refusal, Reply, page_of};
use crate::pages::files::{self, locks, parts, restore};
use crate::pages::folders::nearby;
use crate::pages::log;
use crate::pages::overview::{self, controls, pausing};
use crate::pages::pending::{self, conflicts, mass_change};
use crate::paths::{DASHBOARD, LOCKS, QUESTIONS, REWIND};
use crate::sections::Call;
use crate::sections::attention::Questions;
use crate::state::site::HUNG_AFTER;
use crate::state::{List, Now, Report, Site};
use crate::ui;

/// How long a view of one of several folders may take. A browser has only six connections for all folders.
const VIEW_PATIENCE: Duration = Duration::from_secs(30);

/// `site` is `None` while the folder is starting.
pub(super) async fn answer(
    site: Option<Arc<Site>>,
    folder: &v1::Folder,
    list: &List,
    mut call: Call,
) -> Result<Reply, Refusal> {
    let unavailable = |why| {
        Refusal::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("The folder {} {why}", folder.name),
        )
    };
    if call.form.is_none() && matches!(&*call.path, "/" | "/now") {
        return front_page(site, folder, list, &call).await;
    }
    let site = site.ok_or_else(|| unavailable("is starting or recovering; try again shortly."))?;
    let is_limited =
        !list.is_single() && call.form.is_none() && !matches!(&*call.path, "/download" | "/thumbnail");
    let own = Arc::clone(&site);
    let reply = site.run(async move {
        if own.is_loading() {
            // The role and the mode, which decide what a page offers, are not known yet.
            let _is_late = tokio::time::timeout(HUNG_AFTER, own.refresh()).await.is_err();
        }
        match call.form.take() {
            Some(form) => act(&own, &call, &form).await,
            None => look(&own, &call).await,
        }
    });
    if !is_limited {
        return reply.await?;
    }
    let reply = tokio::time::timeout(VIEW_PATIENCE, reply).await;
    reply.map_err(|_| unavailable("is not responding; it is very busy or its disk hangs."))??
}

async fn front_page(
    site: Option<Arc<Site>>,
    folder: &v1::Folder,
    list: &List,
    call: &Call,
) -> Result<Reply, Refusal> {
    let report = match &site {
        None => Report::Starting,
        // As in `syncctl status`, a busy sole folder shows its last snapshot; systemd restarts the daemon if it hangs.
        Some(site) if list.is_single() => {
            let own = Arc::clone(site);
            Report::Answered(Arc::new(site.run(async move { Now::of(&own).await }).await??))
        }
        Some(site) => site.report(HUNG_AFTER).await,
    };
    let is_update = call.path == "/now";
    let (mut questions, mut locks) = (Questions::Unknown, html! {});
    if let (Some(site), Report::Answered(now)) = (&site, &report) {
        // A slow comparison of conflicts does not hold up the page; an update delivers it.
        let patience = if is_update { VIEW_PATIENCE } else { HUNG_AFTER };
        let loaded = tokio::time::timeout(patience, pending::load(site, now, call)).await;
        questions = loaded.ok().and_then(Result::ok).unwrap_or(questions);
        locks = crate::pages::locks::section(now, &call.visitor);
    }
    let view = overview::view(&report, &questions, &locks, list, folder, &call.visitor);
    if is_update {
        return Ok(Reply::Raw(page_of(&view)));
    }
    let view = html! { div data-live=(call.visitor.at("/now")) { (view) } };
    Ok(Reply::view(report.verdict().1, "/", view))
}

async fn look(site: &Site, call: &Call) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let (title, place, view) = match &*call.path {
        path if files::VIEWS.contains(&path) => return files::look(site, call).await,
        log::EXPORT => return Ok(Reply::Raw(log::export::csv(site, query).await?)),
        nearby::LIVE => return Ok(Reply::Raw(page_of(&nearby::stage(site, visitor)))),
        nearby::PAIRING => (nearby::TITLE, "/", nearby::view(site, visitor)),
        QUESTIONS => ("Changed files", "/", mass_change::files(site, query).await?),
        "/log" => ("Log", "/log", log::view(site, visitor, query).await?),
        _ => return admin::look(site, call).await,
    };
    Ok(Reply::view(title, place, view))
}

async fn act(site: &Site, call: &Call, form: &Query) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let (back, outcome) = match &*call.path {
        "/pause" => ("/".to_owned(), pausing::pause(site, form).await),
        "/resume" => ("/".to_owned(), pausing::resume(site).await),
        "/rescan" => ("/".to_owned(), controls::rescan(site).await),
        "/lock" => locks::lock(site, query, form).await,
        LOCKS => crate::pages::locks::acquire(site, form).await,
        "/unlock" => (locks::back(query), locks::unlock(site, query).await),
        "/files/rename" => files::actions::rename(site, query, form).await,
        "/files/move" => files::actions::relocate(site, query, form).await,
        "/files/delete" => (
            files::back(query),
            files::actions::delete(site, query, form).await,
        ),
        "/restore" => restore::apply(site, query).await,
        REWIND => files::rewind::apply(site, query, form).await,
        files::upload::PATH => return Ok(Reply::Raw(files::upload::receive(site, call).await)),
        "/mkdir" => files::upload::make_directory(site, query, form).await,
        "/unmerge" => restore::undo_merge(site, query).await,
        crate::paths::TAKE_PART => ("/directories".to_owned(), parts::take_part(site).await),
        "/take-in" => (parts::back(query), parts::take_in(site, query).await),
        "/leave-out" => (parts::back(query), parts::leave_out(site, query).await),
        nearby::PAIRING => ("/".to_owned(), Ok(nearby::cancel(site))),
        "/approve" => ("/".to_owned(), pending::approve(site, form).await),
        "/refuse" => ("/".to_owned(), pending::refuse(site, form).await),
        "/deletions" => ("/".to_owned(), pending::confirm(site, form).await),
        "/leftovers" => ("/".to_owned(), pending::leftovers::answer(site, form).await),
        "/mass" => ("/".to_owned(), pending::review(site, form).await),
        "/conflict" => ("/".to_owned(), conflicts::settle(site, form).await),
        "/held" => ("/".to_owned(), pending::choose(site, form).await),
        _ => return admin::act(site, call, form).await,
    };
    let back = match form.get(controls::FROM_DASHBOARD) {
        Some(_) => DASHBOARD.to_owned(),
        None => visitor.at(&back),
    };
    // A failure is reported in the view that has the button.
    let notice = outcome.unwrap_or_else(|status| ui::failure(&status));
    Ok(Reply::Done { back, notice })
}
