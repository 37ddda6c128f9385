//! Backs up the recovery phrase, as `syncctl recovery show` does.
//!
//! Only a form reveals the phrase, never a link. The daemon erases it once the user has typed some of its words back.

use bip39::{Language, Mnemonic};
use maud::{Markup, html};
use p2p_sync_proto::vault::GROUP_DIGITS;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::SETTINGS;
use crate::state::{Site, empty};
use crate::ui;

/// The numbers of the words that are asked for.
const ASKED: [usize; 3] = [4, 13, 24];

async fn words(site: &Site) -> Result<Vec<&'static str>, Status> {
    let shown = site.rpcs.recovery().show_recovery(empty()).await?;
    let phrase = Mnemonic::from_entropy_in(Language::English, &shown.into_inner().secret);
    let phrase = phrase.map_err(|_| Status::internal("The stored recovery key is invalid."))?;
    Ok(phrase.words().collect())
}

pub(crate) fn view(visitor: &Visitor) -> Markup {
    let content = html! {
        p {
            "If every owner device is lost, these 24 words make another member the owner. Anyone who has them can take "
            "control of the folder, so make sure that nobody is watching your screen."
        }
        (visitor.form("/recovery", &ui::submit("Show the phrase", &visitor.at(SETTINGS))))
    };
    ui::dialog("Back up the recovery phrase", None, &content)
}

pub(crate) fn renewal(visitor: &Visitor) -> Markup {
    let content = html! {
        ul.effects {
            li { "If every owner device is lost, the new phrase makes another member an owner." }
            li { "That owner cannot remove this device or more senior owners. Only the folder's first phrase can, and it stays valid." }
            li { "A phrase that you created here this way before stops working." }
        }
        (visitor.form("/recovery/new", &ui::submit("Create phrase", &visitor.at(SETTINGS))))
    };
    ui::dialog("New recovery phrase", None, &content)
}

pub(crate) async fn renew(site: &Site) -> Result<String, Status> {
    site.rpcs.recovery_renewal().renew_recovery(empty()).await?;
    Ok("Created a recovery phrase.".to_owned())
}

pub(crate) async fn show(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let fields = html! {
        p { "Then enter these words from your copy. The phrase is erased from this device and cannot be shown again." }
        @for number in ASKED {
            label for={ "word" (number) } { "Word " (number) }
            input id={ "word" (number) } name={ "word" (number) } type="text" required autocomplete="off" autocapitalize="none"
                spellcheck="false";
        }
        (ui::submit("Confirm and erase", &visitor.at(SETTINGS)))
    };
    let content = html! {
        p { "Write down these words in order, and keep them in a safe place." }
        ol.phrase { @for word in words(site).await? { li { (word) } } }
        p { "Also note the group: " code { (format!("{:.GROUP_DIGITS$}", site.status().group_id)) } }
        (visitor.form("/recovery/confirm", &fields))
    };
    Ok(ui::dialog("Recovery phrase", None, &content))
}

pub(crate) async fn confirm(site: &Site, form: &Query) -> Result<String, Status> {
    let words = words(site).await?;
    for number in ASKED {
        let typed = form.text(&format!("word{number}")).to_lowercase();
        if words.get(number - 1) != Some(&typed.as_str()) {
            let why = format!("Word {number} is incorrect. The phrase was not erased; check your copy.");
            return Err(Status::invalid_argument(why));
        }
    }
    site.rpcs.recovery().forget_recovery(empty()).await?;
    Ok("Erased the recovery phrase from this device. Keep your copy in a safe place.".to_owned())
}
