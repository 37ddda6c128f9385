//! The question about files that are in the folder although the group has deleted them.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape, leftovers_answered};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::state::Site;

const MAX_NAMED: usize = 20;

pub(super) async fn question(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let request = v1::ResolveLeftoversRequest {
        keep: false,
        dry_run: true,
    };
    let v1::ResolveLeftoversResponse { paths, total, .. } =
        site.rpcs.guard().resolve_leftovers(request).await?.into_inner();
    let more = total.saturating_sub(MAX_NAMED as u64);
    Ok(html! {
        section {
            h2 { "Keep " (counted(total, "file", "files")) " that had been deleted?" }
            p { "They were found when this folder was joined, moved or restored, and are only on this device." }
            ul.effects {
                @for path in paths.iter().take(MAX_NAMED) { li { (escape(path)) } }
                @if more > 0 { li { "and " (more) " more" } }
            }
            (visitor.form("/leftovers", &html! {
                @if site.may_write() { button name="answer" value="restore" { "Keep and share them" } }
                button.quiet.danger name="answer" value="delete" { "Discard them" }
            }))
        }
    })
}

pub(crate) async fn answer(site: &Site, form: &Query) -> Result<String, Status> {
    let keep = super::restores(form)?;
    let request = v1::ResolveLeftoversRequest { keep, dry_run: false };
    let done = site.rpcs.guard().resolve_leftovers(request).await?.into_inner();
    Ok(leftovers_answered(keep, done.resolved, done.total))
}
