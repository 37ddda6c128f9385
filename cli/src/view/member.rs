//! Members and their scopes, as text and JSON.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::text::{escape, or_null, short};

/// A device, as it is named beside others.
#[derive(Debug, Serialize)]
pub(crate) struct NamedJson<'a> {
    id: &'a str,
    #[serde(serialize_with = "or_null")]
    name: &'a str,
}

impl<'a> NamedJson<'a> {
    pub(crate) fn of(device: &'a v1::Device) -> Self {
        Self {
            id: &device.id,
            name: &device.name,
        }
    }
}

/// Returns the paths that a device may write, for people.
pub(crate) fn scope_text(scopes: &[Vec<u8>]) -> String {
    if scopes.is_empty() {
        return "all files".to_owned();
    }
    let list: Vec<String> = scopes.iter().map(|path| escape(path)).collect();
    list.join(", ")
}

pub(crate) fn named(device: &v1::Device) -> String {
    let (name, id) = (
        escape(device.name.as_bytes()),
        escape(short(&device.id).as_bytes()),
    );
    format!("{name} ({id})")
}
