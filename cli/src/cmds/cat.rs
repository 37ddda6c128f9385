//! `syncctl cat`.

use p2p_sync_proto::{reason, v1};

use crate::args::CatArgs;
use crate::exit::{Exit, Failure};
use crate::on_demand::{Chunks, Tree};
use crate::output::{Stop, escape};
use crate::{Session, place};

pub(crate) async fn run(session: &mut Session<'_>, args: CatArgs) -> Result<(), Stop> {
    let path = place::of(session, &args.path).await?;
    let name = if path.is_empty() {
        ".".to_owned()
    } else {
        escape(&path)
    };
    let tree = Tree::connect(session).await?;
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
        session.out.bytes(&chunk[part])?;
    }
    Ok(())
}
