//! `p2p_sync_daemon demo`: two devices sync a temporary folder over loopback.
//!
//! It runs the same code as the service, twice in one process. It succeeds only if both folders hold the same tree at
//! each step: paths, kinds, bytes, permissions, modification times.

mod tree;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use p2p_sync_folder::free_space::Reserve;

use crate::daemon::DaemonError;
use crate::node::{FolderError, FolderMode, Node, Role, StartError};
use tree::Tree;

/// How long one step may take before the demo gives up.
const STEP_LIMIT: Duration = Duration::from_secs(300);
/// Least time between two looks at the folders.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// Bytes of the large file.
const LARGE: usize = 256 << 20;
/// Files made when no source tree is given.
const SMALL_FILES: usize = 2_000;

/// Why the demo failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DemoError {
    /// A device could not be started.
    #[error("Cannot start a device")]
    Start(#[from] StartError),
    /// A device stopped by itself.
    #[error("A demo device stopped unexpectedly")]
    Stopped(#[source] DaemonError),
    /// A command was refused.
    #[error("A demo device refused a command")]
    Refused(#[from] FolderError),
    /// A file could not be read or written.
    #[error("Cannot use {}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        #[source]
        source: std::io::Error,
    },
    /// The folders did not become equal.
    #[error("{step}: the folders still differ after {} s; first difference: {difference}", STEP_LIMIT.as_secs())]
    Different {
        /// In which step.
        step: String,
        /// The first difference between the folders.
        difference: String,
    },
}

/// Runs the demo, printing what happens through `write_line`.
///
/// # Errors
/// Any [`DemoError`].
///
/// # Cancel safety
/// Dropping the future leaves threads behind until the process ends.
pub(crate) async fn run(source: Option<&Path>, write_line: &mut dyn FnMut(&str)) -> Result<(), DemoError> {
    let place = tempfile::tempdir().map_err(|source| DemoError::Io {
        path: std::env::temp_dir(),
        source,
    })?;
    let demo = Demo::start(place.path(), write_line).await?;
    let result = async {
        demo.pair(write_line).await?;
        demo.steps(source, write_line).await
    };
    let result = result.await;
    let stopped = demo.stop().await;
    result?;
    stopped?;
    write_line("Demo complete. The folders were identical after every step.");
    Ok(())
}

struct Demo {
    a: PathBuf,
    b: PathBuf,
    atlas: Node,
    laptop: Node,
}

impl Demo {
    async fn start(place: &Path, write_line: &mut dyn FnMut(&str)) -> Result<Self, DemoError> {
        write_line(&format!(
            "Starting two devices, atlas and laptop, with folders in {}",
            place.display()
        ));
        Ok(Self {
            a: place.join("atlas"),
            b: place.join("laptop"),
            atlas: start_node("atlas", place).await?,
            laptop: start_node("laptop", place).await?,
        })
    }

    async fn pair(&self, write_line: &mut dyn FnMut(&str)) -> Result<(), DemoError> {
        make_dir(&self.a)?;
        make_dir(&self.b)?;
        let inviter = self.atlas.add_folder(&self.a, FolderMode::SendReceive).await?;
        let joiner = self.laptop.add_folder(&self.b, FolderMode::SendReceive).await?;
        let started = Instant::now();
        let ticket = inviter.invite(Role::Editor).await?;
        write_line(&format!("atlas creates an invite:  {:.28}…", ticket.to_string()));
        let role = joiner.join(ticket).await?;
        let took = started.elapsed().as_millis();
        write_line(&format!("laptop joins as {role} after {took} ms"));
        Ok(())
    }

    async fn steps(&self, source: Option<&Path>, write_line: &mut dyn FnMut(&str)) -> Result<(), DemoError> {
        let hello = self.a.join("hello.txt");
        let started = Instant::now();
        write(&hello, b"hello from atlas\n")?;
        self.equal("atlas writes hello.txt", started, write_line).await?;
        let started = Instant::now();
        write(&self.b.join("hello.txt"), b"hello from laptop\n")?;
        self.equal("laptop changes hello.txt", started, write_line)
            .await?;
        self.tree_step(source, write_line).await?;
        let large = self.b.join("large.bin");
        let started = Instant::now();
        make_large(&large)?;
        let took = self
            .equal(
                &format!("laptop creates a file of {} MiB", LARGE >> 20),
                started,
                write_line,
            )
            .await?;
        write_line(&format!(
            "  {:.0} MiB/s",
            (LARGE >> 20) as f64 / took.as_secs_f64()
        ));
        let started = Instant::now();
        rename(&self.a.join("tree"), &self.a.join("renamed"))?;
        self.equal("atlas renames the whole tree", started, write_line)
            .await?;
        let gone = self.b.join("renamed");
        let started = Instant::now();
        std::fs::remove_dir_all(&gone).map_err(|source| DemoError::Io { path: gone, source })?;
        self.equal("laptop deletes it", started, write_line).await?;
        Ok(())
    }

    async fn tree_step(
        &self,
        source: Option<&Path>,
        write_line: &mut dyn FnMut(&str),
    ) -> Result<(), DemoError> {
        let started = Instant::now();
        match source {
            Some(source) => copy_tree(source, &self.a.join("tree"))?,
            None => make_tree(&self.a.join("tree"))?,
        }
        let written = started.elapsed();
        let took = self
            .equal("atlas adds a directory tree", started, write_line)
            .await?;
        let tree = Tree::read(&self.a)?;
        write_line(&format!(
            "  {} entries, {} MiB, {:.0} entries/s; writing it took {} ms of that",
            tree.len(),
            tree.bytes() >> 20,
            tree.len() as f64 / took.as_secs_f64(),
            written.as_millis(),
        ));
        Ok(())
    }

    /// Waits until both folders hold the same tree.
    async fn equal(
        &self,
        step: &str,
        started: Instant,
        write_line: &mut dyn FnMut(&str),
    ) -> Result<Duration, DemoError> {
        loop {
            let looked = Instant::now();
            if Tree::shapes(&self.a)? == Tree::shapes(&self.b)? {
                let (a, b) = (Tree::read(&self.a)?, Tree::read(&self.b)?);
                if a == b {
                    let took = started.elapsed();
                    write_line(&format!("{step}: synced in {} ms", took.as_millis()));
                    return Ok(took);
                }
            }
            if started.elapsed() > STEP_LIMIT {
                let difference = Tree::read(&self.a)?.difference(&Tree::read(&self.b)?);
                return Err(DemoError::Different {
                    step: step.to_owned(),
                    difference,
                });
            }
            // Looking at large trees must not take the machine from what is looked at.
            tokio::time::sleep(LOOK_INTERVAL.max(looked.elapsed() * 4)).await;
        }
    }

    async fn stop(self) -> Result<(), DemoError> {
        let (a, b) = tokio::join!(self.atlas.stop(), self.laptop.stop());
        a.and(b).map_err(DemoError::Stopped)
    }
}

/// Starts a device that uses only loopback, and asks no questions.
async fn start_node(name: &str, place: &Path) -> Result<Node, StartError> {
    let builder = Node::builder(place.join(format!("{name}-state"))).name(name);
    let builder = builder.listen("/ip4/127.0.0.1/tcp/0").mdns(false);
    let node = builder.start_with(|settings| {
        (settings.lan_pairing, settings.relay) = (false, false);
        settings.notifies_desktop = false;
        settings.min_free = Reserve::Bytes(0);
        // Nobody is there to confirm the deletion of the tree.
        settings.delete_guard = false;
    });
    node.await
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), DemoError> {
    std::fs::write(path, bytes).map_err(|source| DemoError::Io {
        path: path.to_owned(),
        source,
    })
}

fn rename(from: &Path, to: &Path) -> Result<(), DemoError> {
    std::fs::rename(from, to).map_err(|source| DemoError::Io {
        path: from.to_owned(),
        source,
    })
}

fn make_dir(path: &Path) -> Result<(), DemoError> {
    std::fs::create_dir_all(path).map_err(|source| DemoError::Io {
        path: path.to_owned(),
        source,
    })
}

/// Makes small files of different sizes in a few directories.
fn make_tree(root: &Path) -> Result<(), DemoError> {
    for i in 0..SMALL_FILES {
        let dir = root.join(format!("d{}", i % 40));
        if i < 40 {
            make_dir(&dir)?;
        }
        let line = format!("file {i} of the demo\n");
        write(
            &dir.join(format!("f{i}.txt")),
            line.repeat(1 + (i * 37) % 700).as_bytes(),
        )?;
    }
    Ok(())
}

/// Writes bytes that do not compress and do not repeat.
fn make_large(path: &Path) -> Result<(), DemoError> {
    let mut bytes = vec![0; LARGE];
    let mut hasher = blake3::Hasher::new();
    hasher.update(b"p2p-sync demo");
    hasher.finalize_xof().fill(&mut bytes);
    write(path, &bytes)
}

/// Copies a source tree: directories, files and links; whatever else it holds is left out.
fn copy_tree(from: &Path, to: &Path) -> Result<(), DemoError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| DemoError::Io { path, source }
    };
    make_dir(to)?;
    for entry in std::fs::read_dir(from).map_err(failed(from))? {
        let entry = entry.map_err(failed(from))?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type().map_err(failed(&source))?;
        if kind.is_dir() {
            copy_tree(&source, &target)?;
        } else if kind.is_symlink() {
            let text = std::fs::read_link(&source).map_err(failed(&source))?;
            p2p_sync_platform::ext::symlink(text, &target).map_err(failed(&target))?;
        } else if kind.is_file() {
            std::fs::copy(&source, &target).map_err(failed(&source))?;
        }
    }
    Ok(())
}
