//! What `syncctl`, the web UI and the daemon share about vaults.

use crate::v1::BucketAccess;

/// The name of the holder that stands for the vault in a [`ContentLocation`](crate::v1::ContentLocation). It has no id.
pub const HOLDER: &str = "the vault";
/// The digits of a group's id that are displayed.
pub const GROUP_DIGITS: usize = 16;

/// Returns whether a location is meant as a bucket.
#[must_use]
pub fn is_bucket(location: &[u8]) -> bool {
    location
        .get(..3)
        .is_some_and(|it| it.eq_ignore_ascii_case(b"s3:"))
}

/// Completes the options of a command line from the variables that AWS's tools read.
#[must_use]
pub fn bucket_from_env(endpoint: Option<String>, region: Option<String>) -> BucketAccess {
    let var = |names: &[&str]| {
        let mut values = names.iter().filter_map(|name| std::env::var(name).ok());
        values.find(|it| !it.is_empty()).unwrap_or_default()
    };
    BucketAccess {
        endpoint: endpoint.unwrap_or_else(|| var(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"])),
        region: region.unwrap_or_else(|| var(&["AWS_REGION", "AWS_DEFAULT_REGION"])),
        access_key_id: var(&["AWS_ACCESS_KEY_ID"]),
        secret_access_key: var(&["AWS_SECRET_ACCESS_KEY"]),
        session_token: var(&["AWS_SESSION_TOKEN"]),
    }
}

impl BucketAccess {
    /// Returns the endpoint, the region, and the key's id, secret and token.
    #[must_use]
    pub fn fields(&self) -> [&str; 5] {
        [
            &self.endpoint,
            &self.region,
            &self.access_key_id,
            &self.secret_access_key,
            &self.session_token,
        ]
    }
}

/// What an inviter should know if the folder has a vault.
pub const HISTORY_NOTICE: &str =
    "A new member can get every version in the vault, including those from before it joined.";

/// Describes a group in a vault by its id, its founder, its last change and some of its names.
#[must_use]
pub fn describe(id: &str, founder: &str, changed: Option<String>, names: &[String]) -> String {
    let mut text = format!("group {id:.GROUP_DIGITS$}");
    if !founder.is_empty() {
        text += &format!(" (founded by {founder})");
    }
    text += &changed.map_or(", without any backup".to_owned(), |time| {
        format!(", last changed {time}")
    });
    if !names.is_empty() {
        text += &format!(", with {}", names.join(", "));
    }
    text
}
