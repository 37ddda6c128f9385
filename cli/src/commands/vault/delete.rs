//! `syncctl vault prune` and `syncctl vault check --forget`.

use p2p_sync_proto::v1;
use serde_json::json;

use super::with_progress;
use crate::client::{Daemon, Vaults};
use crate::exit::Stop;
use crate::text::{JsonPath, counted, escape, number, size, when};
use crate::ui::Ui;
use crate::ui::confirm::confirm;

pub(super) async fn prune(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    dry_run: bool,
    keep_all: Option<bool>,
) -> Result<(), Stop> {
    let request = v1::PruneVaultRequest { dry_run, keep_all };
    let pruned = with_progress(daemon, ui, async |channel| {
        Vaults::new(channel).prune_vault(request).await
    })
    .await?;
    let json = json!({
        "schema": "p2psync.vault-prune/1",
        "dry_run": dry_run,
        "deleted": pruned.deleted,
        "retired": pruned.retired,
        "due_at": pruned.due_at.map(|time| time.to_string()),
    });
    let (deleted, retired) = if dry_run {
        ("Would free", "Would retire")
    } else {
        ("Freed", "Retired")
    };
    let mut lines =
        Vec::from_iter((pruned.deleted > 0).then(|| format!("{deleted} {}", size(pruned.deleted))));
    lines.extend(pruned.due_at.map(|time| {
        format!(
            "{retired} {}, to be freed after {}",
            size(pruned.retired),
            when::local(time)
        )
    }));
    ui.answer(&json, || match keep_all {
        Some(true) => "The vault now keeps everything, and no device prunes it".to_owned(),
        _ if lines.is_empty() => "Nothing to prune".to_owned(),
        _ => lines.join("\n"),
    })
}

pub(super) async fn forget(daemon: &Daemon, ui: &mut Ui<'_>, path: String, yes: bool) -> Result<(), Stop> {
    let call = |dry_run| {
        let request = v1::ForgetVaultObjectRequest {
            path: path.clone(),
            dry_run,
        };
        async move |channel| Vaults::new(channel).forget_vault_object(request).await
    };
    let preview = with_progress(daemon, ui, call(true)).await?;
    ui.note(&describe(&preview));
    confirm(ui, yes, "Give up this object for good?")?;
    let done = with_progress(daemon, ui, call(false)).await?;
    let lost = done.lost.iter().map(|version| {
        let mut object = json!(JsonPath::new(&version.path));
        object["saved_at"] = json!(version.saved_at.map(|time| time.to_string()));
        object["current"] = json!(version.current);
        object
    });
    let json = json!({
        "schema": "p2psync.vault-forget/1",
        "object": path,
        "lost_count": done.is_pack.then_some(done.lost_count),
        "lost": lost.collect::<Vec<_>>(),
    });
    ui.answer(&json, || format!("Gave up {}", escape(path.as_bytes())))
}

fn describe(loss: &v1::ForgetVaultObjectResponse) -> String {
    if !loss.is_pack {
        return "Nothing is lost unless its second copy is damaged too; then the changes in it that no device has read are".to_owned();
    }
    let mut text = format!(
        "The vault loses {} with this object",
        counted(loss.lost_count, "version", "versions")
    );
    for version in &loss.lost {
        let current = if version.current { " (current)" } else { "" };
        let time = version.saved_at.map(when::local).unwrap_or_default();
        text += &format!("\n  {time}  {}{current}", escape(&version.path));
    }
    let more = loss.lost_count.saturating_sub(loss.lost.len() as u64);
    text + &if more > 0 {
        format!("\n  and {} more", number(more))
    } else {
        String::new()
    }
}
