//! Words the annotations of events.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::v1::other_item::Annotation;
use crate::v1::{Marker, RewindAnnotation};
use crate::words::{device_text, escape};

impl Annotation {
    /// Returns what the event's author did, as a verb and its object; `None` for a marker of a later release.
    #[must_use]
    pub fn words(&self) -> Option<(&'static str, String)> {
        Some(match self {
            Self::Marker(marker) => {
                let (verb, object) = Marker::try_from(*marker).ok()?.words()?;
                (verb, object.to_owned())
            }
            Self::Purge(purge) => ("ordered", format!("a purge of {}", escape(&purge.path))),
            Self::Rewind(rewind) => rewind.words(),
            Self::Restore(restore) => {
                let device = restore.device.as_ref().map(device_text).unwrap_or_default();
                ("restored", format!("files after a mass change by {device}"))
            }
        })
    }
}

impl Marker {
    const fn words(self) -> Option<(&'static str, &'static str)> {
        Some(match self {
            Self::Unspecified => return None,
            Self::PhraseWrittenDown => ("recorded", "that the recovery phrase is written down"),
            Self::Capabilities => ("advertised", "its capabilities"),
            Self::Withdrawal => ("withdrew", "ignored files"),
            Self::Cancellation => ("withdrew", "ignored changes before they reached another device"),
            Self::Loss => ("cancelled", "changes that it lost and that no device has"),
            Self::Rewind => ("began", "a rewind or undo"),
            Self::RewindContinued => ("continued", "a rewind or undo"),
            Self::PurgeDone => ("confirmed", "a purge"),
        })
    }
}

impl RewindAnnotation {
    fn words(&self) -> (&'static str, String) {
        let place = match self.path.is_empty() {
            true => "the folder".to_owned(),
            false => escape(&self.path),
        };
        let time = self.time.and_then(|it| Timestamp::from_second(it.seconds).ok());
        let time = time.unwrap_or_default().to_zoned_datetime(TimeZone::system());
        let time = time.strftime("%Y-%m-%d %H:%M");
        match self.is_undo {
            true => ("undid", format!("the changes of {time} in {place}")),
            false => ("rewound", format!("{place} to {time}")),
        }
    }
}
