//! Writes a share definition, and compares those that `testparm` reports with it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, PartialEq, Eq)]
pub struct Share {
    pub name: String,
    path: PathBuf,
    /// Including the inherited ones.
    settings: BTreeMap<String, String>,
}

/// Returns the settings that a share needs, with their values and purposes.
fn required(user: &str) -> [(&'static str, &str, &'static str); 7] {
    [
        (
            "force user",
            user,
            "The daemon can make only its own files read-only",
        ),
        (
            "veto files",
            "/.p2p-sync/",
            "Hide the daemon's old versions and temporary files",
        ),
        (
            "oplocks",
            "no",
            "Clients must not cache files that other sites change",
        ),
        ("level2 oplocks", "no", "Nor the contents of directories"),
        ("map readonly", "yes", "Show locked files as read-only"),
        (
            "store dos attributes",
            "no",
            "Stored attributes would override that",
        ),
        ("map archive", "no", "Do not make saved files executable"),
    ]
}

pub fn definition(name: &str, path: &str, user: &str) -> String {
    let setting = |(key, value, why)| format!("   # {why}.\n   {key} = {value}\n");
    let common = "   read only = no\n   create mask = 0664\n   directory mask = 0775\n";
    format!(
        "\n[{name}]\n   path = {path}\n{common}{}",
        required(user).map(setting).concat()
    )
}

/// Returns all shares; none if Samba is not installed. Blocks.
pub fn list() -> io::Result<Vec<Share>> {
    match super::run("testparm", &["-sv"]) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
        // It exits with 1 for many configurations with which smbd runs.
        Ok(output) => match String::from_utf8_lossy(&output.stdout) {
            text if text.lines().any(|line| line == "[global]") => Ok(parse(&text)),
            _ => Err(super::failure("testparm", &output)),
        },
    }
}

/// The first section, `[global]`, has every setting, and the others have those that differ from it.
fn parse(text: &str) -> Vec<Share> {
    let mut sections: Vec<(&str, BTreeMap<String, String>)> = Vec::new();
    for line in text.lines() {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            sections.push((
                name,
                sections
                    .first()
                    .map(|(_, global)| global.clone())
                    .unwrap_or_default(),
            ));
        } else if let Some(((key, value), (_, settings))) = line.split_once('=').zip(sections.last_mut()) {
            settings.insert(key.trim().to_owned(), value.trim().to_owned());
        }
    }
    let shares = sections.into_iter().skip(1).filter_map(|(name, settings)| {
        let is_printer = settings.get("printable").is_some_and(|value| value == "Yes");
        let path = settings
            .get("path")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute() && !is_printer)?;
        Some(Share {
            name: name.to_owned(),
            path: path.canonicalize().unwrap_or(path),
            settings,
        })
    });
    shares.collect()
}

impl Share {
    pub fn overlaps(&self, folder: &Path) -> bool {
        super::overlap(&self.path, folder)
    }

    /// Returns the lines that the share lacks.
    pub fn missing(&self, user: &str) -> Vec<String> {
        let get = |key: &str| self.settings.get(key).map_or("", String::as_str);
        let is_writable = get("read only") == "No" || !get("write list").is_empty();
        let is_met = |key, value: &str| match key {
            "veto files" => get(key).contains(value),
            "oplocks" | "level2 oplocks" => get(key) == "No",
            "map readonly" => !is_writable || get(key) != "no",
            _ => !is_writable || get(key).eq_ignore_ascii_case(value),
        };
        let missing = required(user)
            .into_iter()
            .filter(|(key, value, _)| !is_met(*key, value));
        missing
            .map(|(key, value, _)| format!("{key} = {value}"))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_inherits_the_global_settings() {
        let text = "[global]\n\tpath = \n\toplocks = No\n\tread only = Yes\n[homes]\n[p]\n\tpath = /x\n\tprintable = Yes\n\
                    [a b]\n\tpath = /x/y=z\n";
        let [share] = &parse(text)[..] else {
            panic!("expected one share")
        };
        assert_eq!(
            share.missing("sync"),
            ["veto files = /.p2p-sync/", "level2 oplocks = no"]
        );
        assert_eq!(
            ["/x", "/x/y=z/w", "/x/y"].map(|path| share.overlaps(path.as_ref())),
            [true, true, false]
        );
    }
}
