//! Builds the actions that a finding or an error suggests, and words them for a terminal.
//!
//! A message is a sentence that suits every client, followed by its actions. Only this module joins the two, and nothing takes
//! them apart again. In a command, a word in capitals is a placeholder, which [`Action::fill`] or the user replaces.

use std::path::Path;

use prost::Message as _;
use tonic::Status;
use tonic::metadata::MetadataValue;

pub use crate::v1::Action;
use crate::v1::{ActionPlace, Explanation};
use crate::words::{escape, shell_word};

/// The response metadata that has an error's [`Explanation`].
const METADATA: &str = "p2p-sync-explanation-bin";

/// Returns an action that has no command.
pub fn advice(text: impl Into<String>) -> Action {
    Action {
        text: text.into(),
        ..Action::default()
    }
}

/// Returns a command for the folder that the message is about. Spaces separate its arguments.
pub fn here(text: impl Into<String>, command: &'static str) -> Action {
    Action {
        arguments: command.split(' ').map(str::to_owned).collect(),
        place: ActionPlace::Folder.into(),
        ..advice(text)
    }
}

/// Like [`here`], for a command that only shows more.
#[must_use]
pub fn see(command: &'static str) -> Action {
    Action {
        is_reference: true,
        ..here("see", command)
    }
}

/// Returns a command for this device that selects no folder, or names its own.
pub fn on_device(text: impl Into<String>, command: &'static str) -> Action {
    Action {
        place: ActionPlace::Device.into(),
        ..here(text, command)
    }
}

/// Returns a command for another device, on which the folder may have another name.
pub fn elsewhere(text: impl Into<String>, command: &'static str) -> Action {
    Action {
        place: ActionPlace::OtherDevice.into(),
        ..here(text, command)
    }
}

/// Returns the start of a command, which selects the `folder` if there is one.
#[must_use]
pub fn program(folder: Option<&str>) -> String {
    match folder {
        Some(name) => format!("syncctl --folder {}", shell_word(Path::new(name))),
        None => "syncctl".to_owned(),
    }
}

impl Action {
    /// Replaces a placeholder by one argument, such as a user's path. A leading dash would be read as an option.
    #[must_use]
    pub fn fill(mut self, placeholder: &str, value: impl AsRef<[u8]>) -> Self {
        let value = value.as_ref();
        let prefix = if value.starts_with(b"-") { "./" } else { "" };
        if let Some(argument) = self.arguments.iter_mut().find(|it| *it == placeholder) {
            *argument = format!("{prefix}{}", escape(value));
        }
        self
    }

    /// Returns the command for a shell, if there is one. It selects the `folder` if it runs there.
    #[must_use]
    pub fn command(&self, folder: Option<&str>) -> Option<String> {
        let start = program(folder.filter(|_| self.place() == ActionPlace::Folder));
        let arguments = self.arguments.iter().map(|it| shell_word(Path::new(it)));
        (!self.arguments.is_empty()).then(|| arguments.fold(start, |line, word| format!("{line} {word}")))
    }

    /// Returns the text and the command.
    #[must_use]
    pub fn line(&self, folder: Option<&str>) -> String {
        match self.command(folder) {
            Some(command) => format!("{}: {command}", self.text),
            None => self.text.clone(),
        }
    }

    /// Returns what comes before the action, whose text is either a sentence or a clause.
    #[must_use]
    pub fn separator(&self) -> &'static str {
        match self.text.starts_with(char::is_uppercase) {
            true => ". ",
            false => "; ",
        }
    }
}

/// Returns a sentence followed by its actions.
pub fn text<'a>(
    sentence: &str,
    actions: impl IntoIterator<Item = &'a Action>,
    folder: Option<&str>,
) -> String {
    actions.into_iter().fold(sentence.to_owned(), |text, action| {
        let separator = if text.is_empty() { "" } else { action.separator() };
        format!("{text}{separator}{}", action.line(folder))
    })
}

impl Explanation {
    /// Returns an error's explanation. Without actions, that is its message.
    #[must_use]
    pub fn of(status: &Status) -> Self {
        let bytes = status
            .metadata()
            .get_bin(METADATA)
            .and_then(|it| it.to_bytes().ok());
        let sent = bytes.and_then(|bytes| Self::decode(bytes).ok());
        sent.unwrap_or_else(|| Self::plain(status.message()))
    }

    pub(crate) fn plain(sentence: &str) -> Self {
        Self {
            sentence: sentence.to_owned(),
            actions: Vec::new(),
        }
    }

    /// Returns the whole message.
    #[must_use]
    pub fn text(&self, folder: Option<&str>) -> String {
        text(&self.sentence, &self.actions, folder)
    }
}

/// Adds actions to an error: to its message for scripts, and as data for clients.
pub fn suggest(status: Status, actions: impl IntoIterator<Item = Action>) -> Status {
    let mut explanation = Explanation::of(&status);
    explanation.actions.extend(actions);
    if explanation.actions.is_empty() {
        return status;
    }
    let mut metadata = status.metadata().clone();
    metadata.insert_bin(METADATA, MetadataValue::from_bytes(&explanation.encode_to_vec()));
    let details = status.details().to_vec().into();
    Status::with_details_and_metadata(status.code(), explanation.text(None), details, metadata)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_for_this_folder_selects_it() {
        let actions = [
            see("status"),
            on_device("To add one", "folder add PATH"),
            elsewhere("run there", "resume"),
            advice("or wait"),
        ];
        assert_eq!(
            text("Stopped", &actions, Some("work")),
            "Stopped; see: syncctl --folder work status. To add one: syncctl folder add PATH; run there: syncctl resume; or wait"
        );
    }

    #[test]
    fn a_users_path_is_one_argument() {
        let command = |path: &str| see("why PATH").fill("PATH", path).command(None).unwrap();
        assert_eq!(command("a; it's $(b)"), r"syncctl why 'a; it'\''s $(b)'");
        assert_eq!(command("--yes"), "syncctl why ./--yes");
        assert_eq!(command("a\nb"), r"syncctl why 'a\x0ab'");
    }

    #[test]
    fn an_error_has_its_actions_in_the_message_and_as_data() {
        let sentence = "a; see: syncctl leave";
        assert!(Explanation::of(&Status::aborted(sentence)).actions.is_empty());
        let status = suggest(Status::aborted(sentence), [see("peers")]);
        assert_eq!(status.message(), "a; see: syncctl leave; see: syncctl peers");
        let explanation = Explanation::of(&status);
        assert_eq!(explanation.sentence, sentence);
        assert_eq!(explanation.actions, [see("peers")]);
    }
}
