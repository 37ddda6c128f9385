//! Storage in memory, with faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use crate::{Error, Kind, ObjectId, Storage, lock};

#[derive(Default)]
pub(super) struct Memory {
    objects: Arc<Mutex<BTreeMap<ObjectId, Vec<u8>>>>,
    /// Runs before each call, and may fail it.
    gate: Option<Box<dyn Fn() -> Result<(), Error> + Send + Sync>>,
    /// The writes that still succeed, and whether the first that fails stores its object.
    allowance: Mutex<Option<(usize, bool)>>,
    is_offline: Mutex<bool>,
    pub(super) forbids_deletion: AtomicBool,
    pub(super) uploads_late: AtomicBool,
    pub(super) archived: Mutex<BTreeSet<ObjectId>>,
    /// The bytes that fit; 0 for any number.
    pub(super) capacity: AtomicUsize,
    pub(super) pack_listings: AtomicUsize,
    /// The calls of all kinds so far.
    pub(super) requests: AtomicUsize,
}

impl Memory {
    /// Returns another device's access to the same objects.
    pub(super) fn behind(&self, gate: impl Fn() -> Result<(), Error> + Send + Sync + 'static) -> Self {
        Self {
            objects: self.objects.clone(),
            gate: Some(Box::new(gate)),
            ..Self::default()
        }
    }

    fn enter(&self) -> Result<(), Error> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.gate.as_ref().map_or(Ok(()), |gate| gate())
    }

    pub(super) fn objects(&self) -> BTreeMap<ObjectId, Vec<u8>> {
        lock(&self.objects).clone()
    }

    pub(super) fn ids(&self, kind: Kind) -> Vec<ObjectId> {
        lock(&self.objects)
            .keys()
            .copied()
            .filter(|id| id.kind == kind)
            .collect()
    }

    pub(super) fn count(&self) -> usize {
        lock(&self.objects).len()
    }

    pub(super) fn size(&self, kind: Kind) -> usize {
        self.list(kind)
            .unwrap()
            .iter()
            .map(|(_, size)| *size as usize)
            .sum()
    }

    pub(super) fn plant(&self, kind: Kind, bytes: Vec<u8>) -> ObjectId {
        let id = ObjectId::of(kind, &bytes);
        self.replace(id, Some(bytes));
        id
    }

    pub(super) fn replace(&self, id: ObjectId, bytes: Option<Vec<u8>>) -> Option<Vec<u8>> {
        match bytes {
            Some(bytes) => lock(&self.objects).insert(id, bytes),
            None => lock(&self.objects).remove(&id),
        }
    }

    pub(super) fn flip(&self, id: ObjectId, at: usize) {
        lock(&self.objects).get_mut(&id).unwrap()[at] ^= 4;
    }

    pub(super) fn fail_after(&self, allowance: Option<(usize, bool)>) {
        *lock(&self.allowance) = allowance;
    }

    pub(super) fn set_offline(&self, is_offline: bool) {
        *lock(&self.is_offline) = is_offline;
    }
}

impl Storage for Memory {
    fn list(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error> {
        self.enter()?;
        self.pack_listings
            .fetch_add((kind == Kind::Pack).into(), Ordering::Relaxed);
        let objects = lock(&self.objects);
        let all = objects
            .iter()
            .filter(|(id, _)| id.kind == kind)
            .map(|(id, bytes)| (*id, bytes.len() as u64));
        (!*lock(&self.is_offline))
            .then(|| all.collect())
            .ok_or(Error::Offline)
    }

    fn get(&self, id: ObjectId, offset: u64, len: usize) -> Result<Option<Vec<u8>>, Error> {
        self.enter()?;
        assert!(len <= 32 << 20, "an oversized object must not be read");
        let range = offset as usize..offset as usize + len;
        Ok(lock(&self.objects)
            .get(&id)
            .and_then(|bytes| Some(bytes.get(range)?.to_vec())))
    }

    fn put(&self, id: ObjectId, bytes: &[u8]) -> Result<(), Error> {
        self.enter()?;
        let mut allowance = lock(&self.allowance);
        let needed = lock(&self.objects).values().map(Vec::len).sum::<usize>() + bytes.len();
        if (1..needed).contains(&self.capacity.load(Ordering::Relaxed)) {
            return Err(Error::io("write", std::io::ErrorKind::StorageFull));
        }
        let (result, is_stored) = match &mut *allowance {
            Some((0, is_stored)) => (Err(Error::Offline), std::mem::take(is_stored)),
            Some((left, _)) => {
                *left -= 1;
                (Ok(()), true)
            }
            None => (Ok(()), true),
        };
        if is_stored {
            let before = self.replace(id, Some(bytes.to_vec()));
            assert!(before.is_none_or(|it| it == bytes), "an object never changes");
        }
        result
    }

    fn delete(&self, id: ObjectId) -> Result<bool, Error> {
        self.enter()?;
        let is_allowed = !self.forbids_deletion.load(Ordering::Relaxed);
        if is_allowed {
            self.replace(id, None);
        }
        Ok(is_allowed)
    }

    fn archived(&self) -> BTreeSet<ObjectId> {
        lock(&self.archived).clone()
    }

    fn uploads_late(&self) -> bool {
        self.uploads_late.load(Ordering::Relaxed)
    }
}
