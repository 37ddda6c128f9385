//! HTTP without any knowledge of the product: settings, connections, headers, queries and responses.

pub(crate) mod config;
pub(crate) mod connections;
pub(crate) mod headers;
mod query;
pub(crate) mod response;

pub(crate) use self::query::{Query, encoded, link};
pub(crate) use self::response::{Refusal, Reply, page_of, typed};
