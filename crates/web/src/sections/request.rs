//! The context that routing passes to a page.

use std::sync::Mutex;

use axum::body::Body;
use axum::http::header::{IF_RANGE, RANGE};
use axum::http::{HeaderMap, HeaderValue};
use p2p_sync_proto::v1;

use crate::auth::Visitor;
use crate::http::Query;
use crate::state::{Folders, List};

/// A request of a signed-in visitor.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) visitor: Visitor,
    /// With the visitor's permissions.
    pub(crate) folders: Folders,
    /// Without the folder's prefix.
    pub(crate) path: String,
    pub(crate) query: Query,
    /// The verified form of a POST.
    pub(crate) form: Option<Query>,
    pub(crate) transfer: Transfer,
    /// The options of the tabs General, Storage and Locking, if the answer may be the folder's Settings view.
    pub(crate) settings: Option<[maud::Markup; 3]>,
}

/// The parts of a request that downloads and uploads need.
#[derive(Debug, Default)]
pub(crate) struct Transfer {
    pub(crate) range: Option<HeaderValue>,
    pub(crate) if_range: Option<HeaderValue>,
    /// The unread body of an upload.
    pub(crate) body: Mutex<Option<Body>>,
}

impl Transfer {
    pub(crate) fn new(headers: &HeaderMap, body: Option<Body>) -> Self {
        Self {
            range: headers.get(RANGE).cloned(),
            if_range: headers.get(IF_RANGE).cloned(),
            body: Mutex::new(body),
        }
    }
}

/// One folder among those of the device.
#[derive(Debug)]
pub(crate) struct Subject<'a> {
    pub(crate) folders: &'a Folders,
    pub(crate) list: &'a List,
    pub(crate) folder: &'a v1::Folder,
    pub(crate) visitor: &'a Visitor,
}
