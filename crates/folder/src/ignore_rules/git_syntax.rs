//! Translates patterns from git's syntax to that of the library, which differs: the library treats `{a,b}` as alternatives and
//! does not support `[:digit:]`. At the end of a pattern, git removes only spaces, unless they are escaped by a backslash, while
//! the library removes all white space except one escaped space.

/// Returns a pattern without the trailing spaces that git removes.
pub(super) fn without_spaces(pattern: &str) -> &str {
    let mut end = 0;
    let mut chars = pattern.char_indices();
    while let Some((at, c)) = chars.next() {
        let escaped = if c == '\\' { chars.next() } else { None };
        let (at, last) = escaped.unwrap_or((at, c));
        if escaped.is_some() || c != ' ' {
            end = at + last.len_utf8();
        }
    }
    &pattern[..end]
}

/// Returns the pattern that has the same meaning for the library as this one for git.
pub(super) fn translate(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut last_at = 0;
    let mut rest = without_spaces(pattern);
    while let Some(c) = rest.chars().next() {
        last_at = out.len();
        let len = match c {
            // Escaped characters stay escaped.
            '\\' => 1 + rest[1..].chars().next().map_or(0, char::len_utf8),
            '[' => {
                rest = class(rest, &mut out);
                continue;
            }
            '{' | '}' => {
                out.push('\\');
                1
            }
            _ => c.len_utf8(),
        };
        out.push_str(&rest[..len]);
        rest = &rest[len..];
    }
    if out.ends_with(char::is_whitespace) && !out.ends_with(' ') {
        // A single alternative in braces preserves the white space.
        out.insert(last_at, '{');
        out.push('}');
    }
    out
}

/// Translates the character class at the start of a pattern, and returns the rest. An unclosed class is left unchanged, so that
/// the library reports the error.
fn class<'p>(pattern: &'p str, out: &mut String) -> &'p str {
    let mut at = 1;
    if pattern[at..].starts_with(['!', '^']) {
        at += 1;
    }
    // At this position, `]` does not close the class.
    if pattern[at..].starts_with(']') {
        at += 1;
    }
    out.push_str(&pattern[..at]);
    let mut rest = &pattern[at..];
    while let Some(c) = rest.chars().next() {
        let named = rest.strip_prefix("[:").and_then(|named| named.split_once(":]"));
        if let Some((range, after)) = named.and_then(|(name, after)| Some((range_of(name)?, after))) {
            out.push_str(range);
            rest = after;
            continue;
        }
        out.push(c);
        rest = &rest[c.len_utf8()..];
        if c == ']' {
            break;
        }
    }
    rest
}

/// Returns the characters of a named class. None of them starts with a character that would negate the whole class.
fn range_of(name: &str) -> Option<&'static str> {
    Some(match name {
        "alnum" => "0-9A-Za-z",
        "alpha" => "A-Za-z",
        "blank" => " \t",
        "cntrl" => "\u{1}-\u{1f}\u{7f}",
        "digit" => "0-9",
        "graph" => "\"-~!",
        "lower" => "a-z",
        "print" => " -~",
        "punct" => ":-@[-`{-~!-/",
        "space" => "\t-\r ",
        "upper" => "A-Z",
        "xdigit" => "0-9A-Fa-f",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn braces_are_characters_and_named_classes_are_ranges() {
        for (pattern, expect) in [
            ("secret{1,2}.txt", "secret\\{1,2\\}.txt"),
            ("a\\{b", "a\\{b"),
            ("[[:digit:]]x", "[0-9]x"),
            ("[![:punct:]_]{", "[!:-@[-`{-~!-/_]\\{"),
            ("[]{}]", "[]{}]"),
            ("[[:nothing:]]", "[[:nothing:]]"),
            ("\u{e9}\\", "\u{e9}\\"),
            ("[open{", "[open{"),
            ("tab\t", "tab{\t}"),
            ("tab\\\t ", "tab{\\\t}"),
            ("a\tb \u{a0}", "a\tb {\u{a0}}"),
            ("spaces  ", "spaces"),
            ("kept\\   ", "kept\\ "),
            ("backslash\\\\ ", "backslash\\\\"),
        ] {
            assert_eq!(translate(pattern), expect);
        }
    }
}
