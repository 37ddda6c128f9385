//! Finds the features in a repository's `config` that the repair does not know (`gitrepository-layout(5)`, "Git repository format
//! versions"). Like git, it must then leave the repository alone.

/// The extensions that change nothing which the repair reads or writes, whatever their value.
const HARMLESS: [&str; 6] = [
    "noop",
    "noop-v1",
    "partialclone",
    "preciousobjects",
    "relativeworktrees",
    "worktreeconfig",
];

/// Returns the first unknown feature, as `section.key = value`.
#[must_use]
pub fn unknown_feature(config: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(config).to_lowercase();
    let (mut section, mut version, mut unknown) = ("", "0", None);
    for line in text.trim_start_matches('\u{feff}').lines() {
        let mut line = line.split(['#', ';']).next().unwrap_or_default().trim();
        if let Some((name, rest)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            (section, line) = (name.trim(), rest);
        }
        let (key, value) = line.split_once('=').unwrap_or((line, "true"));
        match (section, key.trim(), value.trim().trim_matches('"')) {
            ("core", "repositoryformatversion", value) => version = value,
            (_, "", _)
            | ("extensions", "objectformat", "sha1" | "sha256")
            | ("extensions", "refstorage", "files" | "reftable") => {}
            ("extensions", key, value) if !HARMLESS.contains(&key) => {
                unknown.get_or_insert_with(|| format!("extensions.{key} = {value}"));
            }
            _ => {}
        }
    }
    match version {
        // git ignores unknown extensions in this version.
        "0" => None,
        "1" => unknown,
        _ => Some(format!("core.repositoryformatversion = {version}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_features_that_git_would_enforce_are_unknown() {
        for (version, rest, unknown) in [
            (
                1,
                "[extensions]\n\trefStorage = reftable # new\n\tworktreeConfig\n[user]\nname = a",
                None,
            ),
            (0, "[extensions]\nfuture = 1", None),
            (1, "[Extensions] Future", Some("extensions.future = true")),
            (
                1,
                "[extensions]\nrefstorage = \"sql\"",
                Some("extensions.refstorage = sql"),
            ),
            (2, "", Some("core.repositoryformatversion = 2")),
        ] {
            let config = format!("[core]\n\trepositoryformatversion = {version}\n{rest}\n");
            assert_eq!(unknown_feature(config.as_bytes()).as_deref(), unknown, "{config}");
        }
    }
}
