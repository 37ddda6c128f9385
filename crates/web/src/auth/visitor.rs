//! A signed-in user, and the URLs and forms that carry the session and its folder.

use std::ffi::OsStr;
use std::path::Path;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::Caller;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::folder_hash;
use p2p_sync_proto::v1;
use tonic::Request;

use crate::state::folders;

/// The session of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Visitor {
    pub(crate) form: String,
    /// The user whose permissions the session has: the one who requested the link or, with a password, the daemon's own.
    pub(crate) issuer: u32,
    /// The prefix of the current folder's URL paths.
    pub(crate) base: String,
    /// Identifies the current folder in forms.
    pub(crate) folder: Option<String>,
    /// Selects the current folder in a command, which may be pasted into a shell in another folder.
    pub(crate) name: Option<String>,
    /// As of this request.
    pub(crate) device: std::sync::Arc<folders::DeviceInfo>,
}

impl Visitor {
    /// Returns this visitor on the pages of a folder, whose URL paths start with `base`.
    pub(crate) fn in_folder(&self, base: String, folder: &v1::Folder) -> Self {
        Self {
            base,
            name: Some(folder.name.clone()),
            folder: Some(folder_hash(Path::new(OsStr::from_bytes(&folder.path)))),
            ..self.clone()
        }
    }

    pub(crate) fn outside(&self) -> Self {
        Self {
            base: String::new(),
            folder: None,
            name: None,
            ..self.clone()
        }
    }

    /// Returns the URL path of a view or an action of the current folder.
    pub(crate) fn at(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// Returns a form that this visitor may send to the current folder.
    pub(crate) fn form(&self, action: &str, fields: &Markup) -> Markup {
        html! {
            form method="post" action=(self.at(action)) {
                input type="hidden" name="form" value=(self.form);
                @if let Some(folder) = &self.folder { input type="hidden" name="folder" value=(folder); }
                (fields)
            }
        }
    }
}

/// Returns a request with the identity of the session's user, for the methods of `FolderSource` that check it.
pub(crate) fn as_user<T>(visitor: &Visitor, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .extensions_mut()
        .insert(Caller::of_session(visitor.issuer));
    request
}
