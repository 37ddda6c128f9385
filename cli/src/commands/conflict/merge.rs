//! `syncctl conflict merge`.

use std::time::Duration;

use p2p_sync_proto::conflict::MAX_CONTENT;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::settle_conflict_request::File;
use p2p_sync_texts::{Merged, is_text, merge};
use serde::Serialize;

use super::program::{self, Texts};
use super::{Named, version, who};
use crate::args::MergeArgs;
use crate::client::{Channel, Conflicts, Daemon};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape};
use crate::ui::Ui;

/// The daemon gives up before that.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(250);

#[derive(Debug, Serialize)]
struct MergedConflictJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    /// Whether the conflict is over.
    merged: bool,
    /// Places at which the same lines were changed.
    touching: usize,
    /// Whether the file has marks there.
    marked: bool,
}

pub(super) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, wanted: MergeArgs) -> Result<(), Stop> {
    let named = Named::find(daemon, &wanted.path).await?;
    let Some(file) = named.file().map(version) else {
        let text = format!(
            "Cannot merge {}: the file no longer exists",
            escape(&named.conflict.path)
        );
        let failure = Failure::new(Exit::No, "NO_FILE", text);
        return Err(failure
            .hint(format!(
                "choose a version: {SYNCCTL} conflict keep PATH --version DEVICE"
            ))
            .into());
    };
    if wanted.program.is_none() && !wanted.mark && has_own_program(daemon, &named).await? {
        return say(ui, &named, 0);
    }
    let mut merged = Merged {
        text: bytes(daemon, &named, &file).await?,
        touching: 0,
    };
    let mut lacks_ancestor = false;
    for copy in named.copies() {
        let theirs = bytes(daemon, &named, &version(copy)).await?;
        let ancestor = match &copy.ancestor {
            Some(ancestor) => named.read(daemon, ancestor).await?,
            None => None,
        };
        lacks_ancestor |= ancestor.is_none();
        let (mine_by, theirs_by) = (who(&file), who(&version(copy)));
        let all = [Some(&merged.text), Some(&theirs), ancestor.as_ref()];
        let are_texts = all.into_iter().flatten().all(|bytes| is_text(bytes));
        let together = are_texts.then(|| {
            let mine = (mine_by.as_str(), merged.text.as_slice());
            merge(ancestor.as_deref(), mine, (&theirs_by, &theirs))
        });
        let next = match (&wanted.program, together) {
            (Some(program), together) => {
                let texts = Texts {
                    path: &named.conflict.path,
                    ancestor: ancestor.as_deref(),
                    mine: &merged.text,
                    theirs: &theirs,
                    together: together.as_ref(),
                };
                Merged {
                    text: program::run(program, &texts)?,
                    touching: 0,
                }
            }
            (None, Some(together)) => together,
            (None, None) => return Err(no_text(&named).into()),
        };
        merged = Merged {
            touching: merged.touching + next.touching,
            ..next
        };
    }
    finish(daemon, ui, &named, merged, wanted.mark, lacks_ancestor).await
}

/// Has the program that the daemon's configuration names for such files end the conflict; returns whether there is one.
async fn has_own_program(daemon: &Daemon, named: &Named) -> Result<bool, Failure> {
    let path = named.conflict.path.clone();
    let request = v1::MergeConflictRequest { path };
    let call = async |channel: Channel| Conflicts::new(channel).merge_conflict(request).await;
    match daemon.call_on(PROGRAM_TIMEOUT, call).await {
        Ok(done) => Ok(!done.program.is_empty()),
        Err(failure) => Err(named.explain(failure)),
    }
}

async fn finish(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    named: &Named,
    merged: Merged,
    mark: bool,
    lacks_ancestor: bool,
) -> Result<(), Stop> {
    let Merged { text, touching } = merged;
    let is_merged = touching == 0;
    if is_merged || mark {
        if text.len() > MAX_CONTENT {
            let failure = Failure::new(
                Exit::No,
                "TOO_LARGE",
                "Cannot merge: the result is larger than 16 MiB",
            );
            return Err(failure
                .hint(format!(
                    "merge the file by hand, then run: {SYNCCTL} conflict keep PATH"
                ))
                .into());
        }
        let copies = named.copies().filter(|_| is_merged);
        let request = v1::SettleConflictRequest {
            file: Some(File::Content(text)),
            give_up: copies.map(|each| version(each).id).collect(),
            ..named.request()
        };
        named.settle(daemon, request).await?;
        say(ui, named, touching)?;
    }
    if is_merged {
        return Ok(());
    }
    Err(touch(named, touching, mark, lacks_ancestor).into())
}

/// Says that the file has all changes, or how many of them have marks around them.
fn say(ui: &mut Ui<'_>, named: &Named, touching: usize) -> Result<(), Stop> {
    let is_merged = touching == 0;
    let json = MergedConflictJson {
        schema: "p2psync.conflict-merge/1",
        path: JsonPath::new(&named.conflict.path),
        merged: is_merged,
        touching,
        marked: !is_merged,
    };
    let path = escape(&named.conflict.path);
    ui.answer(&json, || {
        if is_merged {
            format!(
                "Merged all versions of {path}\nTo undo: {SYNCCTL} conflict unmerge {}",
                named.file_again()
            )
        } else {
            format!("Wrote conflict markers to {path}")
        }
    })
}

/// Says that somebody has to choose.
fn touch(named: &Named, touching: usize, is_marked: bool, lacks_ancestor: bool) -> Failure {
    let places = counted(touching as u64, "place", "places");
    let path = escape(&named.conflict.path);
    let mut text = if lacks_ancestor {
        format!(
            "Cannot merge {path}: the common ancestor is unavailable or ambiguous, and the versions differ in {places}"
        )
    } else {
        format!("Cannot merge {path}: the changes overlap in {places}")
    };
    let again = &named.again;
    let hint = if is_marked {
        format!("edit the file, then: {SYNCCTL} conflict keep {again}")
    } else {
        text.push_str("; nothing was changed");
        format!(
            "add --mark for conflict markers, or --with meld for a merge tool\ncompare the versions: {SYNCCTL} conflict show {again}"
        )
    };
    Failure::new(Exit::No, "CHANGES_TOUCH", text).hint(hint)
}

async fn bytes(daemon: &Daemon, named: &Named, version: &v1::PathVersion) -> Result<Vec<u8>, Failure> {
    if version.kind() != v1::VersionKind::File {
        return Err(no_text(named));
    }
    let bytes = named.read(daemon, version).await?;
    bytes.ok_or_else(|| {
        let text = format!(
            "Cannot merge the version by {}: it is too large, or no connected device has it",
            who(version)
        );
        Failure::new(Exit::No, "NOT_AT_HAND", text)
            .hint(format!("choose a version: {SYNCCTL} conflict keep PATH"))
    })
}

fn no_text(named: &Named) -> Failure {
    let text = format!("Cannot merge {}: not a text file", escape(&named.conflict.path));
    Failure::new(Exit::No, "NO_TEXT", text).hint(format!(
        "choose a version: {SYNCCTL} conflict keep PATH --version DEVICE\nor use a merge tool: --with PROGRAM"
    ))
}
