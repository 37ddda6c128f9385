//! Tests listing and resolving conflicts.

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::conflict_service_client::ConflictServiceClient;
use p2p_sync_proto::v1::settle_conflict_request::File;

use super::versions::version;
use super::{Reach, channel, start};
use crate::sync::api::ConflictCommand;
use crate::sync::api::history::{
    Conflict, ConflictChoice, ConflictPage, ConflictVersion, ConflictsWanted, NewFile, OwnFile,
};

/// Has two conflicts, `a` and `b`, each with one copy.
pub(super) fn answer(command: ConflictCommand) {
    match command {
        ConflictCommand::List(wanted, reply) => {
            let name = match wanted {
                ConflictsWanted::Of(path) => path.to_string(),
                ConflictsWanted::After(None, 1) => "a".to_owned(),
                ConflictsWanted::After(Some(_), 1) => "b".to_owned(),
                other @ ConflictsWanted::After(..) => panic!("{other:?} was asked for"),
            };
            let copy = ConflictVersion {
                version: version(),
                copy: RelPath::parse(format!("{name} (conflict)")).ok(),
                ancestor: Some(version()),
            };
            let more = name == "a";
            let path = RelPath::parse(name).unwrap();
            let versions = vec![copy];
            let conflicts = vec![Conflict { path, versions }];
            let _ = reply.send(Ok(ConflictPage { conflicts, more }));
        }
        ConflictCommand::Merge(path, reply) => {
            let choice = ConflictChoice {
                path: path.clone(),
                seen: std::iter::once("1".to_owned()).collect(),
                file: NewFile::Content(vec![7; 5 << 20]),
                give_up: std::iter::once("2".to_owned()).collect(),
                own: Vec::new(),
            };
            let merged = (path.as_bytes() == b"a").then(|| ("merge-a".to_owned(), choice));
            let _ = reply.send(Ok(merged));
        }
        ConflictCommand::Settle(choice, reply) => {
            assert_eq!(choice.file, NewFile::Content(vec![7; 5 << 20]));
            assert!(choice.seen.contains("1") && choice.give_up.contains("2"));
            let _ = reply.send(Ok(vec![OwnFile {
                version: "3".to_owned(),
                path: choice.path,
            }]));
        }
    }
}

#[tokio::test]
async fn conflicts_are_listed_page_by_page_and_a_large_text_can_end_one() {
    let running = start(|_, _| Reach::Everything);
    let mut client = ConflictServiceClient::new(channel(&running.path).await);
    let mut page_token = String::new();
    for name in ["a", "b"] {
        let request = v1::ListConflictsRequest {
            page_size: 1,
            page_token,
            ..Default::default()
        };
        let page = client.list_conflicts(request).await.unwrap().into_inner();
        let conflict = &page.conflicts[0];
        assert_eq!(conflict.path, name.as_bytes());
        assert_eq!(
            conflict.versions[0].copy,
            format!("{name} (conflict)").into_bytes()
        );
        page_token = page.next_page_token;
    }
    assert_eq!(page_token, "");
    let request = v1::SettleConflictRequest {
        path: b"a".to_vec(),
        seen: vec!["1".into()],
        give_up: vec!["2".into()],
        file: Some(File::Content(vec![7; 5 << 20])),
        ..Default::default()
    };
    let done = client.settle_conflict(request).await.unwrap().into_inner();
    assert_eq!(
        (done.own[0].version.as_str(), &done.own[0].path[..]),
        ("3", &b"a"[..])
    );
}

#[tokio::test]
async fn a_program_ends_the_conflicts_for_which_it_is_named() {
    let running = start(|_, _| Reach::Everything);
    let mut client = ConflictServiceClient::new(channel(&running.path).await);
    for (name, program) in [("a", "merge-a"), ("b", "")] {
        let request = v1::MergeConflictRequest { path: name.into() };
        let merged = client.merge_conflict(request).await.unwrap().into_inner();
        assert_eq!(merged.program, program, "{name}");
    }
}
