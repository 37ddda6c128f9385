//! Searches the local entries of a folder within a time limit.

use std::collections::VecDeque;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

#[derive(Debug)]
pub struct Walk {
    folder: PathBuf,
    deadline: Instant,
}

/// Runs a search on a blocking thread; `None` if the disk hangs.
pub async fn within<T: Send + 'static>(
    folder: PathBuf,
    limit: Duration,
    search: impl FnOnce(&Walk) -> T + Send + 'static,
) -> Option<T> {
    let walk = Walk {
        folder,
        deadline: Instant::now() + limit,
    };
    let searching = tokio::task::spawn_blocking(move || search(&walk));
    tokio::time::timeout(2 * limit, searching).await.ok()?.ok()
}

impl Walk {
    /// Visits the entries breadth first, and returns whether it reached the end. `visit` gets an entry, whether it is a
    /// directory, and its own result for the parent; `None` skips a directory.
    pub fn run<S: Default>(&self, mut visit: impl FnMut(&RelPath, bool, &S) -> Option<S>) -> bool {
        let mut dirs = VecDeque::from([(self.folder.clone(), S::default())]);
        while let Some((dir, above)) = dirs.pop_front() {
            for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
                if Instant::now() >= self.deadline {
                    return false;
                }
                let (full, is_dir) = (entry.path(), entry.file_type().is_ok_and(|kind| kind.is_dir()));
                if let Ok(inside) = full.strip_prefix(&self.folder)
                    && let Ok(path) = RelPath::parse(inside.as_os_str().as_bytes())
                    && !path.is_own()
                    && let Some(state) = visit(&path, is_dir, &above)
                    && is_dir
                {
                    dirs.push_back((full, state));
                }
            }
        }
        true
    }
}
