//! Lock policies, as text and JSON.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::text::{JsonPath, escape};

#[derive(Debug, Serialize)]
pub(crate) struct PolicyJson {
    /// Empty: the whole folder.
    #[serde(flatten)]
    path: JsonPath,
    policy: &'static str,
}

impl From<&v1::PathPolicy> for PolicyJson {
    fn from(rule: &v1::PathPolicy) -> Self {
        Self {
            path: JsonPath::new(&rule.path),
            policy: label(rule.policy()),
        }
    }
}

pub(crate) const fn label(policy: v1::LockPolicy) -> &'static str {
    match policy {
        v1::LockPolicy::Unspecified => "unknown",
        v1::LockPolicy::Auto => "auto",
        v1::LockPolicy::Required => "required",
        v1::LockPolicy::Off => "off",
    }
}

/// Returns the path of a policy as text.
pub(crate) fn place_text(rule: &v1::PathPolicy) -> String {
    if rule.path.is_empty() {
        "the whole folder".to_owned()
    } else {
        escape(&rule.path)
    }
}
