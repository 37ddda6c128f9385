//! Patterns that `.gitignore` syntax can express, and their text. Those patterns match bytes, whereas Syncthing's match
//! characters.

/// A part of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Atom {
    Char(char),
    /// One of these ASCII characters, a bit each.
    OneOf(u128),
    /// Any byte but these ASCII characters.
    NoneOf(u128),
    Star,
}

/// The printable ASCII characters.
pub(super) const PRINTABLE: u128 = (1 << 0x7f) - (1 << 0x20);
/// Any byte of a character that is not ASCII.
pub(super) const NOT_ASCII: Atom = Atom::NoneOf(PRINTABLE);

/// A part of a path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Name(Vec<Atom>),
    /// Any number of directories, including none.
    AnyDirs,
}

/// A pattern for a whole path. One that matches at any depth starts with [`Part::AnyDirs`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Glob(pub(super) Vec<Part>);

impl Part {
    pub(super) fn any_name() -> Self {
        Self::Name(vec![Atom::Star])
    }

    /// Returns the only name that matches, if there is just one.
    pub(super) fn literal(&self) -> Option<String> {
        let Self::Name(atoms) = self else { return None };
        let literal = |atom: &Atom| match atom {
            Atom::Char(c) => Some(*c),
            _ => None,
        };
        atoms.iter().map(literal).collect()
    }

    /// Returns `false` only if no name matches both.
    pub(super) fn may_overlap(&self, other: &Self) -> bool {
        self == other || self.literal().is_none() || other.literal().is_none()
    }

    pub(super) fn has_extension(&self) -> bool {
        matches!(self, Self::Name(atoms) if atoms[1..].contains(&Atom::Char('.')))
    }

    fn text(&self) -> String {
        let Self::Name(atoms) = self else {
            return "**".to_owned();
        };
        let mut text = String::new();
        for (index, atom) in atoms.iter().enumerate() {
            match *atom {
                Atom::Char(c) => {
                    let is_special = match c {
                        '#' | '!' => index == 0,
                        ' ' => index + 1 == atoms.len(),
                        _ => "\\*?[{}".contains(c),
                    };
                    text.extend(is_special.then_some('\\').into_iter().chain([c]));
                }
                Atom::OneOf(set) => text += &class(set, ""),
                Atom::NoneOf(0) => text.push('?'),
                Atom::NoneOf(set) => text += &class(set, "!"),
                Atom::Star if index > 0 && atoms[index - 1] == Atom::Star => {}
                Atom::Star => text.push('*'),
            }
        }
        text
    }
}

impl Glob {
    /// Returns the pattern for all entries at the top, which ignores the whole folder.
    pub(super) fn everything() -> Self {
        Self(vec![Part::any_name()])
    }

    pub(super) fn text(&self) -> String {
        let join = |parts: &[Part]| parts.iter().map(Part::text).collect::<Vec<_>>().join("/");
        match &self.0[..] {
            [Part::AnyDirs, name] => name.text(),
            parts @ [Part::AnyDirs, ..] => join(parts),
            parts => format!("/{}", join(parts)),
        }
    }
}

/// Writes a character class. Classes have no escapes, so the characters with a meaning go where they have none.
fn class(set: u128, negation: &str) -> String {
    let has = |c: u8| c < 0x80 && set & (1 << c) != 0;
    let is_plain = |c: &u8| !b"]!^-".contains(c);
    let (mut ranges, mut covered, mut next) = (String::new(), 0_u128, 0);
    while let Some(first) = (next..0x80).filter(is_plain).find(|c| has(*c)) {
        let run = (first..0x80).take_while(|c| has(*c));
        let last = run.filter(is_plain).last().unwrap_or(first);
        ranges.push(first.into());
        if last > first {
            ranges.extend(['-', last.into()]);
        }
        covered |= (first..=last).map(|c| 1 << c).sum::<u128>();
        next = last + 1;
    }
    let rest = |chars: &str| -> String {
        let is_left = |c: &char| set & !covered & (1 << u32::from(*c)) != 0;
        chars.chars().filter(is_left).collect()
    };
    let start = rest("]") + &ranges;
    // A first `!` or `^` would negate the class. DEL stands in for a member.
    let filler = if start.is_empty() { "\u{7f}" } else { "" };
    format!("[{negation}{start}{filler}{}]", rest("!^-"))
}
