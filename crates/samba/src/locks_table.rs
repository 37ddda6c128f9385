//! Parses the table that `smbstatus -L` prints. It quotes nothing, and a name can contain spaces and line breaks.

const GAP: &[u8] = b"   ";
/// The end of a row. `a` is a letter, `9` a digit, and `_` a digit or a space.
const TIME: &[u8] = b"   aaa aaa _9 99:99:99 9999\n";
const READ_DATA: u32 = 1;
const WRITE_OR_APPEND_DATA: u32 = 2 | 4;

/// One handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Row<'t> {
    /// The whole row, which stays the same while the file is open under this name.
    pub(super) text: &'t [u8],
    pub(super) process: &'t str,
    pub(super) for_writing: bool,
    /// Whether it reads the file, and lets nobody else write it.
    pub(super) denies_writing: bool,
    /// The share's path, a gap, and the name.
    place: &'t [u8],
}

impl<'t> Row<'t> {
    /// Returns the possible pairs of a share's path and a name.
    pub(super) fn places(&self) -> impl Iterator<Item = (&'t [u8], &'t [u8])> {
        let place = self.place;
        let gaps = (0..place.len()).filter(move |at| place[*at..].starts_with(GAP));
        gaps.map(move |at| (&place[..at], &place[at + GAP.len()..]))
    }
}

/// Returns `None` for an unknown format, which must not be taken for an idle server.
pub(super) fn parse(text: &[u8]) -> Option<Vec<Row<'_>>> {
    let text = text.trim_ascii_start();
    if text.is_empty() {
        return Some(Vec::new());
    }
    let mut rest = text
        .strip_prefix(b"Locked files:\n")?
        .splitn(3, |byte| *byte == b'\n')
        .nth(2)?;
    let mut rows = Vec::new();
    while !rest.trim_ascii_start().is_empty() {
        let (mut row, start) = head(rest)?;
        let is_end = |end: &usize| {
            let next = &rest[*end..];
            is_time(&rest[end - TIME.len()..*end])
                && (next.trim_ascii_start().is_empty() || head(next).is_some())
        };
        let end = (start + TIME.len()..=rest.len())
            .filter(|end| rest[end - 1] == b'\n')
            .find(is_end)?;
        (row.text, row.place) = (&rest[..end], &rest[start..end - TIME.len()]);
        rows.push(row);
        rest = &rest[end..];
    }
    Some(rows)
}

/// Reads the columns before the share's path; returns where that starts.
fn head(text: &[u8]) -> Option<(Row<'_>, usize)> {
    let start = text
        .iter()
        .position(|byte| b"/\n".contains(byte))
        .filter(|at| text[*at] == b'/')?;
    let mut words = str::from_utf8(&text[..start]).ok()?.split_ascii_whitespace();
    let (process, _uid, denial) = (words.next()?, words.next()?, words.next()?);
    let access = u32::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok()?;
    let row = Row {
        text,
        process,
        for_writing: access & WRITE_OR_APPEND_DATA != 0,
        denies_writing: access & READ_DATA != 0 && !matches!(denial, "DENY_NONE" | "DENY_READ"),
        place: &[],
    };
    Some((row, start))
}

fn is_time(text: &[u8]) -> bool {
    text.iter().zip(TIME).all(|(byte, class)| match class {
        b'a' => byte.is_ascii_alphabetic(),
        b'9' => byte.is_ascii_digit(),
        b'_' => byte.is_ascii_digit() || *byte == b' ',
        _ => byte == class,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOON: &str = "   Mon Jan  4 12:00:00 2027\n";

    fn table(rows: &[(&str, &str)]) -> String {
        let row = |(mode, name): &(&str, &str)| {
            format!("301    989  {mode}   RDWR  LEASE(R)    /srv/sync   {name}{NOON}")
        };
        format!(
            "\nLocked files:\nPid  User(ID)\n----\n{}\n",
            String::from_iter(rows.iter().map(row))
        )
    }

    #[test]
    fn a_handle_matters_if_it_writes_or_denies_writing() {
        let modes = [
            "DENY_NONE 0x12019f",
            "DENY_NONE 0x4",
            "DENY_WRITE 0x89",
            "DENY_NONE 0x89",
            "DENY_ALL 0x80",
        ];
        let text = table(&modes.map(|mode| (mode, "a")));
        let rows = parse(text.as_bytes()).unwrap();
        assert_eq!(
            Vec::from_iter(rows.iter().map(|row| (row.for_writing, row.denies_writing))),
            [
                (true, false),
                (true, false),
                (false, true),
                (false, false),
                (false, false)
            ]
        );
    }

    #[test]
    fn an_unknown_format_is_not_taken_for_an_idle_server() {
        assert_eq!(parse(b"\n"), Some(Vec::new()));
        let whole = table(&[("DENY_NONE 0x3", "a")]);
        for text in ["{}", &whole[..whole.len() - 9], &whole.replace("0x3", "3")] {
            assert_eq!(parse(text.as_bytes()), None, "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_name_is_read(names in prop::collection::vec("(a|é| |   |\n|/b|0x1|   Mon Jan  4 12:00:00 2027\n){1,8}", 1..4)) {
            let text = table(&Vec::from_iter(names.iter().map(|name| ("DENY_NONE 0x3", name.as_str()))));
            let rows = parse(text.as_bytes()).unwrap();
            let found = Vec::from_iter(rows.iter().map(|row| row.places().next().unwrap().1));
            prop_assert_eq!(found, Vec::from_iter(names.iter().map(String::as_bytes)));
            for end in 0..text.len() {
                prop_assert!(parse(&text.as_bytes()[..end]).is_none_or(|rows| rows.len() <= names.len()));
            }
        }
    }
}
