//! A database in use is served as its last committed state.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Group, PATIENCE, wait_until};
use rusqlite::Connection;

use super::{Browser, get};

const FILL: &str = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300) \
     SELECT 'committed' state, zeroblob(300) FROM n";

#[test]
fn a_download_has_the_commits_and_no_unfinished_transaction() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    let browser = Browser::open(anna)?;
    for mode in ["wal", "delete"] {
        let writer = Connection::open(anna.path(mode))?;
        writer.execute_batch(&format!("PRAGMA journal_mode={mode}; {FILL}"))?;
        let synced = wait_until("the commit to arrive", PATIENCE, || {
            let bytes = std::fs::read(ben.path(mode)).unwrap_or_default();
            Ok(if bytes.len() > 90_000 {
                Ok(bytes)
            } else {
                Err(format!("{} bytes", bytes.len()))
            })
        })?;
        writer.execute_batch("PRAGMA cache_size=2; BEGIN; UPDATE t SET state = 'unfinished'")?;
        let download = get(&browser, &format!("/download?path={mode}"))?;
        ensure!(download.body == synced, "{mode}: {}", download.head);
    }
    Ok(())
}

#[test]
fn an_ignored_database_is_not_served_without_its_log() -> Result<()> {
    let group = Group::of(1)?;
    let anna = &group[0];
    anna.ctl_ok(["ignore", "add", "local.db"])?;
    let browser = Browser::open(anna)?;
    let writer = Connection::open(anna.path("local.db"))?;
    writer.execute_batch(&format!("PRAGMA journal_mode=wal; {FILL}"))?;
    let refused = get(&browser, "/download?path=local.db")?;
    ensure!(
        refused.status >= 400 && refused.text().contains("until its program closes it"),
        "{}",
        refused.head
    );
    drop(writer);
    ensure!(get(&browser, "/download?path=local.db")?.body == std::fs::read(anna.path("local.db"))?);
    Ok(())
}
