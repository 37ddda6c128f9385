//! Adds and removes the folder's vault. A secret access key is never sent back to the browser.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, Reply};
use crate::paths::SETTINGS;
use crate::state::{Site, empty};
use crate::ui;

pub(crate) const ADD: &str = crate::paths::ADD_VAULT;
pub(crate) const REMOVE: &str = "/vault/remove";
pub(crate) const TAB: &str = "/settings#tab-vault";
pub(crate) const TITLE: &str = "Add a vault";

pub(super) async fn section(site: &Site, visitor: &Visitor) -> Markup {
    html! {
        p.faint { "An encrypted backup with history. Devices that use the same vault also sync through it." }
        @if let Some(vault) = site.vault().await {
            (crate::sections::vault::facts(&vault))
            p { "If you stop, the vault\u{2019}s files stay there." }
            (visitor.form(REMOVE, &html! { div.acts { button.quiet { "Stop using the vault" } } }))
        } @else {
            div.acts { a.button.quiet href=(visitor.at(ADD)) { "Add a vault\u{2026}" } }
        }
    }
}

pub(crate) fn form(visitor: &Visitor, entered: &Query, error: Option<&Status>) -> Markup {
    let field = |name, label, example| {
        html! {
            label for=(name) { (label) }
            input id=(name) name=(name) type="text" value=(entered.text(name)) placeholder=(example) required[name == "location"]
                autocomplete="off" autocapitalize="none" spellcheck="false";
        }
    };
    let fields = html! {
        p { "After all devices are lost, only the " a href=(visitor.at("/recovery")) { "recovery phrase" } " opens a vault. No backup is complete until that is written down." }
        (field("location", "Directory or bucket", "/mnt/usb/backup or s3://bucket/prefix"))
        p.faint { "The rest is only for a bucket. Its key is stored on this device alone." }
        (field("endpoint", "Endpoint", "https://s3.example.com"))
        (field("region", "Region (optional)", ""))
        (field("key", "Access key id", ""))
        label for="secret" { "Secret access key" }
        input id="secret" name="secret" type="password" autocomplete="off";
        (ui::submit("Add vault", &visitor.at(TAB)))
    };
    ui::dialog(TITLE, error, &visitor.form(ADD, &fields))
}

pub(crate) async fn add(site: &Site, visitor: &Visitor, form: &Query) -> Reply {
    let request = v1::AddVaultRequest {
        location: form.local_path("location"),
        bucket: Some(v1::BucketAccess {
            endpoint: form.text("endpoint"),
            region: form.text("region"),
            access_key_id: form.text("key"),
            secret_access_key: form.text("secret"),
            session_token: String::new(),
        }),
    };
    let added = site.rpcs.vault().add_vault(request).await;
    let notice = match added.map(tonic::Response::into_inner) {
        Ok(it) if it.same_disk => ui::warning(
            "Added the vault, but it is on the same disk as the folder. If that disk fails, both are lost.",
        ),
        Ok(it) if !it.phrase_obstacle.is_empty() => ui::warning(
            "Added the vault, but no backup is complete until the recovery phrase is written down.",
        ),
        Ok(_) => "Added the vault. After all devices are lost, only the recovery phrase opens it.".to_owned(),
        Err(error) => return Reply::view(TITLE, SETTINGS, self::form(visitor, form, Some(&error))),
    };
    Reply::done(visitor.at("/"), notice)
}

pub(crate) async fn remove(site: &Site) -> Result<String, Status> {
    site.rpcs.vault().remove_vault(empty()).await?;
    Ok("Stopped using the vault.".to_owned())
}
