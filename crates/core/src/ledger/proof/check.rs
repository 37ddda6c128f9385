//! Verifies a proof, using only its bytes and the group's id.

use super::wire::{Committed, Link, Newest, Past, Power, Proof, Signed, Witness};
use super::{Member, ProofError, Sighting, Statement, Step};
use crate::access::{GrantFlags, Role, Scopes, level};
use crate::encoding;
use crate::ids::{DeviceId, Dot, EventId, GroupId};
use crate::ledger::event::{EventKind, Header, ItemProof, Seen};
use crate::ledger::grant_message;
use crate::ledger::item::{Grant, GrantVia, Item, Put};
use crate::merkle::{self, Hash};
use crate::signature;

/// Verifies a proof file. `genesis` is the group's id, which the reader must have obtained from a trusted source.
///
/// # Errors
/// One of [`ProofError`]; then the file proves nothing.
pub fn check(bytes: &[u8], genesis: GroupId) -> Result<Statement, ProofError> {
    let proof = Proof::from_bytes(bytes)?;
    let mut chain = Chain::new(genesis);
    for link in &proof.links {
        chain.add(link)?;
    }
    let shown = chain.link(&proof.shown)?;
    let log_size = match &proof.newest {
        Some(newest) => chain.newest(newest, &shown)?,
        None => shown.header.seq.saturating_add(1),
    };
    let seen_by: Vec<Sighting> = proof
        .witnesses
        .iter()
        .map(|witness| chain.witness(witness, &shown))
        .collect::<Result<_, _>>()?;
    let in_order = |pair: &[Sighting]| pair[0].member.device < pair[1].member.device;
    if !seen_by.windows(2).all(in_order) || chain.links.iter().any(|link| !link.used) {
        return Err(ProofError::Unused);
    }
    Ok(Statement {
        group: genesis,
        event: shown.id,
        dot: shown.dot(),
        hlc: shown.header.hlc,
        wall_ms: shown.header.wall_ms,
        author: shown.by,
        item: shown.item,
        log_size,
        chain: chain.links.into_iter().map(Done::into_step).collect(),
        seen_by,
    })
}

/// An event with the index of one of its items.
pub(super) type EventItem<'a> = (&'a Header, EventId, Option<u32>);

/// The verified links.
#[derive(Debug)]
pub(super) struct Chain {
    pub(super) group: GroupId,
    pub(super) links: Vec<Done>,
}

/// A verified link.
#[derive(Debug)]
pub(super) struct Done {
    pub(super) header: Header,
    pub(super) id: EventId,
    pub(super) index: u32,
    pub(super) item: Item,
    by: Member,
    used: bool,
}

/// A verified header, and the membership of its author.
struct Speaker {
    header: Header,
    id: EventId,
    by: Member,
}

impl Chain {
    pub(super) const fn new(group: GroupId) -> Self {
        Self {
            group,
            links: Vec::new(),
        }
    }

    /// Verifies a link and adds it.
    pub(super) fn add(&mut self, link: &Link) -> Result<(), ProofError> {
        let done = self.link(link)?;
        if !matches!(
            done.item,
            Item::Genesis(_) | Item::Grant(_) | Item::Invite(_) | Item::Voters(_) | Item::LockGrant(_)
        ) {
            return Err(ProofError::Unused);
        }
        self.links.push(done);
        Ok(())
    }

    /// Verifies that the author of a link signed it and had the permission.
    pub(super) fn link(&mut self, link: &Link) -> Result<Done, ProofError> {
        let speaker = self.speaker(&link.signed, Some(link.index))?;
        encoding::check(&link.item)?;
        let proof = ItemProof {
            salt: link.salt,
            item: link.item.clone(),
            path: link.path.clone(),
        };
        if !proof.holds(link.index, &speaker.header) {
            return Err(ProofError::Item);
        }
        let item = Item::from_bytes(&link.item)?;
        let Speaker { header, id, by } = speaker;
        let rests_on = link.rests_on.as_ref();
        let at = (&header, id, Some(link.index));
        let founding = header.kind == EventKind::Genesis;
        let admin = founding || header.kind == EventKind::Admin;
        let work = header.kind == EventKind::Work;
        let allowed = match &item {
            Item::Grant(grant) if admin => self.may_grant(grant, &by, rests_on, at)?,
            Item::LockGrant(grant) if work => self.may_lock(grant, &by, rests_on, at)?,
            Item::LockEnd(_) | Item::LockBreak(_) if work => self.may_end(&item, &by, rests_on, at)?,
            _ if rests_on.is_some() => return Err(ProofError::Unused),
            Item::Genesis(_) => founding,
            Item::Invite(invite) if admin => {
                invite.role != Role::Owner
                    && by.role.may_give(invite.role)
                    && invite.scopes.within(&by.scopes)
            }
            Item::Revoke(_) | Item::Cancel { .. } | Item::Person { .. } if admin => by.role >= Role::Admin,
            Item::Name(_) => admin,
            Item::Policy { .. } => admin && by.role == Role::Owner,
            Item::Voters(voters) => {
                admin && by.role == Role::Owner && voters.next(by.device).is_well_formed()
            }
            Item::Put(Put { path, .. }) | Item::Del { path, .. } | Item::Discard { path, .. } => {
                work && by.role.may_write() && by.scopes.covers(path)
            }
            Item::Reviewed { .. } | Item::Byline(_) => work && by.role.may_write(),
            _ => false,
        };
        if !allowed {
            return Err(ProofError::Role);
        }
        Ok(Done {
            header,
            id,
            index: link.index,
            item,
            by,
            used: false,
        })
    }

    fn may_grant(
        &mut self,
        grant: &Grant,
        by: &Member,
        invite: Option<&Power>,
        at: EventItem<'_>,
    ) -> Result<bool, ProofError> {
        let (key, sig) = match (&grant.via, invite) {
            (GrantVia::Author, None) => return Ok(may_give(by, grant)),
            (GrantVia::Invite { key, sig }, Some(_)) => (key, sig),
            _ => return Err(ProofError::Power),
        };
        let message = grant_message(&self.group, &grant.device);
        let redeemed = self.reach(invite, at)?;
        let given = matches!(&redeemed.item, Item::Invite(invite) if invite.key == *key
            && grant.role <= invite.role && grant.scopes.within(&invite.scopes));
        let redeemer = (level(by.role) <= 1 || by.flags.admit) && level(by.role) <= level(grant.role);
        let plain = grant.flags == GrantFlags::default();
        Ok(given && redeemer && plain && signature::holds(key, sig, &message))
    }

    /// Verifies a signature, and determines the role of its author.
    fn speaker(&mut self, signed: &Signed, index: Option<u32>) -> Result<Speaker, ProofError> {
        let header = Header::from_bytes(&signed.header)?;
        let id = EventId::new(merkle::leaf_hash(&signed.header));
        let founding = header.kind == EventKind::Genesis;
        if founding && id.as_group() != self.group {
            return Err(ProofError::OtherGroup);
        }
        if !header.is_signed(&signed.header, &signed.signature, &self.group) {
            return Err(ProofError::Signature);
        }
        let device = header.author;
        let by = if founding && signed.power.is_none() {
            owner(device)
        } else if founding {
            return Err(ProofError::Unused);
        } else {
            let link = self.reach(signed.power.as_ref(), (&header, id, index))?;
            granted(link, device).ok_or(ProofError::Power)?
        };
        Ok(Speaker { header, id, by })
    }

    /// Returns the link on which a permission is based; it must precede `at`.
    pub(super) fn reach(&mut self, power: Option<&Power>, at: EventItem<'_>) -> Result<&Done, ProofError> {
        let power = power.ok_or(ProofError::Power)?;
        let number = usize::try_from(power.link).map_err(|_| ProofError::Power)?;
        let link = self.links.get_mut(number).ok_or(ProofError::Power)?;
        if !is_past(&power.past, at, link) {
            return Err(ProofError::Past);
        }
        link.used = true;
        Ok(link)
    }

    /// Verifies the author's newest header; returns the size of its log.
    fn newest(&self, newest: &Newest, shown: &Done) -> Result<u64, ProofError> {
        let header = Header::from_bytes(&newest.header)?;
        if !header.is_signed(&newest.header, &newest.signature, &self.group) {
            return Err(ProofError::Signature);
        }
        if header.author != shown.header.author || !commits(&header, shown.id, shown.header.seq, &newest.path)
        {
            return Err(ProofError::Log);
        }
        Ok(header.seq.saturating_add(1))
    }

    fn witness(&mut self, witness: &Witness, shown: &Done) -> Result<Sighting, ProofError> {
        let speaker = self.speaker(&witness.signed, None)?;
        let Speaker { header, id, by } = speaker;
        let had_event = had_event(&header, (&shown.header, shown.id), witness.tip.as_ref());
        if by.device == shown.header.author || !had_event {
            return Err(ProofError::Past);
        }
        Ok(Sighting {
            member: by,
            event: id,
            wall_ms: header.wall_ms,
        })
    }
}

impl Done {
    pub(super) fn dot(&self) -> Dot {
        Dot {
            device: self.header.author.short(),
            seq: self.header.seq,
            item: self.index,
        }
    }

    fn into_step(self) -> Step {
        Step {
            by: self.by,
            item: self.item,
            event: self.id,
            wall_ms: self.header.wall_ms,
        }
    }
}

/// Returns the membership that a link grants to a device.
fn granted(link: &Done, device: DeviceId) -> Option<Member> {
    match &link.item {
        Item::Genesis(_) if link.header.author == device => Some(owner(device)),
        Item::Genesis(genesis) if genesis.recovery == *device.as_bytes() => Some(owner(device)),
        Item::Grant(grant) if grant.device == device => Some(Member {
            device,
            name: grant.name.clone(),
            role: grant.role,
            scopes: grant.scopes.clone(),
            flags: grant.flags,
        }),
        _ => None,
    }
}

/// Returns the membership of an owner according to the Genesis event, which contains no device name.
fn owner(device: DeviceId) -> Member {
    Member {
        device,
        name: String::new(),
        role: Role::Owner,
        scopes: Scopes::whole(),
        flags: GrantFlags::default(),
    }
}

/// Returns whether a member may create a Grant by its own authority.
fn may_give(by: &Member, grant: &Grant) -> bool {
    let flags = by.role == Role::Owner || !(grant.flags.archive || grant.flags.voter);
    flags && by.role.may_give(grant.role) && grant.scopes.within(&by.scopes)
}

/// Returns whether `past` proves that a link precedes an event, or an item of it.
fn is_past(past: &Past, (header, id, index): EventItem<'_>, link: &Done) -> bool {
    let own = link.header.author == header.author;
    match past {
        Past::Own(path) if own && link.id == id => {
            path.is_empty() && index.is_some_and(|index| link.index < index)
        }
        Past::Own(path) => own && commits(header, link.id, link.header.seq, path),
        Past::Other { sight, tip } => {
            let event = (&link.header, link.id);
            let had_event = match sight {
                None => had_event(header, event, tip.as_ref()),
                Some(sight) => earlier(header, sight).is_some_and(|own| had_event(&own, event, tip.as_ref())),
            };
            !own && had_event
        }
    }
}

/// Returns the decoded earlier header, if it belongs to the same log.
fn earlier(header: &Header, sight: &Committed) -> Option<Header> {
    let own = Header::from_bytes(&sight.header).ok()?;
    let id = EventId::new(merkle::leaf_hash(&sight.header));
    (own.author == header.author && commits(header, id, own.seq, &sight.path)).then_some(own)
}

/// Returns whether the author of `header` had an event of another device; `tip` is the newest event that it had, if that is a
/// different one.
///
/// The witness confirms the id of the tip, and the tip's `prev_root` confirms the event, so the tip needs no signature.
fn had_event(header: &Header, (event, id): (&Header, EventId), tip: Option<&Committed>) -> bool {
    let Some(seen) = covering(header, event) else {
        return false;
    };
    let Some(tip) = tip else {
        return seen.next_seq == event.seq.saturating_add(1) && seen.id16 == id.id16();
    };
    let Ok(newer) = Header::from_bytes(&tip.header) else {
        return false;
    };
    let tip_id = EventId::new(merkle::leaf_hash(&tip.header));
    newer.author == event.author
        && newer.seq.checked_add(1) == Some(seen.next_seq)
        && tip_id.id16() == seen.id16
        && commits(&newer, id, event.seq, &tip.path)
}

/// Returns the entry of `seen` that covers an event.
pub(super) fn covering<'a>(header: &'a Header, event: &Header) -> Option<&'a Seen> {
    let short = event.author.short();
    let mut seen = header.seen.iter();
    seen.find(|seen| seen.device == short && seen.next_seq > event.seq)
}

/// Returns whether the log of a header contains this event at this position before the header.
fn commits(header: &Header, id: EventId, seq: u64, path: &[Hash]) -> bool {
    merkle::verify_inclusion(id.as_bytes(), seq, header.seq, path, &header.prev_root)
}
