//! `syncctl member remove --all`. **A name must mean the same device in every folder.**

use std::collections::BTreeMap;

use p2p_sync_proto::{reason, v1};

use super::{REMOVAL_SCHEMA, RemovalJson, called, carry_out, members, question, remove_call};
use crate::args::AllFolders;
use crate::client::Daemon;
use crate::exit::{Exit, Failure, Stop};
use crate::text::escape;
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::view::listed;
use crate::workflows::{all_folders, folders};

pub(super) async fn remove(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    request: v1::RemoveMemberRequest,
    yes: bool,
) -> Result<(), Stop> {
    let scope = AllFolders {
        all: true,
        has_deadline: false,
    };
    all_folders::check_scope(daemon, scope)?;
    let mut devices = BTreeMap::new();
    for name in &request.devices {
        devices.append(&mut resolve(daemon, name).await?);
    }
    let devices: Vec<v1::Device> = devices.into_values().collect();
    if let Some(place) = listed(folders_with(daemon, &devices).await?) {
        confirm(ui, yes, &question(&devices, &request, &place))?;
    }
    // A folder that cannot answer fails the command, since they may be its members.
    all_folders::run(daemon, ui, scope, async |daemon, ui| {
        let mut request = request.clone();
        request.devices = members_among(daemon, &devices).await?;
        if !request.devices.is_empty() {
            return carry_out(daemon, ui, request).await;
        }
        let json = RemovalJson {
            schema: REMOVAL_SCHEMA,
            ..Default::default()
        };
        ui.answer(&json, || "Not a member".to_owned())
    })
    .await
}

/// Names the folders that removed devices can still sync.
pub(super) async fn warn_if_members(daemon: &Daemon, ui: &mut Ui<'_>, removed: &[v1::Device]) {
    if let Some(names) = folders_with(daemon, removed).await.ok().and_then(listed) {
        ui.warn(&format!(
            "still a member of {names}; to remove it from all folders, use --all instead"
        ));
    }
}

/// Returns the answer of each folder with its name.
async fn ask_each<T>(
    daemon: &Daemon,
    ask: impl AsyncFn(&Daemon) -> Result<T, Failure>,
) -> Result<Vec<(String, Result<T, Failure>)>, Failure> {
    let mut answers = Vec::new();
    for folder in folders::fetch(daemon, true).await?.folders {
        answers.push((folder.name.clone(), ask(&daemon.in_folder(&folder.name)).await));
    }
    Ok(answers)
}

/// Returns the devices that a name means in any folder, by id.
async fn resolve(daemon: &Daemon, name: &str) -> Result<BTreeMap<String, v1::Device>, Failure> {
    let request = v1::RemoveMemberRequest {
        devices: vec![name.to_owned()],
        only_list: true,
        ..Default::default()
    };
    let (mut found, mut failure) = (BTreeMap::new(), None);
    let mut is_person = true;
    for (_, answer) in ask_each(daemon, async |daemon| remove_call(daemon, request.clone()).await).await? {
        match answer {
            Ok(answer) => {
                let person = name.strip_prefix("person:").unwrap_or(name).to_lowercase();
                is_person &= answer.removed.iter().all(|it| it.person.to_lowercase() == person);
                found.extend(answer.removed.into_iter().map(|it| (it.id.clone(), it)));
            }
            Err(error) if error.reason == reason::AMBIGUOUS => return Err(error),
            Err(error) => {
                failure = failure
                    .filter(|it: &Failure| it.reason != reason::NO_SUCH_MEMBER)
                    .or(Some(error));
            }
        }
    }
    if found.len() > 1 && !is_person {
        let all = listed(found.values().map(called).collect()).unwrap_or_default();
        let text = format!(
            "{} means different devices in different folders: {all}",
            escape(name.as_bytes())
        );
        return Err(Failure::new(Exit::Usage, reason::AMBIGUOUS, text).hint("use their IDs instead"));
    }
    failure.filter(|_| found.is_empty()).map_or(Ok(found), Err)
}

/// Returns the ids of the devices that are members of the selected folder.
async fn members_among(daemon: &Daemon, devices: &[v1::Device]) -> Result<Vec<String>, Failure> {
    let current = members(daemon)
        .await?
        .into_iter()
        .filter(|it| it.role() != v1::Role::Unspecified);
    let ids = current.filter_map(|it| Some(it.device?.id));
    Ok(ids.filter(|id| devices.iter().any(|it| it.id == *id)).collect())
}

async fn folders_with(daemon: &Daemon, devices: &[v1::Device]) -> Result<Vec<String>, Failure> {
    let answers = ask_each(daemon, async |daemon| members_among(daemon, devices).await).await?;
    let having = answers
        .into_iter()
        .filter(|(_, ids)| ids.as_ref().is_ok_and(|ids| !ids.is_empty()));
    Ok(having.map(|(name, _)| name).collect())
}
