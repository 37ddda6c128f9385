//! Parses one pattern of a `.stignore`.
//!
//! A pattern matches at any depth unless it starts with `/`, and also matches everything below a directory that it matches. With
//! a trailing `/` it matches only that. `**` also matches slashes, wherever it is.
//!
//! Where [`Glob`]s cannot be exact, those of an ignore pattern match more and those of a `!` pattern match less.

use std::collections::BTreeSet;

use super::glob::{Atom, Glob, NOT_ASCII, PRINTABLE, Part};
use super::order::PatternLine;

/// The maximum number of patterns for one line.
const MAX_GLOBS: usize = 256;
/// The maximum length of a line, and of each of its patterns, in bytes.
pub(super) const MAX_LENGTH: usize = 1000;
/// The number of letters beyond ASCII that `(?i)` is exact for. Each doubles the number of patterns.
const MAX_FOLDED: usize = 4;
/// The maximum number of characters beyond ASCII that a class is expanded to.
const MAX_MEMBERS: usize = 16;
const TOO_COMPLEX: &str = "it is too long or has too many alternatives";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token {
    Atom(Atom),
    /// Any character but these ASCII ones.
    Except(u128),
    Slash,
    Deep,
}

const STAR: Token = Token::Atom(Atom::Star);
/// Any character of several bytes, and some longer texts.
const WIDE: [Token; 3] = [Token::Atom(NOT_ASCII), STAR, Token::Atom(NOT_ASCII)];
const SLASH_BIT: u128 = 1 << b'/';

type Alternatives = Vec<Vec<Token>>;

/// Parses a line that is no comment or directive. `place` names it in notes.
pub(super) fn parse(line: &str, escape: char, place: String) -> PatternLine {
    let (mut text, mut prefixes) = (line, BTreeSet::new());
    while let Some(prefix) = ["!", "(?i)", "(?d)"]
        .into_iter()
        .find(|prefix| text.starts_with(prefix) && prefixes.insert(*prefix))
    {
        text = &text[prefix.len()..];
    }
    let (ignores, folds) = (!prefixes.contains("!"), prefixes.contains("(?i)"));
    let read = |text: &str| {
        let parser = Parser {
            rest: text.chars().rev().collect(),
            escape,
            ignores,
            folds,
            folded: 0,
            inexact: None,
        };
        parser.globs(text)
    };
    let (globs, note) = match read(text) {
        Ok((globs, inexact)) => {
            let effect = if ignores { "ignores" } else { "keeps" };
            let amount = if ignores { "more" } else { "fewer" };
            let note = inexact.map(|why| format!("{why}, so it {effect} {amount} names"));
            (globs, note)
        }
        Err(why) if ignores => {
            let start = text.split(['[', '{', '\0', escape]).next().unwrap_or_default();
            let start: String = start.chars().take(50).collect();
            let wider = read(&format!("{start}*")).map(|(globs, _)| globs);
            let globs = wider.unwrap_or_else(|_| vec![Glob::everything()]);
            let shown = globs.first().map(Glob::text).unwrap_or_default();
            (globs, Some(format!("{why}, so {shown} is ignored instead")))
        }
        Err(why) => (Vec::new(), Some(format!("{why}, so it is left out"))),
    };
    PatternLine {
        place,
        ignores,
        globs,
        note,
    }
}

struct Parser {
    /// The unread characters, the next one last.
    rest: Vec<char>,
    escape: char,
    ignores: bool,
    folds: bool,
    /// The number of letters beyond ASCII that were expanded to both cases.
    folded: usize,
    inexact: Option<&'static str>,
}

impl Parser {
    fn globs(mut self, text: &str) -> Result<(Vec<Glob>, Option<&'static str>), &'static str> {
        if text.is_empty() {
            return Ok((Vec::new(), None));
        }
        if text.len() > MAX_LENGTH {
            return Err(TOO_COMPLEX);
        }
        let is_rooted = self.take('/');
        let mut globs = BTreeSet::new();
        for tokens in self.sequence(false)? {
            for tokens in self.bytewise(&tokens) {
                for glob in self.paths(tokens, is_rooted)? {
                    if glob.text().len() > MAX_LENGTH || (globs.insert(glob) && globs.len() > MAX_GLOBS) {
                        return Err(TOO_COMPLEX);
                    }
                }
            }
        }
        Ok((globs.into_iter().collect(), self.inexact))
    }

    fn take(&mut self, expected: char) -> bool {
        self.rest.pop_if(|c| *c == expected).is_some()
    }

    /// Reads to the end of the line, or of an alternative in braces.
    fn sequence(&mut self, is_in_braces: bool) -> Result<Alternatives, &'static str> {
        let mut all = vec![Vec::new()];
        while let Some(c) = self.rest.pop_if(|c| !is_in_braces || !",}".contains(*c)) {
            let next = match c {
                _ if c == self.escape || c == '\\' => match self.rest.pop() {
                    Some(escaped) => self.literal(escaped)?,
                    None => continue,
                },
                '*' if self.take('*') => {
                    while self.take('*') {}
                    vec![vec![Token::Deep]]
                }
                '*' => vec![vec![STAR]],
                '?' => vec![vec![Token::Except(0)]],
                '[' => self.class()?,
                '{' => self.braces()?,
                _ => self.literal(c)?,
            };
            all = product(all, &next)?;
        }
        Ok(all)
    }

    fn braces(&mut self) -> Result<Alternatives, &'static str> {
        let mut all = self.sequence(true)?;
        while self.take(',') {
            all.extend(self.sequence(true)?);
            if all.len() > MAX_GLOBS {
                return Err(TOO_COMPLEX);
            }
        }
        self.take('}');
        Ok(all)
    }

    fn literal(&mut self, c: char) -> Result<Alternatives, &'static str> {
        let only = |atom| vec![vec![Token::Atom(atom)]];
        let cases = self.cases(c);
        Ok(match c {
            '/' => vec![vec![Token::Slash]],
            '\0' => return Err("it is not text"),
            char::REPLACEMENT_CHARACTER => {
                self.inexact = Some("it is not UTF-8");
                only(if self.ignores { Atom::Star } else { Atom::Char(c) })
            }
            _ if cases.len() == 1 => only(Atom::Char(c)),
            _ if c.is_ascii() => only(Atom::OneOf(bits(&cases))),
            _ if self.folded < MAX_FOLDED => {
                self.folded += 1;
                cases.into_iter().flat_map(|c| only(Atom::Char(c))).collect()
            }
            _ => {
                self.inexact = Some("(?i) is exact only for four letters that are not ASCII");
                if self.ignores {
                    vec![vec![Token::Atom(NOT_ASCII); c.len_utf8()]]
                } else {
                    only(Atom::Char(c))
                }
            }
        })
    }

    /// Returns the characters that match this one.
    fn cases(&self, c: char) -> BTreeSet<char> {
        let others = [c.to_lowercase().to_string(), c.to_uppercase().to_string()];
        let others = others.into_iter().filter_map(|other| other.parse().ok());
        others.filter(|_| self.folds).chain([c]).collect()
    }

    /// Reads a class. Syncthing has either one range or a list, in which `-` is a character; further ranges are accepted here.
    fn class(&mut self) -> Result<Alternatives, &'static str> {
        let is_negated = self.take('!');
        let has_ranges = self.rest.iter().rev().nth(1) == Some(&'-');
        let mut members = BTreeSet::new();
        while !self.take(']') {
            let mut first = self.rest.pop().ok_or("a [ is not closed")?;
            if first == self.escape || first == '\\' {
                first = self.rest.pop().ok_or("a [ is not closed")?;
            }
            let is_range = has_ranges && matches!(self.rest[..], [.., last, '-'] if last != ']');
            let last = (is_range && self.take('-')).then(|| self.rest.pop()).flatten();
            // More than ASCII and `MAX_MEMBERS` are not needed.
            let range = (first..=last.unwrap_or(first)).take(256);
            members.extend(range.flat_map(|c| self.cases(c)));
        }
        let ascii = bits(&members) & PRINTABLE & !SLASH_BIT;
        members.retain(|c| !c.is_ascii());
        if !members.is_empty() && (is_negated || members.len() > MAX_MEMBERS) {
            self.inexact = Some("a class with these characters cannot be translated");
        }
        if is_negated {
            return Ok(vec![vec![Token::Except(ascii)]]);
        }
        let mut all = Vec::from_iter((ascii != 0).then(|| vec![Token::Atom(Atom::OneOf(ascii))]));
        if members.len() <= MAX_MEMBERS {
            all.extend(members.into_iter().map(|c| vec![Token::Atom(Atom::Char(c))]));
        } else if self.ignores {
            all.push(WIDE.to_vec());
        }
        Ok(all)
    }

    /// Replaces the tokens for one character, which may have several bytes. A `!` pattern matches only ASCII there. An ignore
    /// pattern gets a further alternative for each token that may be the first to match something else.
    fn bytewise(&self, tokens: &[Token]) -> impl Iterator<Item = Vec<Token>> {
        let is_except = move |index: &usize| self.ignores && matches!(tokens[*index], Token::Except(_));
        let alternative = move |first_wide: usize| {
            let replace = |(index, token): (usize, &Token)| match *token {
                Token::Except(set) if !self.ignores => {
                    vec![Token::Atom(Atom::OneOf(PRINTABLE & !set & !SLASH_BIT))]
                }
                Token::Except(_) if index == first_wide => WIDE.to_vec(),
                Token::Except(set) if index > first_wide => vec![Token::Atom(Atom::NoneOf(set)), STAR],
                Token::Except(set) => vec![Token::Atom(Atom::NoneOf(set))],
                other => vec![other],
            };
            tokens.iter().enumerate().flat_map(replace).collect()
        };
        let firsts = (0..tokens.len()).filter(is_except).chain([tokens.len()]);
        firsts.map(alternative)
    }

    /// Splits tokens into names, and replaces each `**`.
    fn paths(&self, mut tokens: Vec<Token>, mut is_rooted: bool) -> Result<Vec<Glob>, &'static str> {
        match tokens[..] {
            [Token::Deep, Token::Slash, ..] if !is_rooted => drop(tokens.drain(..2)),
            // `/**/a` does not match at the top.
            [Token::Deep, Token::Slash, ..] if self.ignores => drop(tokens.splice(..0, [STAR, Token::Slash])),
            [Token::Deep, Token::Slash, ..] => {}
            [Token::Deep, ..] => (tokens[0], is_rooted) = (STAR, false),
            _ => {}
        }
        // What is below a match is matched anyway.
        match tokens.last_mut() {
            Some(last @ Token::Deep) => *last = STAR,
            Some(Token::Slash) | None => tokens.push(STAR),
            Some(_) => {}
        }
        if tokens.iter().all(|token| *token == STAR) {
            return Ok(vec![Glob::everything()]);
        }
        let mut all = vec![Vec::from_iter((!is_rooted).then_some(Part::AnyDirs))];
        for name in tokens.split(|token| *token == Token::Slash) {
            let next = match name {
                [] => return Ok(Vec::new()),
                // Whether Syncthing's `a/**/b` matches `a/b` depends on the rest of the pattern.
                [Token::Deep] if self.ignores => vec![vec![Part::AnyDirs]],
                [Token::Deep] => vec![vec![Part::any_name(), Part::AnyDirs]],
                _ => names(name)?,
            };
            all = product(all, &next)?;
        }
        Ok(all.into_iter().map(Glob).collect())
    }
}

/// Expands a name with `**` in it: `a**b` is `a*b` or `a*/**/*b`.
fn names(tokens: &[Token]) -> Result<Vec<Vec<Part>>, &'static str> {
    let mut all = vec![Vec::new()];
    for token in tokens {
        let next = match token {
            Token::Deep => vec![vec![STAR], vec![STAR, Token::Slash, STAR]],
            other => vec![vec![*other]],
        };
        all = product(all, &next)?;
    }
    let atom = |token: &Token| match token {
        Token::Atom(atom) => Some(*atom),
        _ => None,
    };
    let parts = |tokens: Vec<Token>| {
        let names = tokens.split(|token| *token == Token::Slash);
        let names = names.map(|name| Part::Name(name.iter().filter_map(atom).collect()));
        names.flat_map(|name| [Part::AnyDirs, name]).skip(1).collect()
    };
    Ok(all.into_iter().map(parts).collect())
}

/// Returns each of `starts` followed by each of `ends`.
fn product<T: Clone>(mut starts: Vec<Vec<T>>, ends: &[Vec<T>]) -> Result<Vec<Vec<T>>, &'static str> {
    if starts.len() * ends.len() > MAX_GLOBS {
        return Err(TOO_COMPLEX);
    }
    if let [end] = ends {
        starts.iter_mut().for_each(|start| start.extend_from_slice(end));
        return Ok(starts);
    }
    let extended = |start: Vec<T>| ends.iter().map(move |end| [&start[..], end].concat());
    Ok(starts.into_iter().flat_map(extended).collect())
}

fn bits(members: &BTreeSet<char>) -> u128 {
    let ascii = members.iter().filter(|c| c.is_ascii());
    ascii.map(|c| 1 << u32::from(*c)).sum()
}
