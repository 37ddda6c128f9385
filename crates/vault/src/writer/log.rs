//! Writes records to log objects.

use p2p_sync_core::ledger::SignedEvent;

use super::{COPIES, Content, Source, Writer, each_event};
use crate::Error;
use crate::index::Trust;
use crate::object::Sealer;
use crate::record::{self, MANIFEST_PAGE, MAX_LIST, MAX_RECORDS, Mark, Record, Signed};
use crate::storage::{Kind, Name, ObjectId};

/// A log object ends with the record that takes it to this size, and an Events record with the event that does.
const TARGET_SIZE: usize = 4 << 20;

/// The records of the next log object.
pub(super) struct Batch {
    records: Vec<Signed>,
    size: usize,
    copies: u32,
}

impl Batch {
    pub(super) const fn new(copies: u32) -> Self {
        Self {
            records: Vec::new(),
            size: 0,
            copies,
        }
    }
}

impl Writer {
    pub(super) fn log(&self, source: &dyn Source, record: &Record, batch: &mut Batch) -> Result<(), Error> {
        self.log_signed(source, record.sign(&self.signer, self.group, self.now_ms), batch)
    }

    pub(super) fn mark(
        &self,
        source: &dyn Source,
        mark: Mark,
        names: impl Iterator<Item = Name>,
        batch: &mut Batch,
    ) -> Result<(), Error> {
        let names = Vec::from_iter(names);
        names
            .chunks(MAX_LIST)
            .try_for_each(|some| self.log(source, &Record::Marked(mark, some.to_vec()), batch))
    }

    pub(super) fn log_signed(
        &self,
        source: &dyn Source,
        signed: Signed,
        batch: &mut Batch,
    ) -> Result<(), Error> {
        batch.size += signed.record.len();
        batch.records.push(signed);
        match batch.size >= TARGET_SIZE || batch.records.len() == MAX_RECORDS {
            true => self.flush(source, batch),
            false => Ok(()),
        }
    }

    pub(super) fn flush(&self, source: &dyn Source, batch: &mut Batch) -> Result<(), Error> {
        let Batch { records, copies, .. } = std::mem::replace(batch, Batch::new(batch.copies));
        if records.is_empty() {
            return Ok(());
        }
        let opened = records.iter().map(|signed| signed.open(self.group));
        let opened = opened.collect::<Result<Vec<_>, _>>().map_err(|_| Error::Seal)?;
        let (key, payload) = (self.key(source)?, record::encode_payload(&records));
        for _ in 0..copies {
            let bytes = Sealer::new(Kind::Log, &key, self.group, 0)?.finish(&payload)?;
            let id = ObjectId::of(Kind::Log, &bytes);
            self.storage.put(id, &bytes)?;
            self.index.together(|| {
                self.index.add_object(id, bytes.len(), None, self.observed_ms)?;
                for (signed, record) in records.iter().zip(&opened) {
                    self.index.add_copy(signed.id(), id.name)?;
                    // Another writer's record is a copy of one that the index has.
                    if signed.writer == self.me() {
                        self.index.add_record(record, signed.writer, Trust::Writer)?;
                    }
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Describes the new packs, and adds the manifests of these contents.
    pub(super) fn log_contents(
        &self,
        source: &dyn Source,
        contents: &[Content],
        batch: &mut Batch,
    ) -> Result<(), Error> {
        for no in self.index.unlogged_packs()? {
            self.log(source, &Record::Pack(self.index.pack(no)?), batch)?;
        }
        for &Content { hash: content, size } in contents {
            if self.index.chunks_of(content, size)?.is_none()
                && let Some(manifest) = source.manifest(content).filter(|it| it.size() == size)
            {
                for (first, page) in (0..)
                    .step_by(MANIFEST_PAGE)
                    .zip(manifest.chunks().chunks(MANIFEST_PAGE))
                {
                    self.log(
                        source,
                        &Record::Manifest {
                            content,
                            first,
                            hashes: page.to_vec(),
                        },
                        batch,
                    )?;
                }
            }
        }
        Ok(())
    }

    /// Adds the events that the vault lacks. Their order of arrival keeps the log free of gaps after any interruption.
    pub(super) fn log_events(
        &self,
        source: &dyn Source,
        range: (u64, u64),
        record: fn(Vec<SignedEvent>) -> Record,
        batch: &mut Batch,
    ) -> Result<(), Error> {
        let (mut events, mut size) = (Vec::new(), 0);
        each_event(source, range, |_, event| {
            if !self.index.has_event(event.id())? {
                size += event.len();
                events.push(event);
            }
            if size >= TARGET_SIZE {
                size = 0;
                self.log(source, &record(std::mem::take(&mut events)), batch)?;
            }
            Ok(())
        })?;
        match events.is_empty() {
            true => Ok(()),
            false => self.log(source, &record(events), batch),
        }
    }

    /// Stores a second copy of each record that has only one.
    pub(super) fn restore_copies(&self, source: &dyn Source) -> Result<(), Error> {
        for (id, size) in self.index.only_copies()? {
            let mut batch = Batch::new(COPIES - 1);
            // If it was damaged meanwhile, the next verification finds that.
            for signed in self.read_log(id, size)?.unwrap_or_default().0 {
                if self.index.count_copies(signed.id())? == 1 && signed.open(self.group).is_ok() {
                    batch.records.push(signed);
                }
            }
            self.flush(source, &mut batch)?;
        }
        Ok(())
    }
}
