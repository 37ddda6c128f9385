//! What a member has confirmed although it lacks some paths.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use p2p_sync_core::ids::ShortId;
use p2p_sync_core::rel_path::RelPath;
use serde::{Deserialize, Serialize};

use super::LogSizes;

pub(super) type StoredSizes = BTreeMap<String, u64>;

pub(super) fn encode_sizes(logs: &LogSizes) -> StoredSizes {
    logs.iter().map(|(log, size)| (log.to_hex(), *size)).collect()
}

pub(super) fn decode_sizes(logs: StoredSizes) -> Option<Arc<LogSizes>> {
    let size = |(log, size): (String, u64)| Some((ShortId::from_hex(&log).ok()?, size));
    logs.into_iter().map(size).collect::<Option<_>>().map(Arc::new)
}

/// The events that a member has confirmed, by path.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Receipt {
    logs: Arc<LogSizes>,
    /// The paths that it lacked, each with the events that it had confirmed there before.
    except: BTreeMap<RelPath, Arc<LogSizes>>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct StoredReceipt {
    logs: StoredSizes,
    except: Vec<(Vec<u8>, StoredSizes)>,
}

impl Receipt {
    pub(super) const fn complete(logs: Arc<LogSizes>) -> Self {
        Self {
            logs,
            except: BTreeMap::new(),
        }
    }

    /// Adds a report that the member has all of `logs` but the `lacking` paths; `None` if that is already known.
    pub(super) fn extended(&self, logs: &LogSizes, lacking: &BTreeSet<RelPath>) -> Option<Self> {
        (*self.logs != *logs || self.except.keys().ne(lacking)).then(|| Self {
            logs: Arc::new(logs.clone()),
            except: lacking
                .iter()
                .map(|path| (path.clone(), Arc::clone(self.at(path))))
                .collect(),
        })
    }

    pub(super) fn at(&self, path: &RelPath) -> &Arc<LogSizes> {
        self.except.get(path).unwrap_or(&self.logs)
    }

    /// Returns whether the member had an item's event when it reported.
    pub(crate) fn has(&self, dot: p2p_sync_core::ids::Dot) -> bool {
        self.logs.get(&dot.device).is_some_and(|size| dot.seq < *size)
    }

    /// Returns whether the member had all of these events when it reported.
    pub(crate) fn covers(&self, logs: &LogSizes) -> bool {
        logs.iter().all(|(log, size)| self.logs.get(log) >= Some(size))
    }

    /// Returns `None` for a complete receipt, which `confirmed` stores.
    pub(super) fn encode(&self) -> Option<StoredReceipt> {
        let except = self
            .except
            .iter()
            .map(|(path, logs)| (path.as_bytes().to_vec(), encode_sizes(logs)));
        (!self.except.is_empty()).then(|| StoredReceipt {
            logs: encode_sizes(&self.logs),
            except: except.collect(),
        })
    }

    pub(super) fn decode(stored: StoredReceipt) -> Option<Self> {
        let except = stored
            .except
            .into_iter()
            .map(|(path, logs)| Some((RelPath::parse(path).ok()?, decode_sizes(logs)?)));
        Some(Self {
            logs: decode_sizes(stored.logs)?,
            except: except.collect::<Option<_>>()?,
        })
    }
}
