//! Runs `doctor`, `pause`, `resume`, `wait`, `scrub` and the listing commands on every folder of a daemon.
//!
//! With `--json`, the answers are combined into one of the command's usual schema, so that a script keeps working when a second
//! folder is added.

use std::time::Duration;

use p2p_sync_proto::{reason, v1};
use serde_json::{Map, Value, json};

use crate::args::AllFolders;
use crate::client::{self, Ambiguity, Daemon, Purpose};
use crate::exit::{Exit, Failure, Stop};
use crate::text::escape;
use crate::text::program;
use crate::ui::{Keyboard, Ui};
use crate::workflows::folders;

/// The keys that claim success for all folders.
const VERDICTS: [&str; 5] = ["healthy", "met", "ok", "paused", "verified"];

/// Runs a command on the selected folder, or on all if `--all` is given or none of several is selected.
pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    scope: AllFolders,
    command: impl AsyncFn(&Daemon, &mut Ui<'_>) -> Result<(), Stop>,
) -> Result<(), Stop> {
    check_scope(daemon, scope)?;
    if !scope.all && !is_unselected(daemon).await {
        match command(daemon, ui).await {
            // `wait` has waited for the daemon to start.
            Err(Stop::Failed(failure)) if failure.reason == reason::FOLDER_AMBIGUOUS => {}
            result => return result,
        }
    }
    let patience = daemon.global.timeout.unwrap_or(client::CONNECT_PATIENCE);
    daemon.reach(&Purpose::Device, patience).await?;
    let folders = folders::fetch(daemon, true).await?.folders;
    if folders.is_empty() {
        return command(daemon, ui).await;
    }
    let (mut total, mut each, mut failed) = (Map::new(), Vec::new(), Vec::new());
    for folder in &folders {
        if !ui.json {
            let gap = if each.is_empty() { "" } else { "\n" };
            let heading = format!(
                "{gap}{} ({}):\n",
                escape(folder.name.as_bytes()),
                escape(&folder.path)
            );
            // A reader that has gone must not keep the remaining folders from being paused or checked.
            let _ = ui.bytes(heading.as_bytes());
        }
        let (answer, failure) = run_one(daemon, ui, folder, &command).await;
        add(&mut total, &answer, &folder.name);
        let error = failure
            .as_ref()
            .and_then(|it| serde_json::from_str::<Value>(&it.to_json()).ok());
        each.push(json!({ "name": folder.name, "result": answer, "error": error }));
        if let Some(failure) = failure {
            // All folders share the deadline of `wait`, so the rest could only time out too.
            let is_over = failure.reason == "TIMEOUT" && scope.has_deadline;
            failed.push((folder.name.as_str(), failure));
            if is_over {
                break;
            }
        }
    }
    let mut printed = Ok(());
    if !total.is_empty() {
        for (_, verdict) in total
            .iter_mut()
            .filter(|(key, _)| !failed.is_empty() && VERDICTS.contains(&key.as_str()))
        {
            *verdict = false.into();
        }
        total.insert("folders".to_owned(), each.into());
        printed = ui.answer(&total, String::new);
    }
    summary(&failed, ui.json).map_or(printed, |failure| Err(failure.into()))
}

pub(crate) fn check_scope(daemon: &Daemon, scope: AllFolders) -> Result<(), Failure> {
    if scope.all && daemon.global.folder.is_some() {
        return Err(Failure::new(
            Exit::Usage,
            "INVALID_ARGUMENT",
            "--all cannot be used with --folder",
        ));
    }
    Ok(())
}

/// Returns whether the daemon has several folders, and nothing selects one.
pub(crate) async fn is_unselected(daemon: &Daemon) -> bool {
    let wanted = Purpose::Folder {
        path: None,
        ambiguity: Ambiguity::All,
    };
    let reached = daemon.reach(&wanted, Duration::ZERO).await;
    reached.is_err_and(|failure| failure.reason == reason::FOLDER_AMBIGUOUS)
}

/// Prints a text answer, or returns a JSON one.
async fn run_one(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    folder: &v1::Folder,
    command: &impl AsyncFn(&Daemon, &mut Ui<'_>) -> Result<(), Stop>,
) -> (Value, Option<Failure>) {
    let (mut captured, mut selected) = (Vec::<u8>::new(), daemon.in_folder(&folder.name));
    (selected.path, selected.ambiguity) = (None, Ambiguity::All);
    let mut inner = Ui {
        input: Keyboard {
            reader: &mut std::io::empty(),
            is_terminal: false,
        },
        has_yes: ui.has_yes,
        writer: if ui.json { &mut captured } else { &mut *ui.writer },
        err: &mut *ui.err,

        json: ui.json,
        is_terminal: ui.is_terminal,
        pipe: ui.pipe,
    };
    let outer = program::select(Some(folder.name.clone()));
    let failure = match command(&selected, &mut inner).await {
        Ok(()) | Err(Stop::ReaderGone) => None,
        Err(Stop::Failed(failure)) => Some(failure),
    };
    program::select(outer);
    if let Some(failure) = failure.as_ref().filter(|_| !inner.json) {
        inner.failure(failure);
    }
    (serde_json::from_slice(&captured).unwrap_or_default(), failure)
}

/// Adds a folder's answer: numbers are summed, flags must hold for all, and list entries name their folder.
fn add(total: &mut Map<String, Value>, answer: &Value, folder: &str) {
    for (key, mut value) in answer.as_object().cloned().unwrap_or_default() {
        for entry in value
            .as_array_mut()
            .into_iter()
            .flatten()
            .filter_map(Value::as_object_mut)
        {
            entry.insert("folder".to_owned(), folder.into());
        }
        let sum = match (total.remove(&key), value) {
            (Some(Value::Bool(a)), Value::Bool(b)) => (a && b).into(),
            (Some(Value::Number(a)), Value::Number(b)) => a
                .as_u64()
                .zip(b.as_u64())
                .map(|(a, b)| a.saturating_add(b))
                .into(),
            (Some(Value::Array(a)), Value::Array(b)) => [a, b].concat().into(),
            (_, value) => value,
        };
        total.insert(key, sum);
    }
}

/// Names all folders that failed, with the exit code of the first. As text, their errors are already printed.
fn summary(failed: &[(&str, Failure)], with_errors: bool) -> Option<Failure> {
    let describe = |(name, failure): &(&str, Failure)| match with_errors {
        true => format!("{name} ({})", failure.message),
        false => (*name).to_owned(),
    };
    let each: Vec<String> = failed.iter().map(describe).collect();
    Some(Failure {
        message: format!("Failed for {}", each.join(", ")),
        hint: None,
        ..failed.first()?.1.clone()
    })
}
