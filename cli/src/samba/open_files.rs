//! Reads the clients' open files from `smbstatus --json`.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use serde::Deserialize;

/// A handle with which a single file server would let nobody else save the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Handle {
    pub(super) path: PathBuf,
    pub(super) user: Option<String>,
    pub(super) for_writing: bool,
}

#[derive(Deserialize)]
struct Status {
    sessions: BTreeMap<String, Session>,
    /// Missing until the first client connects.
    #[serde(default)]
    open_files: BTreeMap<String, File>,
}

#[derive(Deserialize)]
struct Session {
    server_id: Process,
    username: String,
}

#[derive(Deserialize)]
struct Process {
    pid: String,
}

#[derive(Deserialize)]
struct File {
    service_path: PathBuf,
    filename: PathBuf,
    opens: BTreeMap<String, Open>,
}

#[derive(Deserialize)]
struct Open {
    server_id: Process,
    sharemode: Sharing,
    access_mask: Access,
}

#[derive(Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
struct Sharing {
    write: bool,
    delete: bool,
}

#[derive(Deserialize)]
struct Access {
    #[serde(rename = "READ_DATA")]
    read: bool,
    #[serde(rename = "WRITE_DATA")]
    write: bool,
    #[serde(rename = "APPEND_DATA")]
    append: bool,
}

/// Lists the handles to files, with symbolic links resolved. Blocks.
pub(super) fn list() -> io::Result<Vec<Handle>> {
    let handles = parse(&super::output_of("smbstatus", "--json")?);
    let mut handles =
        handles.map_err(|error| io::Error::other(format!("Cannot read the output of smbstatus: {error}")))?;
    handles.retain_mut(|handle| {
        if let Ok(real) = handle.path.canonicalize() {
            handle.path = real;
        }
        !handle.path.is_dir()
    });
    Ok(handles)
}

fn parse(json: &str) -> serde_json::Result<Vec<Handle>> {
    let status: Status = serde_json::from_str(json)?;
    // A handle's own uid is the forced user. Its process tells the real one, unless it serves several, as for a terminal server.
    let mut users = BTreeMap::new();
    for Session { server_id, username } in status.sessions.values() {
        users
            .entry(&server_id.pid)
            .or_insert(Some(username))
            .take_if(|known| *known != username);
    }
    let mut handles = Vec::new();
    for file in status.open_files.values() {
        for Open {
            server_id,
            sharemode,
            access_mask,
        } in file.opens.values()
        {
            let for_writing = access_mask.write || access_mask.append;
            if for_writing || (access_mask.read && !(sharemode.write && sharemode.delete)) {
                handles.push(Handle {
                    path: file.service_path.join(&file.filename),
                    user: users.get(&server_id.pid).and_then(|user| user.cloned()),
                    for_writing,
                });
            }
        }
    }
    Ok(handles)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_handle_has_the_only_user_of_its_process() {
        let session = |pid, user| json!({"server_id": {"pid": pid}, "username": user});
        let open = |pid, writes: bool, shares: bool| {
            json!({
                "server_id": {"pid": pid},
                "sharemode": {"WRITE": true, "DELETE": shares},
                "access_mask": {"READ_DATA": true, "WRITE_DATA": writes, "APPEND_DATA": false},
            })
        };
        let opens =
            json!({"a": open("1", true, true), "b": open("2", false, false), "c": open("1", false, true)});
        let status = json!({
            "sessions": {"a": session("1", "anna"), "b": session("2", "ben"), "c": session("2", "carl")},
            "open_files": {"x": {"service_path": "/s", "filename": "d/f", "opens": opens}},
        });
        let handle = |user: Option<&str>, for_writing| Handle {
            path: "/s/d/f".into(),
            user: user.map(str::to_owned),
            for_writing,
        };
        assert_eq!(
            parse(&status.to_string()).unwrap(),
            [handle(Some("anna"), true), handle(None, false)]
        );
    }

    #[test]
    fn an_unknown_format_is_not_taken_for_an_idle_server() {
        assert_eq!(parse(r#"{"sessions": {}}"#).unwrap(), []);
        for text in ["", "{}", r#"{"sessions": {}, "open_files": {"x": {}}}"#] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
