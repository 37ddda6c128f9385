//! Limits with two likely readings, such as `keep = "6m"` or `max_size = "25"`.
//!
//! **Such a limit removes no version that the other reading would keep.** The daemon starts with the more generous reading and warns;
//! `--check-config` fails.

use std::collections::BTreeMap;

use p2p_sync_folder::installer::{Retention, SizeLimit};
use p2p_sync_units::{may_be_months, may_lack_unit};

use super::table::{KEEP, MAX_SIZE, MIN_FREE, OWN_SAVES};
use super::{Layer, Settings};

/// Minutes in a month of 31 days.
const MONTH: u32 = 31 * 24 * 60;

/// Returns the message for each ambiguous key.
pub(super) fn find(layer: &Layer) -> BTreeMap<&'static str, String> {
    let keep = layer.text(KEEP).and_then(may_be_months);
    let keep = keep.map(|n| {
        (
            KEEP,
            format!("\"{n}m\" can mean minutes or months; write \"{n}min\" or \"{n}mo\""),
        )
    });
    let sizes = [MAX_SIZE, OWN_SAVES, MIN_FREE].into_iter().filter_map(|key| {
        // For `max_size`, 0 could also mean no limit.
        let n = may_lack_unit(layer.text(key)?).filter(|n| *n > 0 || key == MAX_SIZE)?;
        Some((
            key,
            format!("\"{n}\" has no unit; write \"{n}GiB\" or \"{n}B\", for example"),
        ))
    });
    let all = keep.into_iter().chain(sizes);
    all.map(|(key, why)| (key, format!("{key}: {why}"))).collect()
}

impl Settings {
    /// Returns the limits of old versions that are in force.
    pub(crate) fn retention(&self) -> Retention {
        let factor = if self.ambiguous.contains_key(KEEP) {
            MONTH
        } else {
            1
        };
        Retention {
            keep: self.keep_versions.saturating_mul(factor),
            max_size: match self.max_versions {
                _ if self.ambiguous.contains_key(MAX_SIZE) => SizeLimit::Percent(100),
                limit => limit,
            },
        }
    }

    /// Returns the budget for the copies of own saves that is in force.
    pub(crate) fn own_saves(&self) -> u64 {
        self.max_own_saves
            << if self.ambiguous.contains_key(OWN_SAVES) {
                30
            } else {
                0
            }
    }

    /// Returns the messages about the ambiguous keys of all configured folders.
    pub(crate) fn ambiguities(&self) -> Vec<String> {
        let declared = self.folders.declared.values();
        let all = std::iter::once(self)
            .chain(declared)
            .flat_map(|it| it.ambiguous.values());
        Vec::from_iter(all.cloned().collect::<std::collections::BTreeSet<_>>())
    }
}
