//! Power cuts while plain old versions, as earlier releases left them, are packed.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow, ensure};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::{Installer, Kept, Maintenance, Modes};
use p2p_sync_folder::vfs::FileSystem as _;
use p2p_sync_sim::disk::{Disk, Habits, Kind, Mount};
use p2p_sync_sim::rng::Rng;
use p2p_sync_sim::services;

const DAY: &str = ".p2p-sync/versions/19700102";

fn start(disk: &Disk) -> Result<(Arc<Mount>, Arc<Kept>)> {
    let opened = services::open(disk, None).map_err(|error| anyhow!("{error:?}"))?;
    let installer = Installer::on(opened.mount.folder()?, opened.journal, Modes::Full)?;
    Ok((opened.mount, installer.kept()))
}

fn pack(kept: &Kept) -> std::io::Result<u64> {
    let now = SystemTime::UNIX_EPOCH + Duration::from_hours(72);
    Ok(kept
        .maintain(&Maintenance::default(), &|_| Ok(Vec::new()), now, &|| false)?
        .disk_bytes)
}

fn contents(kept: &Kept) -> Result<Vec<Vec<u8>>> {
    let mut all = Vec::new();
    for file in kept.list()? {
        let mut bytes = Vec::new();
        kept.copy_to(&file, &mut bytes)?;
        all.push(bytes);
    }
    all.sort();
    Ok(all)
}

#[test]
fn a_crash_at_any_call_loses_no_version() -> Result<()> {
    let saves = [300_000, 310_000].map(|len| vec![7_u8; len]);
    for run in 0.. {
        let (disk, mut rng) = (Disk::new(Habits::default(), run), Rng::new(run));
        let (mount, kept) = start(&disk)?;
        disk.create(&RelPath::parse(DAY)?, Kind::Dir, 0o700, 1);
        for (tx, bytes) in saves.iter().enumerate() {
            disk.create(
                &RelPath::parse(format!("{DAY}/{tx:016x}-log"))?,
                Kind::File(bytes.clone()),
                0o644,
                1,
            );
        }
        mount.sync_all()?;
        mount.die_after(run / 3);
        let has_finished = pack(&kept).is_ok() && !mount.is_dead();
        drop(kept);
        // In every third run only the process dies, so the next one finds chunks that are not durable.
        if run % 3 > 0 {
            let _ = disk.power_cut(&mut rng);
        }
        let (_, kept) = start(&disk)?;
        ensure!(contents(&kept)? == saves, "run {run}: lost by the crash");
        let used = pack(&kept)?;
        ensure!(used < 10_000, "run {run}: {used} bytes after packing");
        drop(kept);
        let _ = disk.power_cut(&mut rng);
        ensure!(
            contents(&start(&disk)?.1)? == saves,
            "run {run}: lost after resuming"
        );
        if has_finished {
            break;
        }
    }
    Ok(())
}
