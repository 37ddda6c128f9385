//! Takes a part of a folder that does not fit on the disk, after a join or a refused `include`.

use std::time::{Duration, Instant};

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::PartHeld;
use p2p_sync_proto::v1::choose_service_client::ChooseServiceClient;

use crate::client::{CALL_TIMEOUT, Channel, Daemon, MAX_RESPONSE, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::{self, SYNCCTL};
use crate::text::{escape, prose, size};
use crate::ui::Ui;
use crate::ui::confirm::{ask, may_ask};

/// How long a join waits for the group's file list and its comparison with the local files. The daemon checks the size in any case.
const COMPARE_PATIENCE: Duration = Duration::from_secs(15);
/// A member may first have to verify the cached files that make room.
const INCLUDE_TIMEOUT: Duration = Duration::from_secs(130);

/// Returns the error if a folder that was joined does not fit.
pub(crate) fn too_large(status: &v1::Status) -> Option<Failure> {
    let warning = status.warning(Code::FOLDER_TOO_LARGE)?.parts();
    let hints = (warning.actions.iter()).map(|action| action.line(program::selected().as_deref()));
    let failure = Failure::new(Exit::No, "FOLDER_TOO_LARGE", warning.sentence.clone());
    Some(hints.fold(failure, Failure::hint))
}

/// Waits until the daemon has compared the sizes after a join. If the folder does not fit, offers to take a part, or fails.
pub(crate) async fn check_join(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let start = Instant::now();
    let failure = loop {
        let status = queries::status(daemon).await?;
        let state = status.folder.as_ref().map(v1::FolderStatus::state);
        let is_comparing = matches!(state, Some(v1::FolderState::Starting | v1::FolderState::Scanning));
        // A status without members is older than the group's ledger.
        let has_members = status.peers.is_some_and(|peers| peers.total > 0);
        match too_large(&status) {
            Some(failure) => break failure,
            None if (has_members && !is_comparing) || start.elapsed() > COMPARE_PATIENCE => return Ok(()),
            None => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    };
    if !may_ask(ui) || ui.json {
        return Err(failure.into());
    }
    let question = format!(
        "{}.\nKeep only a part here, and download other files on demand? [Y/n] ",
        failure.message
    );
    if !matches!(&*ask(ui, &question)?.to_ascii_lowercase(), "" | "y" | "yes") {
        return Err(failure.into());
    }
    queries::set_opt_in(daemon, true).await?;
    offer(daemon, ui, &[], "The folder has these directories").await?;
    ui.note(&format!(
        "To list the files: {SYNCCTL} ls\nTo download one: {SYNCCTL} fetch PATH"
    ));
    Ok(())
}

/// Shows the subdirectories of a directory, and includes those that the user names. Returns their number.
pub(crate) async fn offer(daemon: &Daemon, ui: &mut Ui<'_>, dir: &[u8], reason: &str) -> Result<usize, Stop> {
    let listed = parts(daemon, dir.to_vec()).await.unwrap_or_default();
    let mut count = 0;
    if !listed.parts.is_empty() {
        ui.note(&format!(
            "{}:\n{}",
            prose(reason),
            render_list(&listed).trim_end()
        ));
    }
    while !listed.parts.is_empty() {
        let answer = ask(ui, "Directory to keep on this device (Enter to finish): ")?;
        match answer.trim_end_matches('/') {
            "" => break,
            path => match include(daemon, vec![path.into()]).await {
                Ok(taken) => {
                    count += 1;
                    ui.note(&format!("Downloading {}", size(taken.bytes)));
                }
                Err(failure) => ui.note(&prose(&failure.message)),
            },
        }
    }
    Ok(count)
}

pub(crate) async fn include(daemon: &Daemon, paths: Vec<Vec<u8>>) -> Result<v1::TakeInResponse, Failure> {
    let call = async |channel: Channel| {
        ChooseServiceClient::new(channel)
            .max_decoding_message_size(MAX_RESPONSE)
            .take_in(v1::TakeInRequest { paths })
            .await
    };
    daemon.call_on(INCLUDE_TIMEOUT, call).await
}

pub(crate) async fn parts(daemon: &Daemon, path: Vec<u8>) -> Result<v1::ListPartsResponse, Failure> {
    let call = async |channel: Channel| {
        ChooseServiceClient::new(channel)
            .max_decoding_message_size(MAX_RESPONSE)
            .list_parts(v1::ListPartsRequest { path })
            .await
    };
    daemon.call_on(CALL_TIMEOUT, call).await
}

pub(crate) fn render_list(listed: &v1::ListPartsResponse) -> String {
    let mut rows = vec![
        ["DIRECTORY", "SIZE", "FILES", "SYNCED"]
            .map(str::to_owned)
            .to_vec(),
    ];
    rows.extend(listed.parts.iter().map(|part| {
        vec![
            format!("{}/", escape(&part.path)),
            size(part.bytes),
            part.files.to_string(),
            held(part.held()).to_owned(),
        ]
    }));
    if listed.loose_files > 0 {
        rows.push(vec![
            "(other files)".to_owned(),
            size(listed.loose_bytes),
            listed.loose_files.to_string(),
            String::new(),
        ]);
    }
    let mut text = table(&rows);
    if let Some(free) = listed.free_bytes {
        text.push_str(&format!("Free disk space: {}\n", size(free)));
    }
    if let Some(cache) = listed.cache_bytes {
        text.push_str(&format!("Cache for excluded files: up to {}\n", size(cache)));
    }
    text
}

pub(crate) const fn held(held: PartHeld) -> &'static str {
    match held {
        PartHeld::Unspecified => "unknown",
        PartHeld::Yes => "yes",
        PartHeld::Partly => "partly",
        PartHeld::No => "no",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tree_is_one_line_for_each_directory() {
        let part = |path: &str, bytes, held: PartHeld| v1::FolderPart {
            path: path.into(),
            files: 3,
            bytes,
            held: held.into(),
        };
        let listed = v1::ListPartsResponse {
            parts: vec![
                part("photos", 2048, PartHeld::Partly),
                part("a\nb", 0, PartHeld::No),
            ],
            loose_files: 1,
            loose_bytes: 1024,
            free_bytes: Some(4096),
            cache_bytes: None,
        };
        assert_eq!(
            render_list(&listed),
            "DIRECTORY      SIZE     FILES  SYNCED\n\
             photos/        2.0 KiB  3      partly\n\
             a\\x0ab/        0 B      3      no\n\
             (other files)  1.0 KiB  1\n\
             Free disk space: 4.0 KiB\n"
        );
    }
}
