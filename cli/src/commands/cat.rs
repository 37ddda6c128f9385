//! `syncctl cat`.

use p2p_sync_mount::{Chunks, Tree as _};
use p2p_sync_proto::{reason, v1};

use crate::args::CatArgs;
use crate::client::tree::DaemonTree;
use crate::client::{Daemon, place};
use crate::exit::{Exit, Failure, Stop};
use crate::text::escape;
use crate::ui::Ui;

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: CatArgs) -> Result<(), Stop> {
    let path = place::of(daemon, &args.path).await?;
    let name = if path.is_empty() {
        ".".to_owned()
    } else {
        escape(&path)
    };
    let tree = DaemonTree::connect(daemon).await?;
    let entry = tree.entry(path, args.at, true).await?;
    let kind = match entry.kind() {
        v1::VersionKind::File => None,
        v1::VersionKind::Link => Some(format!("a symbolic link to {}", escape(&entry.target))),
        _ => Some("a directory".to_owned()),
    };
    if let Some(kind) = kind {
        let text = format!("Cannot print {name}: it is {kind}");
        return Err(Failure::new(Exit::Usage, reason::BAD_PATH, text).into());
    }
    let (mut offset, end) = (
        args.offset,
        args.offset.saturating_add(args.length.unwrap_or(u64::MAX)),
    );
    let file = Chunks::new(tree).open(&entry, end);
    let failed = |mut failure: Failure| {
        failure.message = format!("Cannot read {name}: {}", failure.message);
        failure
    };
    while let Some((chunk, part)) = file.read(offset..end).await.map_err(failed)? {
        offset += part.len() as u64;
        ui.bytes(&chunk[part])?;
    }
    Ok(())
}
