//! Service manager integration: log priorities and configuration reloads.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::sync::mpsc::{Receiver, channel};

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, PATIENCE, wait_until};
use tempfile::TempDir;

/// What a daemon tells its service manager.
struct Manager {
    messages: Receiver<String>,
    dir: TempDir,
}

impl Manager {
    fn new() -> Result<Self> {
        let dir = tempfile::tempdir().context("Making a directory")?;
        let socket = UnixDatagram::bind(dir.path().join("notify")).context("Binding the socket")?;
        socket
            .set_read_timeout(Some(PATIENCE))
            .context("Setting a limit")?;
        let (sender, messages) = channel();
        // They are taken at once: a daemon waits while ten of them lie there.
        std::thread::spawn(move || {
            let mut message = [0; 4096];
            while let Ok(length) = socket.recv(&mut message) {
                let text = String::from_utf8_lossy(&message[..length]).into_owned();
                if sender.send(text).is_err() {
                    return;
                }
            }
        });
        Ok(Self { messages, dir })
    }

    /// Returns a device whose daemon talks to this manager, and believes its log to be the journal.
    fn device(&self) -> Result<Device> {
        let socket = self.dir.path().join("notify");
        let start = "export JOURNAL_STREAM=$(stat -L -c %d:%i /proc/self/fd/2) NOTIFY_SOCKET=$0; exec \"$@\"";
        let wrapper = ["sh", "-c", start, &socket.to_string_lossy()];
        Device::with_options(
            "anna",
            DeviceOptions {
                wrapper: wrapper.map(str::to_owned).into(),
                ..DeviceOptions::default()
            },
        )
    }

    /// Takes what comes until there is a message with this line; returns all lines until then.
    fn until(&self, line: &str) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        while !lines.iter().any(|found| found == line) {
            let message = self.messages.recv_timeout(PATIENCE);
            let message = message.with_context(|| format!("No {line} after {lines:?}"))?;
            lines.extend(message.lines().map(str::to_owned));
        }
        Ok(lines)
    }
}

#[test]
fn a_reload_is_all_or_nothing_and_says_what_came_of_it() -> Result<()> {
    let manager = Manager::new()?;
    let mut device = manager.device()?;
    device.configure("[folder]\nignore = [\"*.draft\"]\n")?;
    device.start()?;
    manager.until("READY=1")?;
    device.write("plan.draft", "a")?;
    device.write("plan", "a")?;
    wait_for_files(&device, 1)?;

    let two_wrong = "[folder]\nignore = []\nmin_free = \"0\"\ndelete_gard = false\n[network]\nmdns = 1\n";
    device.configure(two_wrong)?;
    device.reload()?;
    let told = manager.until("READY=1")?;
    ensure!(told.iter().any(|line| line == "RELOADING=1"), "{told:?}");
    ensure!(
        told.iter().any(|line| line.starts_with("MONOTONIC_USEC=")),
        "{told:?}"
    );
    let refused = |line: &String| {
        line.starts_with("STATUS=") && line.contains("not reloaded") && line.contains("'delete_guard'")
    };
    ensure!(told.iter().any(refused), "{told:?}");
    device.ctl_ok(["rescan"])?;
    device.wait_in_sync()?;
    ensure!(files(&device)? == 1, "The draft is ignored still");

    device.configure("[folder]\nignore = []\ndelete_guard = false\n[daemon]\nlog = \"debug\"\n")?;
    device.reload()?;
    let told = manager.until("READY=1")?;
    let waiting = |line: &String| line.ends_with("needs a restart for folder.delete_guard");
    ensure!(told.iter().any(waiting), "{told:?}");
    wait_for_files(&device, 2)?;
    device.write("another", "a")?;
    wait_for_files(&device, 3)?;
    device.stop()?;

    let log = fs::read_to_string(device.log_path()).context("Reading the log")?;
    let has = |priority: &str, words: &str| {
        log.lines()
            .any(|line| line.starts_with(priority) && line.contains(words))
    };
    ensure!(has("<3>", "Cannot reload the configuration"), "{log}");
    ensure!(has("<4>", "apply these settings: folder.delete_guard"), "{log}");
    ensure!(has("<6>", "Started"), "{log}");
    ensure!(has("<7>", ""), "The filter was not changed: {log}");
    ensure!(!log.contains('\u{1b}'), "{log}");
    Ok(())
}

#[test]
fn a_new_run_of_a_folder_has_the_last_reload_that_was_accepted() -> Result<()> {
    let manager = Manager::new()?;
    let mut device = manager.device()?;
    device.start()?;
    manager.until("READY=1")?;
    device.configure("[folder]\nignore = [\"*.draft\"]\n")?;
    device.reload()?;
    manager.until("READY=1")?;

    let folder = device.folder();
    let name = folder.file_name().context("The folder has a name")?;
    device.ctl_ok(["folder", "eject", &name.to_string_lossy()])?;
    device.configure("[folder]\nignore = []\n")?;
    device.reload()?;
    let told = manager.until("READY=1")?;
    let refused = |line: &String| line.contains("not reloaded: sync has stopped");
    ensure!(told.iter().any(refused), "{told:?}");

    device.write("plan.draft", "a")?;
    device.write("plan", "a")?;
    device.ctl_ok(["resume"])?;
    device.ctl_ok(["rescan"])?;
    device.wait_in_sync()?;
    wait_for_files(&device, 1)
}

#[test]
fn each_line_of_a_wrong_configuration_is_an_error_of_the_journal() -> Result<()> {
    let mut device = Manager::new()?.device()?;
    device.configure("verzion = 1\n[netwrk]\n")?;
    device.launch()?;
    let ended = device.wait("the daemon to end", PATIENCE, |device| {
        Ok(match device.check_running() {
            Ok(()) => Err("it runs".to_owned()),
            Err(error) => Ok(error.to_string()),
        })
    })?;
    ensure!(ended.contains("78"), "{ended}");
    let log = fs::read_to_string(device.log_path()).context("Reading the log")?;
    ensure!(log.lines().count() == 2, "{log}");
    ensure!(log.lines().all(|line| line.starts_with("<3>")), "{log}");
    Ok(())
}

fn wait_for_files(device: &Device, expected: u64) -> Result<()> {
    wait_until("the folder to hold them", PATIENCE, || {
        Ok(match files(device)? {
            found if found == expected => Ok(()),
            found => Err(format!("{found} files and not {expected}")),
        })
    })
}

fn files(device: &Device) -> Result<u64> {
    let status = device.status()?;
    status.folder("files_total").context("The status counts files")
}
