//! Says which devices store a version.

use maud::{Markup, html};
use p2p_sync_proto::v1;

use crate::state::Site;

/// The locations of the versions on a page.
pub(super) struct Locations(v1::LocateContentsResponse);

impl Locations {
    /// After a failure, nothing is known and nothing is shown.
    pub(super) async fn find(site: &Site, request: v1::LocateContentsRequest) -> Self {
        let found = site.rpcs.availability().locate_contents(request).await;
        Self(found.map(tonic::Response::into_inner).unwrap_or_default())
    }

    pub(super) fn is_gone(&self, hash: &[u8]) -> bool {
        self.0
            .of(hash)
            .is_some_and(|it| it.availability() == v1::Availability::Gone)
    }

    pub(super) fn sentence(&self, hash: &[u8]) -> Markup {
        let text = self
            .0
            .of(hash)
            .and_then(|location| match location.availability() {
                v1::Availability::Unspecified => None,
                v1::Availability::Here => Some("Stored here.".to_owned()),
                v1::Availability::Elsewhere => Some(format!("Stored on {}.", location.holder_names())),
                v1::Availability::Gone => Some("Gone: no device offers it any more.".to_owned()),
                v1::Availability::Unknown => Some(format!(
                    "Location unknown: {} may have it.",
                    self.0.unanswered_names()?
                )),
            });
        html! { @if let Some(text) = text { p { (text) } } }
    }
}
