//! The saves in memory, and their records.
//!
//! A record is that of an index of old versions, and the last one of a content counts. Its name is the text `1 <flags>[ <gone>]`,
//! where 1 is the format's version, and `gone` is [`Save::gone_ms`]. The flags are, in this order: `e` for an edit, `h` if a member
//! holds the save or it was removed, and `p`, `i` or `r` for its [`Reach`]. The files in the directory show which saves have a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::bundle::{self, Span};
use super::copy::BLOCK;
use super::order::Order;
use crate::installer::versions::INDEX;
use crate::installer::versions::chunks::Recipe;
use crate::installer::versions::index::{Record, Records};
use crate::installer::versions::inventory::if_present;
use crate::vfs::Handle;

/// How a save is stored, with the allocated bytes of its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// It is about to be copied. A file that is changing is likely to be saved again.
    Due {
        is_changing: bool,
    },
    /// Its file changed before it was copied. The next scan finds a newer save, or a new name.
    Outdated,
    /// It did not fit, or had to give way.
    Missing,
    /// A large copy in progress, with the bytes that are reserved for it. It counts and gives way as if it were complete.
    /// After a failed attempt, the save stays [unkept](Table::unkept) meanwhile.
    Copying {
        bytes: u64,
        is_retry: bool,
    },
    Plain(u64),
    Packed(u64),
    /// It counts as much as a plain copy, since it may come to be the only one in its blocks.
    Bundled(Span),
}

impl Form {
    /// Returns whether a copy takes disk space, though it may be in progress.
    pub(super) const fn is_stored(self) -> bool {
        self.is_complete() || matches!(self, Self::Copying { .. })
    }

    pub(super) const fn is_complete(self) -> bool {
        matches!(self, Self::Plain(_) | Self::Packed(_) | Self::Bundled(_))
    }

    pub(super) const fn disk(self) -> u64 {
        match self {
            Self::Copying { bytes, .. } | Self::Plain(bytes) | Self::Packed(bytes) => bytes,
            Self::Bundled(span) => (span.len as u64).next_multiple_of(BLOCK),
            Self::Due { .. } | Self::Outdated | Self::Missing => 0,
        }
    }

    pub(super) fn name(self, content: &ContentHash) -> Option<String> {
        match self {
            Self::Plain(_) => Some(content.to_hex()),
            Self::Packed(_) => Some(recipe_name(content)),
            Self::Bundled(span) => Some(bundle::name(span.bundle)),
            Self::Due { .. } | Self::Outdated | Self::Missing | Self::Copying { .. } => None,
        }
    }
}

pub(super) fn recipe_name(content: &ContentHash) -> String {
    format!("{}+", content.to_hex())
}

/// Whether members may fetch a copy. It becomes `Shared` when one of them holds the content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Shared,
    /// The save has not been in the folder since that was shared.
    Private,
    /// Its path has been ignored since, so the file may be withheld when the rule ends.
    Ignored,
    /// The ledger had this content at its path before, so the file may be withdrawn and withheld. Or its path was deleted
    /// before any member held it.
    Withheld,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Save {
    pub(super) path: RelPath,
    pub(super) saved_ms: u64,
    pub(super) size: u64,
    pub(super) mtime_ns: i64,
    pub(super) mode: u32,
    /// Whether it replaced another content at its path.
    pub(super) is_edit: bool,
    /// Whether a member has confirmed that it has this content.
    pub(super) is_held: bool,
    pub(super) reach: Reach,
    /// When it was found to have left the folder; if its copy was removed after that, the time of the removal.
    pub(super) gone_ms: Option<u64>,
    pub(super) form: Form,
}

impl Save {
    /// Returns whether neither a copy nor a record is needed any more.
    pub(super) const fn is_obsolete(&self) -> bool {
        match (self.reach, self.form) {
            (Reach::Ignored, form) if !form.is_complete() => true,
            (_, form) => self.is_held && matches!(form, Form::Missing),
        }
    }

    pub(super) fn to_record(&self, content: ContentHash) -> Record {
        let flags = [
            (self.is_edit, "e"),
            (self.is_held, "h"),
            (self.reach == Reach::Private, "p"),
            (self.reach == Reach::Ignored, "i"),
            (self.reach == Reach::Withheld, "r"),
        ];
        let flags = flags
            .map(|(is_set, flag)| if is_set { flag } else { "" })
            .concat();
        let gone = self.gone_ms.map(|ms| format!(" {ms}")).unwrap_or_default();
        Record {
            name: format!("1 {flags}{gone}").into_bytes(),
            path: Some(self.path.clone()),
            kept_at_ms: self.saved_ms,
            size: self.size,
            mtime_ns: self.mtime_ns,
            mode: self.mode,
            content: Some(content),
        }
    }

    fn from_record(record: Record) -> Option<(ContentHash, Self)> {
        let mut words = str::from_utf8(&record.name).ok()?.strip_prefix("1 ")?.split(' ');
        let flags = words.next()?;
        let save = Self {
            path: record.path?,
            saved_ms: record.kept_at_ms,
            size: record.size,
            mtime_ns: record.mtime_ns,
            mode: record.mode,
            is_edit: flags.contains('e'),
            is_held: flags.contains('h'),
            reach: match flags.chars().last() {
                Some('p') => Reach::Private,
                Some('i') => Reach::Ignored,
                Some('r') => Reach::Withheld,
                _ => Reach::Shared,
            },
            gone_ms: words.next().and_then(|ms| ms.parse().ok()),
            form: Form::Missing,
        };
        Some((record.content?, save))
    }

    /// Describes a copy whose record is lost. Unless it is packed, it gets its hash as its path.
    fn from_file(dir: &Handle, content: &ContentHash, form: Form) -> Option<Self> {
        let file = dir.open_file(form.name(content)?).ok()?;
        if matches!(form, Form::Packed(_)) {
            return Some(Self::from_record(Recipe::read(&file).ok()?.record?)?.1);
        }
        let stat = file.stat().ok()?;
        Some(Self {
            path: RelPath::parse(content.to_hex()).ok()?,
            saved_ms: u64::try_from(stat.mtime_ns / 1_000_000).unwrap_or_default(),
            size: if let Form::Bundled(span) = form {
                span.len.into()
            } else {
                stat.size
            },
            mtime_ns: stat.mtime_ns,
            mode: stat.mode,
            is_edit: false,
            is_held: false,
            reach: Reach::Private,
            gone_ms: None,
            form,
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Table {
    saves: BTreeMap<ContentHash, Save>,
    pub(super) order: Order,
    /// The saves that are neither stored nor held.
    unkept: BTreeSet<(RelPath, ContentHash)>,
    /// The saves that are due or outdated.
    uncopied: BTreeSet<(RelPath, ContentHash)>,
    /// The allocated bytes of the plain copies and the recipes.
    bytes: u64,
    /// The saves whose last record is out of date.
    pub(super) changed: BTreeSet<ContentHash>,
}

impl Table {
    pub(super) fn read(dir: &Handle) -> io::Result<Self> {
        let mut table = Self::default();
        if let Some(index) = if_present(dir.open_file(INDEX))? {
            for (content, save) in Records::new(&index).filter_map(|(_, record)| Save::from_record(record)) {
                table.set(content, Some(save));
            }
        }
        table.set_forms(dir, stored_forms(dir)?);
        Ok(table)
    }

    /// Makes the table agree with the files that the directory has.
    pub(super) fn set_forms(&mut self, dir: &Handle, forms: BTreeMap<ContentHash, Form>) {
        for (content, _) in self.select(|content, it| it.form.is_stored() && !forms.contains_key(content)) {
            self.update(&content, |save| save.form = Form::Missing);
        }
        for (content, form) in forms {
            let lost = || Save::from_file(dir, &content, form);
            let save = self.saves.get(&content).cloned().or_else(lost);
            self.set(content, save.map(|save| Save { form, ..save }));
        }
    }

    pub(super) fn get(&self, content: &ContentHash) -> Option<&Save> {
        self.saves.get(content)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = (&ContentHash, &Save)> {
        self.saves.iter()
    }

    pub(super) fn select(&self, filter: impl Fn(&ContentHash, &Save) -> bool) -> Vec<(ContentHash, Save)> {
        let selected = self.iter().filter(|(content, save)| filter(content, save));
        selected.map(|(content, save)| (*content, save.clone())).collect()
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn unkept(&self) -> Option<(u64, RelPath)> {
        Some((self.unkept.len() as u64, self.unkept.first()?.0.clone()))
    }

    /// Replaces or removes a save, without marking it as changed.
    pub(super) fn set(&mut self, content: ContentHash, save: Option<Save>) {
        if let Some(old) = self.saves.remove(&content) {
            self.bytes -= old.form.disk();
            self.order.set(content, &old, false, &self.saves);
            let key = (old.path, content);
            self.unkept.remove(&key);
            self.uncopied.remove(&key);
        }
        let Some(save) = save else { return };
        self.bytes += save.form.disk();
        self.order.set(content, &save, true, &self.saves);
        let is_missing = matches!(save.form, Form::Missing | Form::Copying { is_retry: true, .. });
        if is_missing && !save.is_held && !save.is_obsolete() {
            self.unkept.insert((save.path.clone(), content));
        } else if matches!(save.form, Form::Due { .. } | Form::Outdated) {
            self.uncopied.insert((save.path.clone(), content));
        }
        self.saves.insert(content, save);
    }

    pub(super) fn update(&mut self, content: &ContentHash, change: impl FnOnce(&mut Save)) {
        let Some(old) = self.saves.get(content) else {
            return;
        };
        let mut save = old.clone();
        change(&mut save);
        if save.is_obsolete()
            || save
                != (Save {
                    form: save.form,
                    ..old.clone()
                })
        {
            self.changed.insert(*content);
        }
        self.set(*content, Some(save));
    }

    /// Adds a save, which takes over an existing copy of its content. Returns whether it needs a new one.
    pub(super) fn renew(&mut self, content: ContentHash, save: Save) -> bool {
        let stored = self.get(&content).map(|it| it.form).filter(|it| it.is_stored());
        let form = stored.unwrap_or(save.form);
        self.set(content, Some(Save { form, ..save }));
        self.changed.insert(content);
        stored.is_none()
    }

    /// Makes a save without a copy [obsolete](Save::is_obsolete).
    pub(super) fn forget(&mut self, content: ContentHash) {
        self.update(&content, |save| (save.is_held, save.form) = (true, Form::Missing));
    }

    /// Returns a path's saves that have no copy, and that are not obsolete.
    fn unstored_at(&self, path: &RelPath) -> impl Iterator<Item = ContentHash> {
        let range = (path.clone(), ContentHash::new([0; 32]))..=(path.clone(), ContentHash::new([0xff; 32]));
        let saves = self.unkept.range(range.clone()).chain(self.uncopied.range(range));
        saves.map(|(_, content)| *content)
    }

    /// Withholds the saves of a deleted path that no member holds.
    pub(super) fn take_back(&mut self, path: &RelPath) {
        let stored = self
            .order
            .unheld_at(path, false)
            .chain(self.order.unheld_at(path, true));
        for content in Vec::from_iter(stored.chain(self.unstored_at(path))) {
            self.update(&content, |save| {
                if save.reach == Reach::Shared && !save.is_held {
                    save.reach = Reach::Withheld;
                }
            });
        }
    }

    /// Notes that a path has another content now. Its saves whose copy failed are forgotten: the status has named them until now.
    pub(super) fn note_replaced(&mut self, path: &RelPath, now: Option<ContentHash>, now_ms: u64) {
        let stored = self.order.unheld_at(path, false).filter(|it| Some(*it) != now);
        for content in stored.collect::<Vec<_>>() {
            self.update(&content, |save| save.gone_ms = Some(now_ms));
        }
        let replaced =
            (self.unstored_at(path)).filter(|it| Some(*it) != now && self.saves[it].gone_ms.is_none());
        for content in replaced.collect::<Vec<_>>() {
            match self.saves[&content].form {
                // A database can still be copied from its snapshot.
                Form::Due { .. } => self.update(&content, |save| save.gone_ms = Some(now_ms)),
                _ => self.forget(content),
            }
        }
    }
}

/// Lists the complete copies in the directory.
pub(super) fn stored_forms(dir: &Handle) -> io::Result<BTreeMap<ContentHash, Form>> {
    let bundled = |name: &Vec<u8>| {
        let bundle = bundle::parse_name(name)?;
        let slots = bundle::slots(&dir.open_file(name).ok()?, bundle).ok()?;
        Some(
            slots
                .into_iter()
                .flatten()
                .map(|(content, span)| (content, Form::Bundled(span))),
        )
    };
    let form = |name: &Vec<u8>| {
        let (hash, form): (_, fn(u64) -> Form) = match name.strip_suffix(b"+") {
            Some(hash) => (hash, Form::Packed),
            None => (&name[..], Form::Plain),
        };
        let content = ContentHash::from_hex(str::from_utf8(hash).ok()?).ok()?;
        Some((content, form(dir.allocated_at(name))))
    };
    let names = dir.names()?;
    let bundled = names.iter().filter_map(bundled).flatten();
    Ok(bundled.chain(names.iter().filter_map(form)).collect())
}
