//! One rule that derives the name of a lock file from that of its document: `PATTERN for EXTENSION...`.
//!
//! The pattern has one placeholder, and after it at most one `*` for a random part.

/// The part of a document's name that its lock file repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Name,
    /// The name without its extension.
    Stem,
    /// The name, except that Word leaves out the first two characters of a stem of eight or more, and the first of seven.
    Word,
}

const PLACEHOLDERS: [(&str, Part); 3] = [
    ("{name}", Part::Name),
    ("{stem}", Part::Stem),
    ("{word}", Part::Word),
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Convention {
    prefix: String,
    part: Part,
    /// The text between the placeholder and the `*`, if there is one.
    separator: Option<String>,
    suffix: String,
    /// Empty: any.
    extensions: Vec<String>,
    pub(super) keeps_open: bool,
}

impl Convention {
    pub(super) fn parse(text: &str, keeps_open: bool) -> Result<Self, &'static str> {
        let (pattern, extensions) = text.rsplit_once(" for ").unwrap_or((text, ""));
        let split = |(placeholder, part)| Some((pattern.trim().split_once(placeholder)?, part));
        let ((prefix, rest), part) = PLACEHOLDERS
            .into_iter()
            .find_map(split)
            .ok_or("has neither {name} nor {stem}")?;
        let (separator, suffix) = rest
            .split_once('*')
            .map_or((None, rest), |(before, after)| (Some(before), after));
        if [prefix, separator.unwrap_or_default(), suffix]
            .concat()
            .contains(['{', '*', '/'])
        {
            return Err("must be a file name with one placeholder, and at most one * after it");
        }
        if prefix.is_empty() && suffix.is_empty() {
            return Err("must begin or end with fixed text");
        }
        let extensions = extensions
            .split([' ', ','])
            .map(|extension| extension.trim_start_matches(['*', '.']));
        Ok(Self {
            prefix: prefix.to_owned(),
            part,
            separator: separator.map(str::to_owned),
            suffix: suffix.to_owned(),
            extensions: extensions
                .filter(|extension| !extension.is_empty())
                .map(str::to_owned)
                .collect(),
            keeps_open,
        })
    }

    /// Fails unless it applies only to certain extensions. Names such as `*.lck` are too common otherwise.
    pub(super) fn restricted(self) -> Result<Self, &'static str> {
        if self.extensions.is_empty() || self.extensions.concat().contains(['.', '*', '/']) {
            return Err("must end with \"for\" and the documents' extensions");
        }
        if self
            .extensions
            .iter()
            .any(|extension| self.fits(format!("a.{extension}").as_bytes()))
        {
            return Err("matches the documents themselves");
        }
        Ok(self)
    }

    pub(super) fn applies_to(&self, document: &[u8]) -> bool {
        let (_, extension) = split_extension(document);
        self.extensions.is_empty()
            || self
                .extensions
                .iter()
                .any(|known| known.as_bytes().eq_ignore_ascii_case(extension))
    }

    /// Returns whether a name may be that of a lock file.
    pub(super) fn fits(&self, lock: &[u8]) -> bool {
        self.middle(lock).is_some() && self.document_name(lock).is_none_or(|name| self.applies_to(name))
    }

    /// Returns the name of a lock file's document, if the lock file has all of it.
    pub(super) fn document_name<'n>(&self, lock: &'n [u8]) -> Option<&'n [u8]> {
        self.middle(lock)
            .filter(|_| self.part == Part::Name && self.separator.is_none())
    }

    /// Returns the name of a document's lock file, unless it has a random part.
    pub(super) fn lock_name(&self, document: &[u8]) -> Option<Vec<u8>> {
        let parts = [
            self.prefix.as_bytes(),
            self.part_of(document),
            self.suffix.as_bytes(),
        ];
        self.separator.is_none().then(|| parts.concat())
    }

    /// Returns whether a lock file belongs to a document. Case is ignored in patterns with a random part.
    pub(super) fn pairs(&self, lock: &[u8], document: &[u8]) -> bool {
        let (part, lower) = (self.part_of(document), |text| {
            String::from_utf8_lossy(text).to_lowercase()
        });
        self.applies_to(document)
            && self.middle(lock).is_some_and(|middle| match &self.separator {
                None => middle == part,
                Some(separator) => lower(middle).starts_with(&(lower(part) + &separator.to_lowercase())),
            })
    }

    fn middle<'n>(&self, lock: &'n [u8]) -> Option<&'n [u8]> {
        let middle = lock
            .strip_prefix(self.prefix.as_bytes())?
            .strip_suffix(self.suffix.as_bytes())?;
        (!middle.is_empty()).then_some(middle)
    }

    fn part_of<'n>(&self, document: &'n [u8]) -> &'n [u8] {
        match self.part {
            Part::Name => document,
            Part::Stem => split_extension(document).0,
            Part::Word => shortened(document),
        }
    }
}

fn split_extension(name: &[u8]) -> (&[u8], &[u8]) {
    let dot = name.iter().rposition(|byte| *byte == b'.');
    dot.map_or((name, &[]), |dot| (&name[..dot], &name[dot + 1..]))
}

/// Returns the part of a document's name that Microsoft Office uses.
fn shortened(name: &[u8]) -> &[u8] {
    let text = std::str::from_utf8(name).unwrap_or_default();
    let Some((stem, extension)) = text.rsplit_once('.') else {
        return name;
    };
    let extension = extension.to_ascii_lowercase();
    if !extension.starts_with("do") && !["rtf", "odt"].contains(&extension.as_str()) {
        return name;
    }
    // Characters are those of UTF-16.
    let left_out = stem.encode_utf16().count().saturating_sub(6).min(2);
    let mut units = 0;
    let kept = stem.char_indices().find(|(_, character)| {
        let is_kept = units >= left_out;
        units += character.len_utf16();
        is_kept
    });
    kept.map_or(name, |(at, _)| &name[at..])
}
