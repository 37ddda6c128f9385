//! The runtime of a folder, and the facts that its parts report.

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tonic::Status;

/// The kind of a folder's failure, which decides the remedies that the web UI offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// Nothing is at the folder's path.
    Gone,
    /// The directory at its path is not known to be the folder.
    Replaced,
    /// A backup was copied over it, and the user must confirm that it is complete.
    Restored,
    /// Sync resumes by itself once the cause is fixed.
    Temporary,
}

/// What is synced on this device, without conflict copies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LocalSize {
    pub files: u64,
    pub directories: u64,
    pub bytes: u64,
    /// The files and bytes that were shared before a rule of the group ignored them. They are not among the above.
    pub group_ignored: (u64, u64),
}

/// Runs `work` on a folder's runtime, so that it ends with the folder's run. Dropping the future cancels it.
pub async fn run_on<T: Send + 'static>(
    runtime: &Handle,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Status> {
    let mut task = JoinSet::new();
    task.spawn_on(work, runtime);
    let done = task.join_next().await.and_then(Result::ok);
    done.ok_or_else(crate::status::stopping)
}
