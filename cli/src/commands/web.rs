//! `syncctl web`: shows the web UI's fixed address and sets its password.

use std::io::{self, Read as _};

use p2p_sync_platform::terminal::HiddenInput;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::web_service_client::WebServiceClient;
use serde::Serialize;

use crate::args::WebCommand;
use crate::client::{CALL_TIMEOUT, Daemon, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::{or_null, prose};
use crate::ui::Ui;

/// Bytes of input that are read; the daemon's limit for a password is lower.
const MAX_INPUT: u64 = 4_096;
/// Ctrl-C.
const INTERRUPT: u8 = 3;
/// Characters of a fingerprint on one line: half of it.
const HALF_FINGERPRINT: usize = 48;

#[derive(Debug, Serialize)]
struct WebJson<'a> {
    schema: &'static str,
    #[serde(serialize_with = "or_null")]
    listen: &'a str,
    listening: bool,
    urls: &'a [String],
    has_password: bool,
    #[serde(serialize_with = "or_null")]
    fingerprint: &'a str,
    self_signed: bool,
    #[serde(serialize_with = "or_null")]
    problem: &'a str,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: Option<WebCommand>) -> Result<(), Stop> {
    // Also before a prompt, so that nobody types a password for a daemon that is not running.
    let current = queries::web_access(daemon).await?;
    let Some(WebCommand::Password { remove }) = command else {
        show(ui, &current, "")?;
        if current.problem.is_empty() {
            return Ok(());
        }
        return Err(Failure::new(Exit::No, "WEB_UNAVAILABLE", current.problem).into());
    };
    let password = if remove { None } else { Some(read_password(ui)?) };
    let call = async {
        let mut client = WebServiceClient::new(daemon.device_channel().await?);
        Ok(match password {
            Some(password) => {
                let request = v1::SetWebPasswordRequest { password };
                client.set_web_password(request).await?.into_inner().access
            }
            None => {
                let request = v1::RemoveWebPasswordRequest {};
                client.remove_web_password(request).await?.into_inner().access
            }
        })
    };
    let changed = daemon.in_time(CALL_TIMEOUT * 4, call).await?.unwrap_or_default();
    let done = match (remove, current.has_password) {
        (false, false) => "Password set.\n\n",
        (false, true) => "Password changed; browsers must sign in again.\n\n",
        (true, true) => "Password removed.\n\n",
        (true, false) => "There was no password.\n\n",
    };
    show(ui, &changed, done)?;
    if !changed.problem.is_empty() && !ui.json {
        ui.warn(&prose(&changed.problem));
    }
    Ok(())
}

fn show(ui: &mut Ui<'_>, access: &v1::WebAccess, done: &str) -> Result<(), Stop> {
    let json = WebJson {
        schema: "p2psync.web/1",
        listen: &access.listen,
        listening: access.listening,
        urls: &access.urls,
        has_password: access.has_password,
        fingerprint: &access.fingerprint,
        self_signed: access.self_signed,
        problem: &access.problem,
    };
    ui.answer(&json, || format!("{done}{}", text(access)))
}

fn text(access: &v1::WebAccess) -> String {
    let mut lines = vec![match (&*access.listen, access.listening) {
        ("", _) => (
            "Web UI",
            "no fixed address; set [web] listen in the configuration".to_owned(),
        ),
        (address, true) => ("Web UI", format!("listening on {address}")),
        (address, false) => ("Web UI", format!("not listening on {address}")),
    }];
    let label = |index: usize, label: &'static str| if index == 0 { label } else { "" };
    let urls = access.urls.iter().enumerate();
    lines.extend(urls.map(|(index, url)| (label(index, "Address"), url.clone())));
    let password = if access.has_password { "set" } else { "not set" };
    lines.push(("Password", password.to_owned()));
    if let Some((first, second)) = access.fingerprint.split_at_checked(HALF_FINGERPRINT) {
        let source = if access.self_signed {
            "self-signed"
        } else {
            "from [web] cert"
        };
        lines.push(("Certificate", source.to_owned()));
        lines.extend([("SHA-256", first.to_owned()), ("", second.to_owned())]);
    } else if access.listening {
        lines.push(("Certificate", "none; the daemon serves plain HTTP".to_owned()));
    }
    let lines = lines.iter().map(|(label, value)| format!("{label:<13}{value}"));
    lines.collect::<Vec<_>>().join("\n")
}

fn read_password(ui: &mut Ui<'_>) -> Result<String, Failure> {
    let unreadable = |error: io::Error| {
        let why = format!("Cannot read the password: {error}");
        Failure::new(Exit::Usage, "BAD_PASSWORD", why)
    };
    if !ui.input.is_terminal {
        let mut bytes = Vec::new();
        let mut reader = (&mut *ui.input.reader).take(MAX_INPUT);
        reader.read_to_end(&mut bytes).map_err(unreadable)?;
        return decode(&bytes);
    }
    let _hidden = HiddenInput::start(INTERRUPT).map_err(unreadable)?;
    let mut ask = |prompt: &str| {
        // Nothing is left to do if stderr is gone.
        let _ = write!(ui.err, "{prompt}").and_then(|()| ui.err.flush());
        let line = read_line(&mut *ui.input.reader).map_err(unreadable);
        let _ = writeln!(ui.err);
        let cancelled = || Failure::new(Exit::No, "NOT_CONFIRMED", "Cancelled; nothing was changed");
        decode(&line?.ok_or_else(cancelled)?)
    };
    let password = ask("New password: ")?;
    if password != ask("Repeat it: ")? {
        let why = "The passwords do not match; nothing was changed";
        return Err(Failure::new(Exit::No, "NOT_CONFIRMED", why).hint("try again: syncctl web password"));
    }
    Ok(password)
}

/// Returns `None` after Ctrl-C or Ctrl-D.
fn read_line(reader: &mut dyn io::BufRead) -> io::Result<Option<Vec<u8>>> {
    let mut line = Vec::new();
    for byte in reader.take(MAX_INPUT).bytes() {
        match byte? {
            b'\n' => return Ok(Some(line)),
            INTERRUPT => break,
            byte => line.push(byte),
        }
    }
    Ok(None)
}

/// Removes what editors add to a file: a byte order mark and line endings. Spaces belong to the password.
fn decode(bytes: &[u8]) -> Result<String, Failure> {
    let text = str::from_utf8(bytes).map_err(|_| {
        Failure::new(Exit::Data, "BAD_PASSWORD", "The password is not valid UTF-8")
            .hint("save the file as UTF-8, or type the password: syncctl web password")
    })?;
    Ok(text
        .trim_start_matches('\u{feff}')
        .trim_matches(['\r', '\n'])
        .to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_file_may_come_from_any_editor() {
        for saved in [" two words ", " two words \n", "\u{feff} two words \r\n\r\n"] {
            assert_eq!(decode(saved.as_bytes()).unwrap(), " two words ");
        }
        assert!(decode(b"gr\xfcne Wiese").is_err());
    }

    #[test]
    fn an_interrupted_line_is_not_a_password() {
        let read = |mut typed: &[u8]| read_line(&mut typed).unwrap();
        assert_eq!(read(b"secret\nmore"), Some(b"secret".to_vec()));
        assert_eq!((read(b"secret\x03\n"), read(b"secret")), (None, None));
    }
}
