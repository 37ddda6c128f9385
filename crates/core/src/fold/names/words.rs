//! Formats a version's author and time for the name of its conflict copy.
//!
//! The text depends only on the version's event, so it is the same on every device.

use std::fmt;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use crate::ledger::{Byline, Item, VerifiedEvent};

/// The maximum length in bytes of the author's name.
const MAX_NAME: usize = 40;

/// `laptop, 20 Dec 14.05`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Words(String);

impl Words {
    /// Returns the words for the files of an event; `None` if it has no byline that can be part of a file's name.
    #[must_use]
    pub fn of(event: &VerifiedEvent) -> Option<Self> {
        let byline = event.body.items.iter().find_map(|item| match item {
            Item::Byline(byline) => Some(byline),
            _ => None,
        })?;
        Self::new(byline, event.header.hlc.wall_ms())
    }

    fn new(byline: &Byline, wall_ms: u64) -> Option<Self> {
        let name = name_for_files(&byline.name)?;
        let offset = Offset::from_seconds(i32::from(byline.utc_offset) * 60).ok()?;
        let time = Timestamp::from_millisecond(i64::try_from(wall_ms).ok()?).ok()?;
        let time = time.to_zoned_datetime(TimeZone::fixed(offset));
        Some(Self(format!("{name}, {}", time.strftime("%-d %b %H.%M"))))
    }
}

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns a device's name without the characters that may not be in a file's name; `None` if nothing remains.
fn name_for_files(name: &str) -> Option<String> {
    let kept: String = name.chars().filter(|c| !is_left_out(*c)).collect();
    let mut end = kept.len().min(MAX_NAME);
    while !kept.is_char_boundary(end) {
        end -= 1;
    }
    let name = kept[..end].trim_matches([' ', '.']);
    (!name.is_empty()).then(|| name.to_owned())
}

/// Returns whether a character is left out of file names.
///
/// Some file systems refuse it, it is not visible or changes the direction of the text, or it delimits the words. The ranges
/// are written out because the properties of characters change with each version of Unicode, and with them the names would.
const fn is_left_out(c: char) -> bool {
    matches!(
        c,
        '\0'..='\x1f'
            | '"' | '(' | ')' | '*' | '/' | ':' | '<' | '>' | '?' | '\\' | '|'
            | '\x7f'..='\u{a0}'
            | '\u{ad}'
            | '\u{61c}'
            | '\u{180e}'
            | '\u{2000}'..='\u{200f}'
            | '\u{2028}'..='\u{202f}'
            | '\u{205f}'..='\u{206f}'
            | '\u{3000}'
            | '\u{e000}'..='\u{f8ff}'
            | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}'
            | '\u{fff0}'..='\u{ffff}'
            | '\u{e0000}'..='\u{10ffff}'
    )
}

#[cfg(test)]
impl From<&str> for Words {
    fn from(words: &str) -> Self {
        Self(words.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME: u64 = 1_797_775_500_000;

    fn words(name: &str, utc_offset: i16, wall_ms: u64) -> Option<String> {
        let name = name.to_owned();
        Words::new(&Byline { name, utc_offset }, wall_ms).map(|words| words.to_string())
    }

    #[test]
    fn words_say_who_and_when_by_the_authors_clock() {
        let cases = [
            ("laptop", 60, "laptop, 20 Dec 15.05"),
            ("laptop", -15 * 60, "laptop, 19 Dec 23.05"),
            (
                "B\u{fc}ro M\u{fc}nchen",
                0,
                "B\u{fc}ro M\u{fc}nchen, 20 Dec 14.05",
            ),
            ("../a/b (x)\n", 0, "ab x, 20 Dec 14.05"),
            ("\u{202e}C:\\nas.", 0, "Cnas, 20 Dec 14.05"),
        ];
        for (name, offset, expected) in cases {
            assert_eq!(words(name, offset, TIME).as_deref(), Some(expected), "{name}");
        }
        let long = words(&"\u{e9}".repeat(100), 0, TIME).unwrap();
        assert_eq!(long, "\u{e9}".repeat(20) + ", 20 Dec 14.05");
    }

    #[test]
    fn no_words_without_a_name_or_a_time() {
        assert_eq!(words(" (/) ", 0, TIME), None);
        assert_eq!(words("laptop", i16::MAX, TIME), None);
        assert_eq!(words("laptop", 0, u64::MAX), None);
        assert_eq!(words("laptop", 0, i64::MAX.unsigned_abs()), None);
    }
}
