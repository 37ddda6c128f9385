//! The layout, and the sections that several pages show.

pub(crate) mod attention;
pub(crate) mod backlog;
pub(crate) mod devices;
pub(crate) mod differences;
pub(crate) mod facts;
pub(crate) mod frame;
pub(crate) mod ignore_rules;
pub(crate) mod limits;
pub(crate) mod locks;
pub(crate) mod manual;
pub(crate) mod merges;
pub(crate) mod offers;
pub(crate) mod pause_buttons;
pub(crate) mod reports;
pub(crate) mod request;
pub(crate) mod sentences;
pub(crate) mod sharing;
pub(crate) mod suggestions;
pub(crate) mod vault;
pub(crate) mod withheld;

pub(crate) use self::request::{Call, Subject};
