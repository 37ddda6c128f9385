//! Creates a directory in the folder.

use p2p_sync_core::engine::InstallOutcome;
use p2p_sync_core::tree::Entry;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::Mode;

use super::{CHANGED, Stop};
use crate::installer::session::{Session, writable};
use crate::installer::{Effect, Installer, Step, meta, slots};
use crate::journal::Intent;
use crate::vfs::is_dir_fingerprint;

impl Installer {
    pub(super) fn put_dir(
        &self,
        intent: &Intent,
        entry: &Entry,
        session: &mut Session<'_>,
    ) -> Result<Effect, Stop> {
        let mode = meta::dir_mode(self.modes, entry.mode);
        let spot = self.spot(&intent.path, session)?;
        let now = spot.room(&self.root, session)?;
        let old = self.open_origin(intent.from.as_ref().map(|(origin, _)| origin));
        let first_mode = if old.is_some() { Mode::RWXU } else { mode };
        self.at(Step::Checked, &intent.path);
        match (intent.expect.as_ref(), now) {
            (None, None) => {
                match writable(&spot.dir, || slots::new_dir(&spot.dir, spot.name(), first_mode)) {
                    Ok(()) => session.touch(&intent.path),
                    Err(Errno::EXIST) => return Err(CHANGED),
                    Err(e) => return Err(Stop::Io("create the directory", e.into())),
                }
            }
            (None, Some(now)) if is_dir_fingerprint(&now) => {}
            (Some(expect), Some(now)) if meta::is_expected(Some(expect), Some(&now)) => {
                if !is_dir_fingerprint(&now) {
                    let effect = self.swap_in(intent, &spot, &now, session)?;
                    session.forget_dirs();
                    return Ok(effect);
                }
            }
            (None | Some(_), None | Some(_)) => return Err(CHANGED),
        }
        let dir = match spot.dir.open_dir(spot.name()) {
            Err(Errno::NOTDIR | Errno::NOENT | Errno::LOOP) => return Err(CHANGED),
            other => other.map_err(Stop::io("open the directory"))?,
        };
        let new_mode = (!session.context.unchanged_modes.contains(&intent.path)).then_some(mode);
        match old {
            Some(old) => self.carry_dir(&old, &dir, &intent.path, new_mode),
            // The move was completed before a crash.
            None if intent.from.is_some() && now.is_some() => Ok(()),
            None => meta::set_dir(&dir, mode),
        }
        .map_err(Stop::io("set the directory's mode"))?;
        let stat = dir.stat().map_err(Stop::io("inspect the directory"))?;
        session.touch_itself(&intent.path);
        Ok(Effect::of(InstallOutcome::Done(Some(stat.fingerprint()))))
    }
}
