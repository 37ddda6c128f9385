//! Instances of Syncthing that know only each other: no discovery, no relays, the shortest watcher delay it allows.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use super::PATIENCE;
use super::contender::Contender;
use crate::harness::{Usage, free_port, wait_until};

/// The key for the local HTTP interface.
const API_KEY: &str = "bench";
/// How long indexing a million files may take.
const SETTLING_MOST: Duration = Duration::from_secs(3_600);

/// The instances of a group, which are all configured at once and started one by one.
pub(super) struct Syncthing {
    home: TempDir,
    ends: Vec<End>,
}

struct End {
    id: String,
    config_dir: PathBuf,
    folder: PathBuf,
    sync_port: u16,
    api_port: u16,
    process: Option<Child>,
}

/// Configures `size` instances and starts the first.
pub(super) fn start(below: &Path, size: usize) -> Result<Syncthing> {
    let home = TempDir::new_in(below).context("Making a directory")?;
    let ends = (0..size).map(|number| End::new(&home.path().join(number.to_string())));
    let mut syncthing = Syncthing {
        ends: ends.collect::<Result<_>>()?,
        home,
    };
    syncthing.join()?;
    syncthing.settle()?;
    Ok(syncthing)
}

impl Contender for Syncthing {
    fn name(&self) -> &'static str {
        "Syncthing"
    }

    fn folders(&self) -> Vec<PathBuf> {
        self.running().map(|end| end.folder.clone()).collect()
    }

    fn staging(&self) -> &Path {
        self.home.path()
    }

    fn usages(&self) -> Result<Vec<Usage>> {
        let processes = self.ends.iter().flat_map(|end| &end.process);
        processes.map(|process| Usage::of(process.id())).collect()
    }

    fn join(&mut self) -> Result<()> {
        let number = self.running().count();
        let config = self.config(number);
        let end = &mut self.ends[number];
        fs::write(end.config_dir.join("config.xml"), config).context("Writing Syncthing's configuration")?;
        end.start()
    }

    fn settle(&self) -> Result<()> {
        let others = self.running().count() - 1;
        for end in self.running() {
            wait_until("Syncthing to connect", PATIENCE, || {
                let answer = end.get("system/connections").unwrap_or_default();
                let peers = answer["connections"].as_object().into_iter().flatten();
                let connected = peers.filter(|(_, peer)| peer["connected"] == true).count();
                Ok((connected == others)
                    .then_some(())
                    .ok_or(format!("{connected} are connected")))
            })?;
            wait_until("Syncthing to be idle", SETTLING_MOST, || {
                let status = end.get("db/status?folder=f").unwrap_or_default();
                let is_idle = status["state"] == "idle" && status["needTotalItems"] == 0;
                Ok(is_idle.then_some(()).ok_or(status.to_string()))
            })?;
        }
        Ok(())
    }

    fn record(&self, name: &str, text: &str) -> Result<()> {
        let first = &self.ends[0];
        fs::write(first.folder.join(name), text).context("Saving a file")?;
        (first.request("POST", &format!("db/scan?folder=f&sub={name}"), "")).map(drop)
    }

    fn limit_upload(&self) -> Result<()> {
        // The unit is KiB/s.
        let limit = r#"{"maxSendKbps": 977, "limitBandwidthInLan": true}"#;
        self.ends[0].request("PATCH", "config/options", limit).map(drop)
    }

    fn pause(&self) -> Result<()> {
        (self.ends[1].request("PATCH", "config/folders/f", r#"{"paused": true}"#)).map(drop)
    }
}

impl Syncthing {
    fn running(&self) -> impl Iterator<Item = &End> {
        self.ends.iter().filter(|end| end.process.is_some())
    }

    fn config(&self, number: usize) -> String {
        let end = &self.ends[number];
        let mut devices = String::new();
        let mut members = String::new();
        for (other, peer) in self.ends.iter().enumerate() {
            let address = if other == number {
                "dynamic".to_owned()
            } else {
                format!("tcp://127.0.0.1:{}", peer.sync_port)
            };
            devices += &format!(
                "<device id=\"{}\" name=\"{other}\"><address>{address}</address></device>\n",
                peer.id
            );
            members += &format!("<device id=\"{}\"/>", peer.id);
        }
        format!(
            "<configuration version=\"36\">\n\
             <folder id=\"f\" label=\"f\" path=\"{folder}\" type=\"sendreceive\" rescanIntervalS=\"3600\" \
             fsWatcherEnabled=\"true\" fsWatcherDelayS=\"1\">{members}</folder>\n{devices}\
             <gui enabled=\"true\" tls=\"false\"><address>127.0.0.1:{api}</address><apikey>{API_KEY}</apikey></gui>\n\
             <options><listenAddress>tcp://127.0.0.1:{sync}</listenAddress>\
             <globalAnnounceEnabled>false</globalAnnounceEnabled><localAnnounceEnabled>false</localAnnounceEnabled>\
             <relaysEnabled>false</relaysEnabled><natEnabled>false</natEnabled><urAccepted>-1</urAccepted>\
             <crashReportingEnabled>false</crashReportingEnabled><autoUpgradeIntervalH>0</autoUpgradeIntervalH>\
             <reconnectionIntervalS>5</reconnectionIntervalS><startBrowser>false</startBrowser></options>\n\
             </configuration>\n",
            folder = end.folder.display(),
            api = end.api_port,
            sync = end.sync_port,
        )
    }
}

impl End {
    fn new(home: &Path) -> Result<Self> {
        let (config_dir, folder) = (home.join("config"), home.join("folder"));
        fs::create_dir_all(folder.join(".stfolder")).context("Making a directory")?;
        let mut end = Self {
            id: String::new(),
            config_dir,
            folder,
            sync_port: free_port()?,
            api_port: free_port()?,
            process: None,
        };
        let made = end
            .command(&["generate"])
            .output()
            .context("Starting Syncthing")?;
        ensure!(
            made.status.success(),
            "syncthing generate: {}",
            String::from_utf8_lossy(&made.stderr)
        );
        // Syncthing 2 has a command for this, and version 1 an option.
        let id = end.command(&["device-id"]).output();
        let id = match id.ok().filter(|id| id.status.success()) {
            Some(id) => id,
            None => {
                (end.command(&["serve", "--device-id"]).output()).context("Asking Syncthing for its id")?
            }
        };
        end.id = String::from_utf8_lossy(&id.stdout).trim().to_owned();
        ensure!(
            !end.id.is_empty(),
            "syncthing tells no id: {}",
            String::from_utf8_lossy(&id.stderr)
        );
        Ok(end)
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("syncthing");
        command
            .args(args)
            .arg("--home")
            .arg(&self.config_dir)
            .stdin(Stdio::null());
        command
            .env("STNOUPGRADE", "1")
            .env("HOME", &self.config_dir)
            .env("STMONITORED", "yes");
        command
    }

    fn start(&mut self) -> Result<()> {
        let mut command = self.command(&["serve", "--no-browser", "--no-restart"]);
        self.process = Some(
            command
                .stdout(Stdio::null())
                .spawn()
                .context("Starting Syncthing")?,
        );
        Ok(())
    }

    fn get(&self, path: &str) -> Result<Value> {
        serde_json::from_str(&self.request("GET", path, "")?).context("Reading Syncthing's answer")
    }

    /// Asks the local HTTP interface; HTTP/1.0, so that the answer ends with the connection.
    fn request(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let mut stream =
            TcpStream::connect(("127.0.0.1", self.api_port)).context("Connecting to Syncthing")?;
        stream
            .set_read_timeout(Some(PATIENCE))
            .context("Setting a limit")?;
        write!(
            stream,
            "{method} /rest/{path} HTTP/1.0\r\nHost: 127.0.0.1\r\nX-API-Key: {API_KEY}\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .context("Asking Syncthing")?;
        let mut answer = String::new();
        stream
            .read_to_string(&mut answer)
            .context("Reading Syncthing's answer")?;
        let (head, body) = answer
            .split_once("\r\n\r\n")
            .context("Syncthing's answer has no body")?;
        ensure!(head.starts_with("HTTP/1.0 200"), "Syncthing answered {answer}");
        Ok(body.to_owned())
    }
}

impl Drop for End {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            // Either fails only if the process is gone, which is what is wanted.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
