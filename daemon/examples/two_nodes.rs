//! Two nodes in one process sync a file, and one locks it: `cargo run --example two_nodes`.

#![expect(clippy::print_stdout, reason = "an example prints its steps")]

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use p2p_sync_daemon::node::{Folder, FolderMode, Node, Role};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[tokio::main]
async fn main() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (atlas, here) = start(dir.path(), "atlas").await?;
    let (laptop, there) = start(dir.path(), "laptop").await?;

    let role = there.join(here.invite(Role::Editor).await?).await?;
    println!("laptop joined as {role}");

    std::fs::write(here.path().join("plan.txt"), "first draft")?;
    wait_for_text(&there, "first draft").await?;
    println!("plan.txt arrived on laptop");

    there.lock("plan.txt").await?;
    match here.lock("plan.txt").await {
        Ok(()) => return Err("both nodes hold the lock".into()),
        Err(error) => println!("laptop holds the lock; atlas is refused: {error}"),
    }
    std::fs::write(there.path().join("plan.txt"), "second draft")?;
    there.unlock("plan.txt").await?;
    wait_for_text(&here, "second draft").await?;
    println!("laptop's edit arrived on atlas");

    laptop.stop().await?;
    Ok(atlas.stop().await?)
}

async fn start(dir: &Path, name: &str) -> Result<(Node, Folder)> {
    let builder = Node::builder(dir.join(name).join("state")).name(name);
    let node = builder.listen("/ip4/127.0.0.1/tcp/0").mdns(false).start().await?;
    let folder = node
        .add_folder(dir.join(name).join("work"), FolderMode::SendReceive)
        .await?;
    Ok((node, folder))
}

/// Reads the file again after each event of the folder.
async fn wait_for_text(folder: &Folder, text: &str) -> Result<()> {
    let mut events = folder.events();
    while std::fs::read_to_string(folder.path().join("plan.txt"))
        .ok()
        .as_deref()
        != Some(text)
    {
        tokio::time::timeout(Duration::from_secs(60), events.recv()).await??;
    }
    Ok(())
}

#[test]
fn the_example_runs() -> Result<()> {
    main()
}
