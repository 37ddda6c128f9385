//! `syncctl journal`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Client, Daemon};
use crate::exit::Stop;
use crate::text::layout::table;
use crate::text::{JsonPath, escape, number, size};
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct JournalJson {
    schema: &'static str,
    last_stop_clean: bool,
    recovered_paths: Vec<JsonPath>,
    in_use_paths: Vec<JsonPath>,
    in_use_for: Vec<Vec<&'static str>>,
    open_installs: u64,
    size_bytes: u64,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.get_journal(v1::GetJournalRequest {}).await;
    let journal = daemon.call(CALL_TIMEOUT, call).await?;
    ui.answer(&json(&journal), || render(&journal))
}

fn json(journal: &v1::GetJournalResponse) -> JournalJson {
    let paths = |list: &[Vec<u8>]| list.iter().map(|p| JsonPath::new(p)).collect();
    let uses = |uses: &v1::PathUses| {
        uses.uses()
            .filter_map(|path_use| Some(name(path_use)?.0))
            .collect()
    };
    JournalJson {
        schema: "p2psync.journal/1",
        last_stop_clean: journal.last_stop_clean,
        recovered_paths: paths(&journal.recovered_paths),
        in_use_paths: paths(&journal.in_use_paths),
        in_use_for: journal.in_use_for.iter().map(uses).collect(),
        open_installs: journal.open_installs,
        size_bytes: journal.size_bytes,
    }
}

/// Returns the names of a use in JSON and in text; `None` for an unknown one.
const fn name(path_use: v1::PathUse) -> Option<(&'static str, &'static str)> {
    match path_use {
        v1::PathUse::Unspecified => None,
        v1::PathUse::Hashed => Some(("hashed", "scanning")),
        v1::PathUse::Served => Some(("served", "uploading")),
        v1::PathUse::Changed => Some(("changed", "writing")),
        v1::PathUse::Locked => Some(("locked", "locked by this device")),
    }
}

fn render(journal: &v1::GetJournalResponse) -> String {
    let mut text = match (journal.last_stop_clean, &journal.recovered_paths[..]) {
        (true, _) => "Last shutdown: clean\n".to_owned(),
        (false, []) => "Last shutdown: unclean; no files were recorded as in use\n".to_owned(),
        (false, [path]) if path == b"." => {
            "Last shutdown: unclean; files in use unknown, so all files were checked\n".to_owned()
        }
        (false, paths) => {
            let paths = paths.iter().map(|path| format!("  {}\n", escape(path)));
            "Last shutdown: unclean; these files were in use and were checked first:\n".to_owned()
                + &paths.collect::<String>()
        }
    };
    if journal.in_use_paths.is_empty() {
        text.push_str("\nNo files are in use\n");
    } else {
        text.push_str("\nIn use now:\n");
        let paths = journal.in_use_paths.iter();
        let rows = paths.zip(&journal.in_use_for).map(|(path, uses)| {
            let uses: Vec<&str> = uses
                .uses()
                .filter_map(|path_use| Some(name(path_use)?.1))
                .collect();
            vec![format!("  {}", escape(path)), uses.join(", ")]
        });
        text.push_str(&table(&rows.collect::<Vec<_>>()));
    }
    text.push_str(&format!(
        "\nUnfinished writes: {}\nJournal size: {}\n",
        number(journal.open_installs),
        size(journal.size_bytes),
    ));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn journal() -> v1::GetJournalResponse {
        let uses = |uses: &[v1::PathUse]| v1::PathUses {
            uses: uses.iter().map(|path_use| i32::from(*path_use)).collect(),
        };
        v1::GetJournalResponse {
            last_stop_clean: false,
            recovered_paths: vec![b"docs/a".to_vec()],
            in_use_paths: vec![b"docs/a".to_vec(), b"video".to_vec()],
            open_installs: 1,
            size_bytes: 2048,
            in_use_for: vec![
                uses(&[v1::PathUse::Hashed, v1::PathUse::Locked]),
                uses(&[v1::PathUse::Served]),
            ],
        }
    }

    #[test]
    fn the_journal_as_text_and_as_json() {
        let journal = journal();
        assert_eq!(
            render(&journal),
            "\
Last shutdown: unclean; these files were in use and were checked first:
  docs/a

In use now:
  docs/a  scanning, locked by this device
  video   uploading

Unfinished writes: 1
Journal size: 2.0 KiB
"
        );
        assert_eq!(
            serde_json::to_string(&json(&journal)).unwrap(),
            r#"{"schema":"p2psync.journal/1","last_stop_clean":false,"recovered_paths":[{"path":"docs/a","path_hex":null}],"in_use_paths":[{"path":"docs/a","path_hex":null},{"path":"video","path_hex":null}],"in_use_for":[["hashed","locked"],["served"]],"open_installs":1,"size_bytes":2048}"#
        );
    }

    #[test]
    fn each_end_of_the_last_run_has_its_own_text() {
        let first = |last_stop_clean, recovered: &[&str]| {
            let text = render(&v1::GetJournalResponse {
                last_stop_clean,
                recovered_paths: recovered.iter().map(|path| path.as_bytes().to_vec()).collect(),
                ..journal()
            });
            text.lines().next().unwrap_or_default().to_owned()
        };
        assert!(first(true, &[]).ends_with(": clean"));
        assert!(first(false, &[]).ends_with("no files were recorded as in use"));
        assert!(first(false, &["."]).ends_with("all files were checked"));
        assert!(first(false, &["a"]).ends_with("checked first:"));
    }
}
