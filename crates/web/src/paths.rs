//! The URL paths that one page links to on another. Those of a folder lack its prefix.

pub(crate) const ADD: &str = "/add";
pub(crate) const JOIN: &str = "/join";
/// Like [`JOIN`], in the directory of the current folder.
pub(crate) const JOIN_HERE: &str = "/join-here";
pub(crate) const MEMBERS: &str = "/members";
pub(crate) const LOCKS: &str = "/locks";
pub(crate) const CURRENT_LOCKS: &str = "/#locks";
pub(crate) const NEW_LOCK: &str = "/locks/new";
pub(crate) const LOCK_LATER: &str = "/locks/later";
pub(crate) const HEALTH: &str = "/health";
pub(crate) const SETTINGS: &str = "/settings";
pub(crate) const REVERTED: &str = "/reverted";
pub(crate) const BACKLOG: &str = "/backlog";
pub(crate) const FETCH: &str = "/fetch";
pub(crate) const TAKE_PART: &str = "/take-part";
pub(crate) const DASHBOARD: &str = "/folders";
pub(crate) const DEVICE: &str = "/this-device";
pub(crate) const REWIND: &str = "/rewind";
pub(crate) const SUGGESTED_PATHS: &str = "/paths";
pub(crate) const SUGGESTED_DIRECTORIES: &str = "/paths/directories";
pub(crate) const QUESTIONS: &str = "/questions";
pub(crate) const OPEN_QUESTIONS: &str = "/#questions";
/// The start of the manual's URL paths. The file name follows, so that its relative links work.
pub(crate) const HELP: &str = "/help/";
pub(crate) const IGNORE_PATH: &str = "/ignore/path";
pub(crate) const EDIT_RULES: &str = "/ignore/edit";
pub(crate) const FORGET: &str = "/ignore/forget";
pub(crate) const WITHDRAW: &str = "/ignore/withdraw";
pub(crate) const SHARE: &str = "/share";
pub(crate) const MOVE: &str = "/move";
pub(crate) const REFILL: &str = "/download-again";
pub(crate) const REMOVE: &str = "/remove";
pub(crate) const ADD_DEVICE: &str = "/add-device";
pub(crate) const ANOTHER_NETWORK: &str = "/another-network";
pub(crate) const ACCEPT: &str = "/folders/accept";
pub(crate) const DECLINE: &str = "/folders/decline";
pub(crate) const OTHER_DEVICE: &str = "/other-device";
pub(crate) const PAUSE_DEVICE: &str = "/this-device/pause";
pub(crate) const RESUME_DEVICE: &str = "/this-device/resume";
pub(crate) const IGNORE_RULES: &str = "/settings#tab-ignore";
pub(crate) const LOCKING: &str = "/settings#tab-locking";
pub(crate) const ADD_VAULT: &str = "/vault";
pub(crate) const OLD_VERSIONS: &str = "/settings#tab-versions";
pub(crate) const SYNC_SETTINGS: &str = "/settings/sync";
pub(crate) const RELEASE: &str = "/ignore/release";
pub(crate) const KEEP: &str = "/ignore/keep";
