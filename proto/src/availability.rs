//! The wording of where versions are stored, shared by `syncctl`, the web UI and the daemon's errors.

use crate::v1::{
    ContentLocation, ContentRef, Device, ListLastCopiesResponse, LocateContentsRequest,
    LocateContentsResponse, PathVersion, VersionKind,
};
use crate::words::{counted, device_text, listed};

impl LocateContentsRequest {
    /// Returns the request for the files among these versions.
    #[must_use]
    pub fn of(versions: &[PathVersion]) -> Self {
        let files = versions.iter().filter(|it| it.kind() == VersionKind::File);
        let contents = files.map(|file| ContentRef {
            hash: file.content.clone(),
            size: file.size,
        });
        Self {
            contents: contents.collect(),
        }
    }
}

impl LocateContentsResponse {
    /// Returns the location of a content.
    #[must_use]
    pub fn of(&self, hash: &[u8]) -> Option<&ContentLocation> {
        self.locations.iter().find(|location| location.hash == hash)
    }

    /// Returns the names of the members that did not answer.
    #[must_use]
    pub fn unanswered_names(&self) -> Option<String> {
        names(&self.unanswered)
    }
}

impl ContentLocation {
    /// Returns the names of the holders, such as `laptop (paused) and nas`.
    #[must_use]
    pub fn holder_names(&self) -> String {
        let names = self.holders.iter().filter_map(|holder| {
            let name = device_text(holder.device.as_ref()?);
            Some(if holder.is_paused {
                name + " (paused)"
            } else {
                name
            })
        });
        listed(names.collect()).unwrap_or_default()
    }
}

impl ListLastCopiesResponse {
    /// Returns a sentence that counts the files, without its final stop.
    #[must_use]
    pub fn summary(&self) -> String {
        let files = counted(self.total, "deleted file", "deleted files");
        match names(&self.unanswered) {
            None => format!("Only this device can restore {files}"),
            Some(names) => {
                format!("This device may have the last copy of {files} ({names} could not be checked)")
            }
        }
    }
}

fn names(devices: &[Device]) -> Option<String> {
    listed(devices.iter().map(device_text).collect())
}
