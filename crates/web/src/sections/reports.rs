//! Collects the state of all folders, and each device's standing across them.

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_proto::v1;

use super::devices::{self, Standing};
use crate::auth::Visitor;
use crate::state::{Folders, List, Now, Report};

/// How long the page waits for a folder's status. A later answer appears with the next refresh.
const PATIENCE: Duration = Duration::from_millis(200);

pub(crate) struct Row<'a> {
    pub(crate) folder: &'a v1::Folder,
    pub(crate) label: String,
    /// The visitor, in this folder.
    pub(crate) visitor: Visitor,
    pub(crate) report: Report,
}

impl Row<'_> {
    pub(crate) fn now(&self) -> Option<&Now> {
        match &self.report {
            Report::Answered(now) => Some(now),
            _ => None,
        }
    }
}

/// Another device, with its most notable standing and its state in each folder that it shares.
pub(crate) struct Shared {
    pub(crate) standing: Standing,
    pub(crate) folders: Markup,
}

pub(crate) async fn rows<'a>(folders: &Folders, list: &'a List, visitor: &Visitor) -> Vec<Row<'a>> {
    let rows = list.folders.iter().map(|folder| async move {
        let report = match folders.site(&folder.name) {
            Some(site) => site.report(PATIENCE).await,
            None => Report::Starting,
        };
        Row {
            folder,
            label: list.label(folder),
            visitor: visitor.in_folder(list.base(folder), folder),
            report,
        }
    });
    futures::future::join_all(rows).await
}

/// Lists each member of any folder once, by name.
pub(crate) fn shared(rows: &[Row<'_>]) -> Vec<Shared> {
    let mut by_id: BTreeMap<String, Vec<(Standing, &Row<'_>)>> = BTreeMap::new();
    for row in rows {
        for standing in row
            .now()
            .map(|now| Standing::all(now, &row.visitor, Some(&row.label)))
            .unwrap_or_default()
        {
            let id = standing.device.id.clone();
            by_id.entry(id).or_default().push((standing, row));
        }
    }
    let devices = by_id.into_iter().filter_map(|(id, all)| {
let offered = rows.iter().filter_map(|row| Some((row, row.now()?.offered_to(&row.visitor.device).find(|(to, _)| to.id == id)?.1)));
let differs = all.windows(2).any(|pair| pair[0].0.label() != pair[1].0.label());
let folders = html! { @for (it, row) in &all { dt { a href=(row.visitor.at("/")) { (row.label) } } dd { (it.in_folder(differs)) } }
            @for (row, progress) in offered { dt { a href=(row.visitor.at("/")) { (row.label) } } dd { "offered, " (progress) } } };
let standing = Standing::merge(all.into_iter().map(|(it, _)| it).collect())?;
        Some(Shared { standing, folders })
    });
    let mut devices: Vec<Shared> = devices.collect();
    devices.sort_by(|a, b| a.standing.device.name.cmp(&b.standing.device.name));
    devices
}

/// Returns one device's row.
pub(crate) async fn device(folders: &Folders, list: &List, visitor: &Visitor, id: &str) -> Markup {
    let found = shared(&rows(folders, list, visitor).await)
        .into_iter()
        .find(|it| it.standing.device.id == id);
    html! {
        @if let Some(Shared { standing, folders }) = found {
            @let pause = standing.pause_form(visitor, &devices::url(&standing.device));
            section { ul.rows { (standing.row(&folders, &pause)) } }
        }
    }
}
