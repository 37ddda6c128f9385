//! Events and items as JSON.

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use serde::Serialize;

use crate::text::{JsonPath, hex};
use crate::view::policy::PolicyJson;
use crate::view::version::{self, MergeJson};
use crate::view::{DeviceJson, role};

#[derive(Debug, Serialize)]
pub(in crate::commands::ledger) struct EventJson {
    id: String,
    author: DeviceJson,
    author_role: Option<&'static str>,
    role_then: Option<&'static str>,
    void: bool,
    seq: u64,
    time: Option<String>,
    hlc: String,
    kind: &'static str,
    items_total: u32,
    items: Vec<JudgedJson>,
    arrival: u64,
}

/// An item, and whether it counts.
#[derive(Debug, Serialize)]
struct JudgedJson {
    #[serde(flatten)]
    item: ItemJson,
    void: bool,
}

#[derive(Debug, Serialize)]
pub(in crate::commands::ledger) struct ItemJson {
    index: u32,
    #[serde(flatten)]
    what: WhatJson,
}

#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum WhatJson {
    Reviewed {
        device: String,
        size: u64,
        restore: bool,
    },
    Genesis {
        name: String,
        recovery_key: String,
    },
    Grant {
        device: String,
        name: String,
        role: Option<&'static str>,
        invite_key: Option<String>,
        scopes: Vec<JsonPath>,
        person: Option<String>,
    },
    Invite {
        key: String,
        role: Option<&'static str>,
        expires_at: Option<String>,
        max_uses: u32,
        scopes: Vec<JsonPath>,
        person: Option<String>,
    },
    Person {
        device: String,
        person: Option<String>,
    },
    Revoke {
        device: String,
        reason: String,
        keep: Option<Vec<HeadJson>>,
    },
    Cancel {
        key: String,
    },
    Name {
        name: String,
    },
    Put(Box<PutJson>),
    Del {
        #[serde(flatten)]
        path: JsonPath,
        base: Vec<String>,
        moved_to: Option<JsonPath>,
    },
    Discard {
        #[serde(flatten)]
        path: JsonPath,
        dropped: Vec<String>,
    },
    LockGrant {
        epoch: u64,
        number: u64,
        resources: Vec<JsonPath>,
        durable: bool,
        until: Option<String>,
        note: String,
        voters: Vec<String>,
    },
    LockEnd {
        grant: String,
        lapsed: bool,
    },
    Voters {
        epoch: u64,
        voters: Vec<String>,
        forced: bool,
        sealed: Vec<String>,
        locks: u32,
    },
    Policy(PolicyJson),
    LockBreak {
        grant: String,
        reason: String,
    },
    DirMove {
        from: JsonPath,
        to: JsonPath,
    },
    Other {
        tag: u64,
    },
}

#[derive(Debug, Serialize)]
struct HeadJson {
    size: u64,
    root: String,
}

#[derive(Debug, Serialize)]
struct PutJson {
    #[serde(flatten)]
    path: JsonPath,
    kind: &'static str,
    size: u64,
    content: Option<String>,
    target: Option<JsonPath>,
    mode: String,
    mtime_ns: i64,
    base: Vec<String>,
    import: bool,
    metadata: bool,
    moved_from: Option<JsonPath>,
    #[serde(skip_serializing_if = "Option::is_none")]
    merge: Option<MergeJson>,
}

impl EventJson {
    pub(in crate::commands::ledger) fn of(event: &v1::Event) -> Self {
        Self {
            id: event.id.clone(),
            author: event.author.clone().unwrap_or_default().into(),
            author_role: role(event.author_role()),
            role_then: role(event.role_then()),
            void: event.void,
            seq: event.seq,
            time: event.time.map(|time| time.to_string()),
            hlc: event.hlc.to_string(),
            kind: kind(event.kind()),
            items_total: event.items_total,
            items: event.items.iter().map(JudgedJson::of).collect(),
            arrival: event.arrival,
        }
    }
}

impl JudgedJson {
    fn of(item: &v1::EventItem) -> Self {
        Self {
            item: ItemJson::of(item),
            void: item.void,
        }
    }
}

/// Returns an event's items.
pub(in crate::commands::ledger) fn items(event: &v1::Event) -> Vec<ItemJson> {
    event.items.iter().map(ItemJson::of).collect()
}

impl ItemJson {
    pub(in crate::commands::ledger) fn of(item: &v1::EventItem) -> Self {
        let what = item.what.as_ref();
        Self {
            index: item.index,
            what: what.map_or(WhatJson::Other { tag: 0 }, WhatJson::of),
        }
    }
}

impl WhatJson {
    fn of(what: &What) -> Self {
        match what {
            What::Genesis(item) => Self::Genesis {
                name: item.name.clone(),
                recovery_key: hex(&item.recovery_key),
            },
            What::Grant(item) => {
                let device = item.device.clone().unwrap_or_default();
                Self::Grant {
                    device: device.id,
                    name: device.name,
                    role: role(item.role()),
                    invite_key: hex_or_null(&item.invite_key),
                    scopes: scopes(&item.scopes),
                    person: text_or_null(&device.person),
                }
            }
            What::Invite(item) => Self::Invite {
                key: hex(&item.key),
                role: role(item.role()),
                expires_at: item.expires_at.map(|time| time.to_string()),
                max_uses: item.max_uses,
                scopes: scopes(&item.scopes),
                person: text_or_null(&item.person),
            },
            What::Person(item) => {
                let device = item.device.clone().unwrap_or_default();
                Self::Person {
                    person: text_or_null(&device.person),
                    device: device.id,
                }
            }
            What::Revoke(item) => {
                let until_seen = item.keep.is_empty() && !item.keep_none;
                Self::Revoke {
                    device: item.device.clone().unwrap_or_default().id,
                    reason: item.reason.clone(),
                    keep: (!until_seen).then(|| item.keep.iter().map(head).collect()),
                }
            }
            What::DirMove(item) => Self::DirMove {
                from: JsonPath::new(&item.from),
                to: JsonPath::new(&item.to),
            },
            What::Cancel(item) => Self::Cancel { key: hex(&item.key) },
            What::Name(item) => Self::Name {
                name: item.name.clone(),
            },
            What::Put(item) => Self::Put(Box::new(PutJson {
                path: JsonPath::new(&item.path),
                kind: version::kind(item.kind()),
                size: item.size,
                content: hex_or_null(&item.content),
                target: path_or_null(&item.target),
                mode: format!("{:04o}", item.mode),
                mtime_ns: item.mtime_ns,
                base: item.base.clone(),
                import: item.is_import,
                metadata: item.is_metadata,
                moved_from: path_or_null(&item.moved_from),
                merge: item.merge.as_ref().map(MergeJson::of),
            })),
            What::Del(item) => Self::Del {
                path: JsonPath::new(&item.path),
                base: item.base.clone(),
                moved_to: path_or_null(&item.moved_to),
            },
            What::Discard(item) => Self::Discard {
                path: JsonPath::new(&item.path),
                dropped: item.dropped.clone(),
            },
            What::LockGrant(item) => Self::LockGrant {
                epoch: item.epoch,
                number: item.number,
                resources: scopes(&item.resources),
                durable: item.is_durable,
                until: item.until.map(|time| time.to_string()),
                note: item.note.clone(),
                voters: item.voters.clone(),
            },
            What::LockEnd(item) => Self::LockEnd {
                grant: item.grant.clone(),
                lapsed: item.has_lapsed,
            },
            What::Voters(item) => Self::Voters {
                epoch: item.epoch,
                voters: item.voters.clone(),
                forced: item.is_forced,
                sealed: item.sealed.clone(),
                locks: item.locks,
            },
            What::Policy(item) => Self::Policy(PolicyJson::from(item)),
            What::LockBreak(item) => Self::LockBreak {
                grant: item.grant.clone(),
                reason: item.reason.clone(),
            },
            What::Reviewed(item) => Self::Reviewed {
                device: item.device.clone().unwrap_or_default().id,
                size: item.size,
                restore: item.restore,
            },
            What::Other(item) => Self::Other { tag: item.tag },
        }
    }
}

fn head(head: &v1::LogHead) -> HeadJson {
    HeadJson {
        size: head.size,
        root: hex(&head.root),
    }
}

fn scopes(paths: &[Vec<u8>]) -> Vec<JsonPath> {
    paths.iter().map(|path| JsonPath::new(path)).collect()
}

fn text_or_null(text: &str) -> Option<String> {
    Some(text.to_owned()).filter(|text| !text.is_empty())
}

fn hex_or_null(bytes: &[u8]) -> Option<String> {
    Some(hex(bytes)).filter(|text| !text.is_empty())
}

fn path_or_null(bytes: &[u8]) -> Option<JsonPath> {
    (!bytes.is_empty()).then(|| JsonPath::new(bytes))
}

/// Returns a kind as JSON spells it.
pub(in crate::commands::ledger) const fn kind(kind: v1::EventKind) -> &'static str {
    match kind {
        v1::EventKind::Unspecified => "unknown",
        v1::EventKind::Genesis => "genesis",
        v1::EventKind::Admin => "admin",
        v1::EventKind::Work => "work",
    }
}
