//! Relates a file's versions to each other: their numbers, and which ones restore or withdraw another.

use std::collections::BTreeMap;

use p2p_sync_proto::v1;
use p2p_sync_proto::words::device_text;

use super::versions::VERSIONS;
use crate::state::Site;
use crate::state::changes::{Withdrawn, base_of};

/// Numbers the published versions from the oldest; `None` also if the history is too long to read at once.
pub(super) fn number(history: &v1::GetHistoryResponse, index: usize) -> Option<usize> {
    let counts = |it: &v1::PathVersion| it.author.is_some() && it.kind() != v1::VersionKind::Deleted;
    let versions = &history.versions[index..];
    (!history.more && counts(&versions[0])).then(|| versions.iter().filter(|it| counts(it)).count())
}

/// The ledger records a restore as an edit. It is recognized by bringing back both the content and the modification time.
fn restored_from(history: &v1::GetHistoryResponse, index: usize) -> Option<String> {
    let (version, older) = history.versions[index..].split_first()?;
    let is_edit =
        version.kind() == v1::VersionKind::File && version.moved.is_empty() && version.author.is_some();
    if !is_edit || older.first()?.content == version.content {
        return None;
    }
    let source = older
        .iter()
        .rposition(|it| it.content == version.content && it.mtime_ns == version.mtime_ns)?;
    let author = device_text(older[source].author.as_ref()?);
    let number = number(history, index + 1 + source).map(|number| format!(" {number}"));
    Some(format!(
        "Restored from {author}'s version{}",
        number.unwrap_or_default()
    ))
}

/// The part of a version in a withdrawal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    None,
    Withdrawal(Withdrawn),
    /// A withdrawal took it back.
    Withdrawn(Withdrawn),
    /// It is the next version by the author of a withdrawal.
    SharedAgain,
}

/// Returns a mark for each version of the page. Only deletions and returns to an earlier content can be withdrawals.
pub(super) async fn marks(site: &Site, history: &v1::GetHistoryResponse) -> Vec<Mark> {
    let mut marks = Vec::new();
    // By id, the versions that a withdrawal replaces directly or through others. A conflict puts unrelated ones between them.
    let mut replaced: BTreeMap<String, (&v1::PathVersion, Withdrawn)> = BTreeMap::new();
    for (index, version) in history.versions.iter().take(VERSIONS as usize).enumerate() {
        let is_file = version.kind() == v1::VersionKind::File;
        let may_withdraw =
            version.kind() == v1::VersionKind::Deleted || restored_from(history, index).is_some();
        let mut withdrawal = replaced
            .remove(&version.id)
            .filter(|(it, _)| is_file && it.content != version.content && it.author == version.author);
        if may_withdraw && let Some(how) = Withdrawn::of_version(&site.rpcs, &version.id).await {
            if let Some((next @ Mark::None, later)) = marks.last_mut().zip(history.versions[..index].last())
                && how != Withdrawn::Lost
                && later.author == version.author
                && later.kind() == v1::VersionKind::File
            {
                *next = Mark::SharedAgain;
            }
            withdrawal = Some((version, how));
            marks.push(Mark::Withdrawal(how));
        } else {
            let mut later = history.versions.iter().zip(&marks);
            let was_shared_later = later.any(|(it, mark)| {
                matches!(mark, Mark::None | Mark::SharedAgain) && it.content == version.content
            });
            marks.push(
                withdrawal
                    .filter(|_| !was_shared_later)
                    .map_or(Mark::None, |(_, how)| Mark::Withdrawn(how)),
            );
        }
        if let Some(withdrawal) = withdrawal {
            replaced.extend(
                base_of(&site.rpcs, &version.id)
                    .await
                    .into_iter()
                    .map(|id| (id, withdrawal)),
            );
        }
    }
    marks
}

/// Returns the sentence below a version's author, if it needs one.
pub(super) fn explanation(history: &v1::GetHistoryResponse, index: usize, mark: Mark) -> Option<String> {
    let version = &history.versions[index];
    let text = match mark {
        Mark::Withdrawal(Withdrawn::Lost) => {
            "Its author lost unsent changes, and took back the later versions."
        }
        Mark::Withdrawn(Withdrawn::Lost) => "No device has it any more.",
        Mark::Withdrawal(_) if version.kind() == v1::VersionKind::File => {
            "Its author ignored the file, and withdrew the later changes."
        }
        Mark::Withdrawn(Withdrawn::Undelivered) => "No other device had it.",
        Mark::SharedAgain => "Shared after its author stopped ignoring the file.",
        _ => return restored_from(history, index),
    };
    Some(text.to_owned())
}
