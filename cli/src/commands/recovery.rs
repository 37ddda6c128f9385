//! `syncctl recovery`: backs up and uses the recovery phrase.
//!
//! The phrase encodes the 32-byte key as English BIP-39 words, whose checksum catches typos. It is shown only
//! on a terminal, and the daemon erases it only after the user has typed some of the words back.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};

use bip39::{Language, Mnemonic};
use p2p_sync_proto::phrase::WORDS;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recovery_renewal_service_client::RecoveryRenewalServiceClient;
use p2p_sync_proto::vault::GROUP_DIGITS;
use serde::Serialize;

use crate::args::RecoveryCommand;
use crate::client::{CALL_TIMEOUT, Channel, Daemon, Recovery, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::ui::confirm::ask;
use crate::ui::phrase::read_phrase;

/// Words on a line.
const PER_LINE: usize = 4;
/// Words that are asked for.
const ASKED: usize = 3;
/// Takes what was printed off the screen and out of what can be scrolled back to.
const CLEAR: &str = "\x1b[H\x1b[2J\x1b[3J";

#[derive(Debug, Serialize)]
struct RecoveredJson {
    schema: &'static str,
    role: &'static str,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: RecoveryCommand) -> Result<(), Stop> {
    match command {
        RecoveryCommand::Show => show(daemon, ui).await,
        RecoveryCommand::New => renew(daemon, ui).await,
        RecoveryCommand::Use => take(daemon, ui).await,
    }
}

async fn show(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    if ui.json || !ui.is_terminal || !ui.input.is_terminal {
        let text = "The recovery phrase is secret and is shown only on a terminal";
        let failure = Failure::new(Exit::Usage, "NO_TERMINAL", text);
        return Err(failure
            .hint(format!(
                "run it without --json or redirection: {SYNCCTL} recovery show"
            ))
            .into());
    }
    let call = async |channel: Channel| {
        Recovery::new(channel)
            .show_recovery(v1::ShowRecoveryRequest {})
            .await
    };
    let secret = daemon.call_on(CALL_TIMEOUT, call).await?.secret;
    let words = to_words(&secret)?;
    let group = queries::status(daemon).await?.group_id;
    ui.bytes(format!("{}\nGroup: {group:.GROUP_DIGITS$}\n", sheet(&words)).as_bytes())?;
    ask(
        ui,
        "Write down these words in order and the group, then press Enter: ",
    )?;
    ui.bytes(CLEAR.as_bytes())?;
    for number in chosen(&RandomState::new()) {
        let typed = ask(ui, &format!("Word {}: ", number + 1))?;
        if typed.to_lowercase() != words[number] {
            let text = "Incorrect word; the recovery phrase was not erased";
            let failure = Failure::new(Exit::No, "NOT_CONFIRMED", text);
            return Err(failure.hint(format!("try again: {SYNCCTL} recovery show")).into());
        }
    }
    let call = async |channel: Channel| {
        Recovery::new(channel)
            .forget_recovery(v1::ForgetRecoveryRequest {})
            .await
    };
    daemon.call_on(CALL_TIMEOUT, call).await?;
    ui.bytes(b"Erased the recovery phrase from this device. Keep your copy in a safe place.\n")
}

async fn renew(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |channel: Channel| {
        RecoveryRenewalServiceClient::new(channel)
            .renew_recovery(v1::RenewRecoveryRequest {})
            .await
    };
    daemon.call_on(CALL_TIMEOUT, call).await?;
    let json = serde_json::json!({ "schema": "p2psync.recovery-new/1" });
    ui.answer(&json, || {
        format!("Created a recovery phrase; write it down: {SYNCCTL} recovery show")
    })
}

async fn take(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let secret = read_phrase(ui)?;
    let request = v1::UseRecoveryRequest {
        secret: secret.to_vec(),
    };
    let call = async |channel: Channel| Recovery::new(channel).use_recovery(request).await;
    daemon.call_on(CALL_TIMEOUT, call).await?;
    let json = RecoveredJson {
        schema: "p2psync.recovery-use/1",
        role: "owner",
    };
    ui.answer(&json, || {
        format!("This device is now an owner; see: {SYNCCTL} member list")
    })
}

/// Returns the words of a secret.
fn to_words(secret: &[u8]) -> Result<Vec<&'static str>, Failure> {
    let words = Mnemonic::from_entropy_in(Language::English, secret).ok();
    let words: Vec<&'static str> = words.iter().flat_map(Mnemonic::words).collect();
    if words.len() == WORDS {
        return Ok(words);
    }
    Err(Failure::new(
        Exit::Protocol,
        "BAD_SECRET",
        "The daemon sent an invalid recovery key",
    ))
}

/// Returns the words with their numbers.
fn sheet(words: &[&str]) -> String {
    let mut text = String::new();
    for (line, words) in words.chunks(PER_LINE).enumerate() {
        for (column, word) in words.iter().enumerate() {
            let number = line * PER_LINE + column + 1;
            text.push_str(&format!("{number:>4} {word:<10}"));
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
    }
    text
}

/// Returns different numbers of words, in ascending order.
fn chosen(random: &RandomState) -> Vec<usize> {
    let mut numbers = Vec::new();
    let mut count: u64 = 0;
    while numbers.len() < ASKED {
        let mut hasher = random.build_hasher();
        hasher.write_u64(count);
        count += 1;
        let number = usize::try_from(hasher.finish() % WORDS as u64).unwrap_or_default();
        if !numbers.contains(&number) {
            numbers.push(number);
        }
    }
    numbers.sort_unstable();
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::phrase::from_words;

    #[test]
    fn the_words_are_those_of_bip_39() {
        let words = to_words(&[0; 32]).unwrap();
        assert_eq!((words[0], words[22], words[23]), ("abandon", "abandon", "art"));
        let secret: Vec<u8> = (0..32).collect();
        let words = to_words(&secret).unwrap();
        assert_eq!(from_words(&words.join("\n")).unwrap().to_vec(), secret);
        assert_eq!(
            from_words(&words.join(" ").to_uppercase()).unwrap().to_vec(),
            secret
        );
        assert_eq!(from_words(&sheet(&words)).unwrap().to_vec(), secret);
        assert!(to_words(&[0; 16]).is_err());
    }

    #[test]
    fn a_slip_of_the_pen_is_noticed() {
        let mut words = to_words(&(0..32).collect::<Vec<u8>>()).unwrap();
        let message = |words: &[&str]| from_words(&words.join(" ")).unwrap_err().message;
        words.swap(3, 4);
        assert!(message(&words).contains("out of order"), "{}", message(&words));
        words[5] = "p2p";
        assert!(message(&words).contains("word 6"), "{}", message(&words));
        assert!(
            message(&words[1..]).contains("23 words"),
            "{}",
            message(&words[1..])
        );
    }

    #[test]
    fn the_words_are_numbered_and_three_different_ones_are_asked_for() {
        let words = to_words(&[0; 32]).unwrap();
        let sheet = sheet(&words);
        assert_eq!(sheet.lines().count(), 6);
        assert!(sheet.ends_with("24 art\n"), "{sheet}");
        for _ in 0..100 {
            let chosen = chosen(&RandomState::new());
            assert!(
                chosen.is_sorted_by(|a, b| a < b) && chosen.len() == ASKED,
                "{chosen:?}"
            );
            assert!(chosen.iter().all(|number| *number < WORDS));
        }
    }
}
