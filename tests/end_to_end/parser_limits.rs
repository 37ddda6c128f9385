//! Inputs that expand to many times their size are refused within a memory cap.

use std::fs;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_core::file_set::git::reftable::TABLES_LIST;
use p2p_sync_core::file_set::git::repair::{RepairError, Repository};
use p2p_sync_folder::stignore;

/// Runs the current test again in a process that cannot allocate more than this.
fn with_memory_cap(mebibytes: u32, test: impl FnOnce() -> Result<()>) -> Result<()> {
    const MARK: &str = "HAS_MEMORY_CAP";
    if std::env::var_os(MARK).is_some() {
        return test();
    }
    let output = Command::new("sh")
        .args([
            "-c",
            &format!("ulimit -d {} && exec \"$@\"", mebibytes << 10),
            "sh",
        ])
        .arg(std::env::current_exe()?)
        .args(["--exact", std::thread::current().name().context("no test name")?])
        .envs([(MARK, "1"), ("RUST_BACKTRACE", "0")])
        .output()?;
    ensure!(
        String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"),
        "{output:?}"
    );
    Ok(())
}

#[test]
fn a_stignore_has_one_budget() -> Result<()> {
    with_memory_cap(64, || {
        let (alternatives, deep) = ("{a,b}".repeat(8), "/*".repeat(30));
        for text in [
            format!("{alternatives}\n").repeat(25_000),
            format!("{alternatives}{}\n", "x".repeat(900)).repeat(1_000),
            format!("{}\n", "?".repeat(1_000)).repeat(100),
            "!\n".repeat(500_000),
            format!("!{alternatives}{deep}\n{alternatives}{deep}/{{a}}\n"),
            format!("!{alternatives}{deep}\n*{deep}/{alternatives}\n"),
        ] {
            let folder = tempfile::tempdir()?;
            fs::create_dir(folder.path().join(".p2p-sync"))?;
            fs::write(folder.path().join(".stignore"), &text)?;
            stignore::import(folder.path())?;
            let notes = stignore::imported(folder.path()).unwrap_or_default();
            ensure!(!notes.is_empty(), "no note for {}", &text[..50]);
        }
        Ok(())
    })
}

/// Returns a table of 80 KiB whose refs share a long prefix, and take 30 MiB.
fn inflating_table(name: &str) -> Vec<u8> {
    const PREFIX: usize = 4_000;
    let varint = |value: usize| [0x80 | ((value >> 7) - 1) as u8, value as u8 & 0x7f];
    // Symbolic refs to `x`. The first four build up the prefix.
    let mut records = Vec::new();
    for shared in (0..PREFIX).step_by(1_000) {
        records.extend(if shared == 0 {
            vec![0]
        } else {
            varint(shared).to_vec()
        });
        records.extend(varint((1_000 << 3) | 3));
        records.extend(format!("{name:x<1000}\0\x01x").bytes());
    }
    for number in 0..8_000 {
        records.extend(varint(PREFIX).into_iter().chain([(4 << 3) | 3]));
        records.extend(format!("{number:04}\0\x01x").bytes());
    }
    let header = [&b"REFT\x01\0\0\0"[..], &1_u64.to_be_bytes(), &1_u64.to_be_bytes()].concat();
    let length = ((header.len() + 4 + records.len() + 2) as u32).to_be_bytes();
    let footer = [&header[..], &[0; 40]].concat();
    let step = |crc: u32, _| (crc >> 1) ^ (0xedb8_8320 * (crc & 1));
    let crc = !footer
        .iter()
        .fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step));
    [
        &header[..],
        b"r",
        &length[1..],
        &records,
        &[0, 0],
        &footer,
        &crc.to_be_bytes(),
    ]
    .concat()
}

#[test]
fn the_reftables_of_a_repository_have_one_budget() -> Result<()> {
    with_memory_cap(300, || {
        let open = |stacks: usize, tables: usize| {
            let list: Vec<_> = (0..tables)
                .map(|number| format!("0x1-0x1-{number}.ref\n"))
                .collect();
            let mut repository = Repository::default();
            for number in 0..stacks {
                repository.add_local_ref(&format!("worktrees/{number}/{TABLES_LIST}"), list.concat().into());
            }
            repository.open_stacks(|name| Ok::<_, RepairError>(inflating_table(name)), |_| None)
        };
        open(1, 1)?;
        ensure!(open(1, 50) == Err(RepairError::TooLarge));
        ensure!(open(50, 1) == Err(RepairError::TooLarge));
        Ok(())
    })
}
