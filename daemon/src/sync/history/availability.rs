//! Finds out which devices store a version (docs/internals/old-versions.md#availability).
//!
//! **A version is gone only if every member and the vault have just denied having it.** Nothing is cached, because any device may prune at any time.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::{PeerStatus, StateView as _};
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_proto::words::{escape, listed};

use super::source::Source;
use super::{browsing, lookup};
use crate::sync::api::ControlError;
use crate::sync::api::files::NameFilter;
use crate::sync::api::history::{
    AtHand, Content, LastCopies, LastCopy, Location, Locations, PathVersion, Pick,
};
use p2p_sync_daemon_store::StoreView;
use p2p_sync_daemon_transfer::Holdings;
use p2p_sync_daemon_transfer::vault::VAULT;

/// How long a listing waits for the members. `syncctl` waits five seconds for it.
const LISTING_PATIENCE: Duration = Duration::from_secs(3);
/// The same for the last copies, for which a member may read thousands of files. The web UI waits 30 seconds.
const LEAVING_PATIENCE: Duration = Duration::from_secs(20);

/// The answers of the vault and all other members, including the offline ones.
struct Survey(Vec<(PeerStatus, Holdings)>);

impl Survey {
    fn holders(&self, content: &Content) -> Vec<(PeerStatus, bool)> {
        let holders = self.0.iter().filter(|(_, it)| it.contents.contains(content));
        holders
            .map(|(member, it)| (member.clone(), it.is_paused))
            .collect()
    }

    fn unanswered(&self) -> Vec<PeerStatus> {
        let unanswered = self.0.iter().filter(|(_, it)| !it.is_complete);
        unanswered.map(|(member, _)| member.clone()).collect()
    }
}

/// A deleted file of which this device stores a version.
struct StoredDeletion {
    copy: LastCopy,
    /// The contents of that version and of all later ones.
    contents: Vec<Content>,
}

/// Finds the devices that store a version.
#[derive(Debug, Clone)]
pub(crate) struct Availability {
    pub(super) source: Arc<Source>,
}

impl Availability {
    async fn ask_members(
        &self,
        contents: BTreeSet<Content>,
        limit: Duration,
    ) -> Result<Survey, ControlError> {
        let (members, mut answers) = self.source.handle.find_holders(contents, limit).await?;
        let with_answer = |member: PeerStatus| {
            let holdings = answers.remove(&member.device).unwrap_or_default();
            (member, holdings)
        };
        Ok(Survey(members.into_iter().map(with_answer).collect()))
    }

    /// Returns those of the contents that a connected member or the vault would send.
    pub(super) async fn offered(
        &self,
        mut contents: BTreeSet<Content>,
    ) -> Result<BTreeSet<Content>, ControlError> {
        let survey = self.ask_members(contents.clone(), LEAVING_PATIENCE).await?;
        contents.retain(|content| survey.holders(content).iter().any(|(_, is_paused)| !is_paused));
        Ok(contents)
    }

    /// Finds the devices that store these contents.
    pub(crate) async fn locate(&self, contents: BTreeSet<Content>) -> Result<Locations, ControlError> {
        let mut lacking = contents.clone();
        let lacking = self.source.blocking(move |source| {
            source.read(|view| {
                lacking.retain(|(hash, size)| *size > 0 && source.stored(view, hash) == AtHand::No);
                Ok(lacking)
            })
        });
        let lacking = lacking.await?;
        let survey = self.ask_members(lacking.clone(), LISTING_PATIENCE).await?;
        let unanswered = survey.unanswered();
        let locate = |content| {
            let location = match survey.holders(&content) {
                _ if !lacking.contains(&content) => Location::Here,
                holders if !holders.is_empty() => Location::Elsewhere(holders),
                _ if unanswered.is_empty() => Location::Gone,
                _ => Location::Unknown,
            };
            (content, location)
        };
        let contents = contents.into_iter().map(locate).collect();
        Ok(Locations { contents, unanswered })
    }

    /// Like [`Self::explain_missing`], for the file that `pick` selects.
    pub(crate) async fn explain_pick(&self, path: RelPath, pick: Pick) -> Result<String, ControlError> {
        let entry = self.source.picked(path.clone(), pick).await?.entry;
        self.explain_missing(path, &entry.ok_or(ControlError::NotAtHand)?)
            .await
    }

    /// Explains why a version of a file could not be fetched, and names the newest one that can, except the current one.
    pub(super) async fn explain_missing(&self, path: RelPath, entry: &Entry) -> Result<String, ControlError> {
        let wanted = content(entry).ok_or(ControlError::NotAtHand)?;
        let list = move |source: &Source| {
            source.read(|view| lookup::all(view, &source.dates(view).timeline, &source.old_versions, &path))
        };
        let versions = self.source.blocking(list).await?;
        let file = |version: &PathVersion| content(version.entry.as_ref()?);
        let current = versions.iter().find(|it| it.current).and_then(file);
        let others = versions
            .iter()
            .filter(|it| !it.void)
            .filter_map(|it| Some((it, file(it)?)));
        let others: Vec<_> = others
            .filter(|(_, it)| *it != wanted && Some(*it) != current)
            .collect();
        let found = self
            .locate(others.iter().map(|(_, it)| *it).chain([wanted]).collect())
            .await?;
        let reason = match &found.contents[&wanted] {
            Location::Here => "This device's copy of this version cannot be read".to_owned(),
            Location::Elsewhere(holders) => {
                let holders = names(holders.iter().map(|(member, is_paused)| (member, *is_paused)));
                format!("Cannot download this version from {holders}")
            }
            Location::Gone => "This version is gone: no device offers it any more".to_owned(),
            Location::Unknown => {
                let unanswered = names(found.unanswered.iter().map(|member| (member, false)));
                format!("{}; {unanswered} may have it", ControlError::NotAtHand)
            }
        };
        let newest = others
            .iter()
            .find(|(_, content)| found.contents[content].can_be_fetched());
        Ok(match newest {
            Some((version, _)) => {
                format!(
                    "{reason}. The newest available version is {} ({})",
                    version.id,
                    local_time(version.time_ms)
                )
            }
            None => format!("{reason}. No other version is available"),
        })
    }

    /// Returns those of the paths for which an earlier version than their missing content can be fetched.
    pub(crate) async fn with_earlier(
        &self,
        missing: Vec<(RelPath, Content)>,
    ) -> Result<BTreeSet<RelPath>, ControlError> {
        let earlier = self.source.query(move |view| {
            let earlier = |(path, missing): (RelPath, Content)| {
                let mut versions = view.versions_of(&path);
                versions.sort_by_key(|version| Reverse(version.order()));
                let contents = versions.iter().filter_map(|it| content(it.entry.as_ref()?));
                let contents: Vec<_> = contents
                    .skip_while(|it| *it != missing)
                    .filter(|(_, size)| *size > 0)
                    .collect();
                (path, contents)
            };
            missing.into_iter().map(earlier).collect::<Vec<_>>()
        });
        let earlier = earlier.await?;
        let found = self
            .locate(earlier.iter().flat_map(|(_, it)| it).copied().collect())
            .await?;
        let has_one = |(_, contents): &(RelPath, Vec<Content>)| {
            contents.iter().any(|it| found.contents[it].can_be_fetched())
        };
        Ok(earlier
            .into_iter()
            .filter(has_one)
            .map(|(path, _)| path)
            .collect())
    }

    /// Lists the deleted files of which no member confirms a version that is as new as the newest one stored here.
    pub(crate) async fn last_copies(&self) -> Result<LastCopies, ControlError> {
        let this = self.clone();
        let mut stored = self.source.query(move |view| this.stored_deletions(view)).await?;
        // No member could get these from this device anyway.
        let rules = self.source.handle.ignore_rules().await?;
        stored.retain(|file| !rules.is_ignored(&file.copy.path, false));
        let contents = stored.iter().flat_map(|file| file.contents.iter().copied());
        let mut survey = self.ask_members(contents.collect(), LEAVING_PATIENCE).await?;
        // A vault never confirms a last copy (I27).
        survey.0.retain(|(holder, _)| holder.device != VAULT);
        let is_last = |file: &StoredDeletion| {
            !survey.0.is_empty() && file.contents.iter().all(|it| survey.holders(it).is_empty())
        };
        Ok(LastCopies {
            files: stored.into_iter().filter(is_last).map(|file| file.copy).collect(),
            unanswered: survey.unanswered(),
        })
    }

    fn stored_deletions(&self, view: &StoreView) -> Vec<StoredDeletion> {
        let stored = |path: &RelPath| {
            let mut versions = view.versions_of(path);
            versions.sort_by_key(|version| Reverse((version.order(), version.dot)));
            let mut contents = Vec::new();
            let files = versions
                .iter()
                .filter_map(|it| Some((it.dot, content(it.entry.as_ref()?)?)));
            for (dot, (hash, size)) in files.filter(|(_, (_, size))| *size > 0) {
                contents.push((hash, size));
                match lookup::at_hand(view, &self.source.old_versions, &hash) {
                    AtHand::No => {}
                    AtHand::Versions => {
                        let (path, version) = (path.clone(), lookup::id_of(dot));
                        let copy = LastCopy { path, version, size };
                        return Some(StoredDeletion { copy, contents });
                    }
                    // A current file has the same bytes.
                    AtHand::Folder | AtHand::NotNeeded => return None,
                }
            }
            None
        };
        let deleted = browsing::deleted(view, None, &NameFilter::new(""), 0, usize::MAX, &self.source);
        deleted.iter().filter_map(|it| stored(&it.path)).collect()
    }
}

fn content(entry: &Entry) -> Option<Content> {
    match entry.node {
        Node::File { content, size } => Some((content, size)),
        Node::Dir | Node::Link { .. } => None,
    }
}

/// Lists members by name; `true` marks a paused one.
fn names<'m>(members: impl Iterator<Item = (&'m PeerStatus, bool)>) -> String {
    let names = members.map(|(member, is_paused)| {
        let name = match member.name.as_str() {
            "" => member.device.short().to_hex(),
            name => escape(name.as_bytes()),
        };
        if is_paused { name + " (paused)" } else { name }
    });
    listed(names.collect()).unwrap_or_default()
}

fn local_time(ms: u64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap_or_default();
    time.to_zoned_datetime(jiff::tz::TimeZone::system())
        .strftime("%Y-%m-%d %H:%M")
        .to_string()
}
