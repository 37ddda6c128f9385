//! Reads a line as its author meant it. A line keeps its meaning in git's syntax, and also ignores by its plain intention.
//! A `!` line has no second reading, because that could publish files.

use std::path::Path;

use icu_normalizer::ComposingNormalizerBorrowed;

use super::compile::check;

const QUOTES: [char; 7] = ['"', '\'', '`', '\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}'];
/// The maximum number of alternatives that braces expand to.
const ALTERNATIVES_MAX: usize = 16;

/// The folder in which full paths are resolved.
#[derive(Debug, Clone, Copy)]
pub(super) struct Root<'a> {
    pub(super) folder: &'a Path,
    /// Whether this device's user wrote the line. Resolving another device's path could trigger an automount here.
    pub(super) is_own: bool,
}

/// Checks a rule that a command is about to store.
///
/// # Errors
/// The reason why it is unusable, or depends on where the folder is.
pub fn check_rule(line: &str) -> Result<(), String> {
    if is_comment(line) {
        check(trim(line))?;
    }
    read(line, None).map(drop)
}

/// Returns whether a line is blank or a comment, however it is indented.
pub(super) fn is_comment(line: &str) -> bool {
    trim(line).is_empty() || trim(line).starts_with('#') || trim(line).starts_with("// ")
}

/// Returns whether a line is meant to ignore something.
pub(super) fn is_ignoring(line: &str) -> bool {
    !is_comment(line) && !trim(line).starts_with('!')
}

/// Returns whether a line has bytes that did not decode. UTF-16 without a byte-order mark has NULs.
pub(super) fn is_garbled(line: &str) -> bool {
    line.contains(['\0', char::REPLACEMENT_CHARACTER])
}

/// Returns the patterns that a line stands for, the intended one last.
///
/// # Errors
/// The reason why the line is unusable.
pub(super) fn read(line: &str, root: Option<Root<'_>>) -> Result<Vec<String>, String> {
    if is_garbled(line) {
        return Err("not UTF-8; save the file as UTF-8".to_owned());
    }
    let (is_exception, body) = trim(line)
        .strip_prefix('!')
        .map_or((false, line), |rest| (true, rest));
    let is_name = || root.is_some_and(|root| is_existing_name(body, root.folder));
    let meant = match intention(body, root) {
        Ok(meant) if meant == body => meant,
        _ if is_comment(line) || is_name() => body.to_owned(),
        other => other.map_err(|why| format!("`{line}` {why}"))?,
    };
    if is_exception {
        check(line)?;
        return match line.strip_prefix('!') == Some(&meant) {
            true => Ok(vec![line.to_owned()]),
            false => Err(format!("`{line}` does not match as written; write !{meant}")),
        };
    }
    let mut readings = vec![line.to_owned(), meant.clone()];
    if !is_comment(line) {
        // In a list, ` ; ` starts no comment.
        let list = body.split_once(" # ").map_or(body, |(list, _)| list);
        let items = list_items(&meant).or_else(|| list.contains(" ; ").then(|| list_items(list))?);
        readings.extend(items.unwrap_or_default());
    }
    readings.dedup();
    readings.retain(|it| spellings(it).iter().any(|it| check(it).is_ok()));
    match readings.is_empty() {
        true => check(line).map(|()| readings),
        false => Ok(readings),
    }
}

/// Returns a pattern, and its equivalents with brackets as characters, braces as alternatives and accents composed.
pub(super) fn spellings(pattern: &str) -> Vec<String> {
    let mut all = vec![pattern.to_owned()];
    if pattern.starts_with('!') {
        return all;
    }
    if pattern.rfind('[').is_some_and(|at| pattern[at..].contains(']')) {
        all.push(pattern.replace("\\[", "[").replace('[', "\\["));
    }
    let mut at = 0;
    while at < all.len() && all.len() <= ALTERNATIVES_MAX {
        all.extend(alternatives(&all[at]).unwrap_or_default());
        at += 1;
    }
    let composed: Vec<String> = all.iter().filter_map(|it| composed(it)).collect();
    all.extend(composed);
    all.dedup();
    all
}

/// Returns a text in Unicode's composed form, if that differs.
pub(super) fn composed(text: &str) -> Option<String> {
    let form = ComposingNormalizerBorrowed::new_nfc();
    (!form.is_normalized(text)).then(|| form.normalize(text).into_owned())
}

/// Splits a list such as `Private, *.key` or `*.key *.pem`. `Smith, John` and `Report *.pdf` are names.
fn list_items(line: &str) -> Option<Vec<String>> {
    let is_ending = |item: &&str| {
        let ending = item.strip_prefix("*.").or_else(|| item.strip_prefix('.'));
        ending.is_some_and(|it| it.starts_with(char::is_alphanumeric))
    };
    let [separated, words] = [&[',', ';'][..], &[' ']].map(|separators| {
        let items = line.split(separators).map(str::trim);
        Vec::from_iter(items.filter(|item| !item.is_empty() && !item.starts_with('!')))
    });
    let items = match separated.iter().skip(1).any(is_ending) {
        true => separated,
        false => Some(words).filter(|words| words.len() > 1 && words.iter().all(is_ending))?,
    };
    (!line.contains(['{', '[', '\\'])).then(|| items.into_iter().map(str::to_owned).collect())
}

/// Expands the first `{a,b}`.
fn alternatives(pattern: &str) -> Option<Vec<String>> {
    let (before, rest) = pattern
        .split_once('{')
        .filter(|(before, _)| !before.ends_with('\\'))?;
    let (list, after) = rest.split_once('}').filter(|(list, _)| list.contains(','))?;
    let each = list
        .split(',')
        .map(|one| format!("{before}{}{after}", one.trim()));
    Some(each.collect())
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{a0}' | '\u{feff}')
}

/// Removes indentation, and trailing blanks that are not escaped.
fn trim(line: &str) -> &str {
    let line = line.trim_start_matches(is_blank);
    Some(line.trim_end_matches(is_blank))
        .filter(|it| !it.ends_with('\\'))
        .unwrap_or(line)
}

/// Returns whether a pattern spells the path of an entry, such as `Flat # B/`.
fn is_existing_name(pattern: &str, folder: &Path) -> bool {
    let path = pattern.trim_matches('/');
    let is_plain = path.split('/').all(|name| !matches!(name, "" | "." | ".."));
    is_plain && folder.join(path).symlink_metadata().is_ok()
}

fn intention(line: &str, root: Option<Root<'_>>) -> Result<String, &'static str> {
    let line = trim(line);
    let item = (line.strip_prefix("- ")).filter(|item| item.contains(char::is_alphanumeric));
    let line = trim(item.unwrap_or(line));
    if line.starts_with("file://") {
        return Err("is a URL, but patterns start at the folder, as in /private/");
    }
    if line.starts_with("(?i)") || line.starts_with("(?d)") {
        return Err("starts with a flag of Syncthing; remove it, and write [Aa] for either case");
    }
    let text = with_slashes(&unquoted(line).unwrap_or_else(|| without_comment(line).to_owned()));
    if line.starts_with('"') && text.contains('"') {
        return Err("has quotes inside; write one pattern per line");
    }
    let text = match root.and_then(|root| inside_folder(&text, root)) {
        Some(rest) => format!("/{rest}"),
        None if is_full_path(&text) => {
            return Err("is a full path, but patterns start at the folder, as in /private/");
        }
        None => text,
    };
    let names: Vec<&str> = text
        .split('/')
        .filter(|name| !matches!(*name, "" | "."))
        .collect();
    if names.is_empty() || names.contains(&"..") {
        return Err("names nothing in the folder; patterns start there, as in /private/");
    }
    let start = if text.starts_with('/') || text.starts_with("./") {
        "/"
    } else {
        ""
    };
    let end = if text.ends_with('/') { "/" } else { "" };
    Ok(format!("{start}{}{end}", names.join("/")))
}

fn without_comment(line: &str) -> &str {
    let starts_comment = |at: &usize| {
        let (before, rest) = line.split_at(*at);
        let is_apart = before.ends_with(is_blank) && !before.trim_end_matches(is_blank).ends_with('\\');
        let Some(text) = rest.strip_prefix('#') else {
            return is_apart && (rest.starts_with("// ") || rest.starts_with("; "));
        };
        // `Invoice #12.pdf`, `* #*` and `C# notes` are names.
        let word = text.split(is_blank).next().unwrap_or_default();
        let is_number = word.starts_with(|c: char| c.is_ascii_digit())
            && !word.split('.').take(1).any(|it| it.contains(char::is_alphabetic));
        match is_apart {
            true => !is_number && !word.contains(['*', '?', '[', ']']),
            false => {
                text.starts_with(is_blank) && before.contains(['.', '*']) && !before.ends_with(['\\', ' '])
            }
        }
    };
    let start = line
        .match_indices(['#', '/', ';'])
        .map(|(at, _)| at)
        .find(starts_comment);
    start.map_or(line, |at| line[..at].trim_end_matches(is_blank))
}

/// Removes the quotes from `"a b"`, `'a b'/` or `/"a b"/c`, and a comment after them.
fn unquoted(line: &str) -> Option<String> {
    let (start, rest) = line.split_at(usize::from(line.starts_with('/')));
    let rest = rest.strip_prefix(QUOTES)?;
    rest.match_indices(QUOTES).find_map(|(at, quote)| {
        let after = without_comment(&rest[at + quote.len()..]);
        (after.is_empty() || after.starts_with(['/', '\\'])).then(|| format!("{start}{}{after}", &rest[..at]))
    })
}

/// Replaces the backslashes that separate names as on Windows, and leaves those that escape.
fn with_slashes(text: &str) -> String {
    let is_name_start = |c: char| !c.is_whitespace() && !"[]#!\\?*{}\"'|:<>".contains(c);
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        let undoubled = after
            .strip_prefix('\\')
            .filter(|it| it.starts_with(is_name_start));
        // `Keys\*.pem` has a separator, whereas `*\**` and `/a\*b/` have an asterisk in a name.
        let follows_name = !out.is_empty() && (!out.ends_with(['*', '/']) || out.ends_with("**"));
        let is_written_for_windows = !text.starts_with('/');
        rest = undoubled.filter(|_| is_written_for_windows).unwrap_or(after);
        if rest.is_empty()
            || rest.starts_with(is_name_start)
            || (rest.starts_with("*.") && follows_name)
            || (rest.starts_with('*') && follows_name && is_written_for_windows)
            || (rest.starts_with('[') && out.ends_with(char::is_alphanumeric) && is_written_for_windows)
        {
            out.push('/');
        } else {
            let (escaped, after) = rest.split_at(rest.ceil_char_boundary(1));
            out.extend(["\\", escaped]);
            rest = after;
        }
    }
    out + rest
}

/// Returns whether a pattern can only be a path outside the folder. `~/` alone is a directory of that name.
fn is_full_path(text: &str) -> bool {
    let has_drive = matches!(text.as_bytes(), [letter, b':', b'/', ..] if letter.is_ascii_alphabetic());
    has_drive || below_home(text).is_some_and(|rest| !rest.is_empty())
}

fn below_home(text: &str) -> Option<&str> {
    ["~/", "$HOME/", "${HOME}/", "%USERPROFILE%/"]
        .into_iter()
        .find_map(|home| text.strip_prefix(home))
}

/// Returns the rest of a full path that leads through the folder, or through a directory of its name on another device.
fn inside_folder<'t>(text: &'t str, Root { folder, is_own }: Root<'_>) -> Option<&'t str> {
    let home = std::env::home_dir().unwrap_or_default();
    let is_folder = |dir: &str| {
        let dir = below_home(dir).map_or_else(|| dir.into(), |rest| home.join(rest));
        dir.is_absolute()
            && (dir == folder || (is_own && dir.canonicalize().is_ok_and(|real| real == folder)))
    };
    let tops = [
        "/home",
        "/Users",
        "/mnt",
        "/media",
        "/run/media",
        "/srv",
        "/Volumes",
    ];
    let is_foreign = is_full_path(text) || tops.iter().any(|top| Path::new(text).starts_with(top));
    let has_its_name = |dir: &str| is_foreign && Path::new(dir).file_name() == folder.file_name();
    let splits = || {
        text.match_indices('/')
            .map(|(at, _)| text.split_at(at + 1))
            .filter(|(dir, _)| *dir != "/")
    };
    let (dir, rest) = splits()
        .find(|(dir, _)| is_folder(dir))
        .or_else(|| splits().find(|(dir, _)| has_its_name(dir)))?;
    // A folder at `/data` may have a directory `data`.
    (!rest.is_empty() && !is_existing_name(dir, folder)).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_as_meant_or_is_unusable() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path().canonicalize().unwrap();
        let folder = home.join("Sync");
        std::fs::create_dir_all(folder.join("Flat # B")).unwrap();
        std::os::unix::fs::symlink(&folder, home.join("link")).unwrap();
        let read = |line: &str| {
            read(
                line,
                Some(Root {
                    folder: &folder,
                    is_own: true,
                }),
            )
        };
        for (line, meant) in [
            (
                &*format!("{}/Sync/Private/*.pdf", home.display()),
                "/Private/*.pdf",
            ),
            (&format!("{}/link/Private/", home.display()), "/Private/"),
            ("~/Sync/a", "/a"),
            ("/home/other/Sync/a/", "/a/"),
            (r"C:\Users\me\Sync\a\b", "/a/b"),
            ("./bank/", "/bank/"),
            (r".\bank\", "/bank/"),
            (r"Documents\Private", "Documents/Private"),
            (r"Documents\\Private", "Documents/Private"),
            (r"Keys\*.pem", "Keys/*.pem"),
            (r"**\*.pem", "**/*.pem"),
            ("\"a b\"", "a b"),
            ("\u{201c}a # b\u{201d} # Bob's", "a # b"),
            ("'a b'/", "a b/"),
            ("/\"a b\"/c", "/a b/c"),
            ("\t a\t", "a"),
            ("\u{feff}a", "a"),
            (".env  # passwords [old", ".env"),
            ("*.key #b", "*.key"),
            (".env #prod/staging.", ".env"),
            (".env #2fa codes", ".env"),
            (".env# passwords", ".env"),
            (r"/Keys\*.pem", "/Keys/*.pem"),
            (r"Docs\(old)\@work\[2025]", "Docs/(old)/@work/[2025]"),
            (r"%USERPROFILE%\Sync\a", "/a"),
            ("/mnt/data/Sync/a", "/a"),
            ("a/ // b", "a/"),
            ("Private, *.key # b", "*.key"),
            (".env;.netrc", ".netrc"),
            ("*.key *.pem", "*.pem"),
            ("*.key ; *.pem", "*.pem"),
            ("a/ ; b", "a/"),
            ("`a b`", "a b"),
            ("- `.env`", ".env"),
        ] {
            assert_eq!(read(line).unwrap().last().unwrap(), meant, "{line}");
        }
        for clean in [
            "/private/",
            "/tmp/a",
            "/home/*/.cache/",
            "~$*",
            "~/",
            "*~",
            "- *",
            "a; b",
            ".*",
            "C#/",
            "Smith, John/",
            "Report *.pdf",
            "*.py,cover",
            "{*.key,*.pem}",
            "*[,.a]",
            "Invoice #12",
            "Invoice #12.pdf",
            "C# notes/",
            "* #*",
            "a \\# b",
            "a\\ #b",
            "\\ a",
            "a\\ ",
            "'90s",
            "*\"*",
            "Flat # B/",
            "*\\**",
            "\\*",
            "/a\\*b/",
            "a\\\\",
            "/Tax \\[2025]/",
            "/Tax [2025-01]/",
            "!a/",
            "Icon\r",
        ] {
            assert_eq!(read(clean).unwrap(), [clean]);
        }
        for unusable in [
            "a/../b",
            "../a",
            "./",
            "/",
            "~/Other/a",
            r"D:\a",
            "key[1",
            "(?i)a",
            "file:///home/me/Sync/a%20b",
            "\"a\", \"b\"",
            "B\u{fffd}ro/",
            "a\0",
            "!./a",
            " !a",
            "!a # b",
            "!a[",
        ] {
            assert!(
                read(unusable).is_err() && check_rule(unusable).is_err(),
                "{unusable}"
            );
        }
    }
}
