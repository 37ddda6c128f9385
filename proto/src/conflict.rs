//! Conventions shared by the daemon and the callers of `SettleConflict`.

use crate::v1;
use crate::words::short;

/// Bytes that a file may be given by it: texts that people merge are smaller, and a request is in memory as a whole.
pub const MAX_CONTENT: usize = 16 << 20;
/// The longest name of a file.
const MAX_NAME: usize = 255;

/// Two versions of a file in conflict that show what was changed.
#[derive(Debug, Clone, PartialEq)]
pub struct Comparison {
    /// The earlier one, or the file.
    pub from: v1::PathVersion,
    /// The later one, or a copy.
    pub to: v1::PathVersion,
    /// Whether `from` is the version that the file and a copy came from.
    pub from_ancestor: bool,
}

/// Returns which versions to compare: the file and each copy with what both came from if that can be read, else with each other.
pub fn comparisons(
    conflict: &v1::Conflict,
    can_be_read: impl Fn(&v1::PathVersion) -> bool,
) -> Vec<Comparison> {
    let mut found: Vec<Comparison> = Vec::new();
    let (files, copies): (Vec<_>, Vec<_>) = conflict.versions.iter().partition(|each| each.copy.is_empty());
    let Some(file) = files.first().and_then(|file| file.version.as_ref()) else {
        return found;
    };
    for copy in copies {
        let ancestor = copy.ancestor.as_ref().filter(|ancestor| can_be_read(ancestor));
        let from = ancestor.unwrap_or(file);
        let mut add = |to: &v1::PathVersion| {
            let comparison = Comparison {
                from: from.clone(),
                to: to.clone(),
                from_ancestor: ancestor.is_some(),
            };
            // Several copies may have come from one version.
            if !found.contains(&comparison) {
                found.push(comparison);
            }
        };
        if ancestor.is_some() {
            add(file);
        }
        copy.version.iter().for_each(&mut add);
    }
    found
}

/// Splits a file's name before its extension, which begins with a dot; a name that begins with its only dot has none.
#[must_use]
pub fn split_name(name: &[u8]) -> (&[u8], &[u8]) {
    let dot = name.iter().rposition(|byte| *byte == b'.').filter(|at| *at > 0);
    name.split_at(dot.unwrap_or(name.len()))
}

/// Returns the path that people expect for somebody's version of a file: `plan (laptop).odt` beside `plan.odt`. What is
/// git's own comes beside the directory `.git`: git would take a file in it for a branch.
#[must_use]
pub fn own_file(path: &[u8], version: &v1::PathVersion) -> v1::OwnFile {
    let device = version.author.clone().unwrap_or_default();
    let whose = if device.name.is_empty() {
        short(&device.id)
    } else {
        &device.name
    };
    let whose: String = whose
        .chars()
        .map(|c| if c == '/' || c.is_control() { '_' } else { c })
        .collect();
    let mut parts: Vec<&[u8]> = path.split(|byte| *byte == b'/').collect();
    let name = parts.pop().unwrap_or_default();
    if let Some(at) = parts.iter().position(|part| *part == b".git") {
        parts.truncate(at);
    }
    let (stem, extension) = split_name(name);
    let mark = format!(" ({whose})");
    // A number may be put to it, too.
    let room = MAX_NAME.saturating_sub(mark.len() + extension.len() + 5);
    let mut end = room.min(stem.len());
    while end > 0 && end < stem.len() && stem[end] & 0xc0 == 0x80 {
        end -= 1;
    }
    let mut own = stem[..end].to_vec();
    own.extend(mark.into_bytes());
    own.extend(extension);
    parts.push(&own);
    v1::OwnFile {
        version: version.id.clone(),
        path: parts.join(&b'/'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(device: &str) -> v1::PathVersion {
        v1::PathVersion {
            id: "0b0b0b0b-2-0".into(),
            author: Some(v1::Device {
                id: "0b0b0b0b0b0b".into(),
                name: device.into(),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    #[test]
    fn versions_are_compared_with_what_they_came_from_or_with_each_other() {
        let version = |id: &str| v1::PathVersion {
            id: id.into(),
            ..Default::default()
        };
        let each = |id: &str, copy: &str, ancestor: Option<&str>| v1::ConflictVersion {
            version: Some(version(id)),
            copy: copy.into(),
            ancestor: ancestor.map(version),
        };
        let mut conflict = v1::Conflict {
            path: b"a".to_vec(),
            versions: vec![
                each("file", "", None),
                each("one", "1", Some("old")),
                each("two", "2", Some("old")),
                each("three", "3", Some("lost")),
                each("four", "4", None),
            ],
        };
        let found = comparisons(&conflict, |version| version.id != "lost");
        let found: Vec<_> = found
            .iter()
            .map(|each| (each.from.id.as_str(), each.to.id.as_str(), each.from_ancestor))
            .collect();
        let with_old = ["file", "one", "two"].map(|to| ("old", to, true));
        assert_eq!(found[..3], with_old);
        assert_eq!(found[3..], [("file", "three", false), ("file", "four", false)]);
        conflict.versions.remove(0);
        assert_eq!(comparisons(&conflict, |_| true), []);
    }

    #[test]
    fn a_copy_becomes_a_file_that_is_called_after_its_device() {
        for (path, device, expected) in [
            ("docs/plan.odt", "laptop", "docs/plan (laptop).odt"),
            ("Makefile", "a/b\n", "Makefile (a_b_)"),
            (".profile", "", ".profile (0b0b0b0b)"),
            ("r/.git/refs/heads/main", "ben", "r/main (ben)"),
            (".git/config", "ben", "config (ben)"),
        ] {
            let own = own_file(path.as_bytes(), &by(device));
            assert_eq!(String::from_utf8(own.path).unwrap(), expected);
        }
        let long = format!("{}.txt", "\u{e9}".repeat(125));
        let own = own_file(long.as_bytes(), &by("laptop"));
        let name = String::from_utf8(own.path).unwrap();
        assert!(
            name.len() <= MAX_NAME && name.ends_with("\u{e9} (laptop).txt"),
            "{name}"
        );
    }
}
