//! Moving and deleting several entries at once.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Group;

use super::{Browser, field};
use crate::monitoring::wait_for;

#[test]
fn a_selection_changes_as_a_whole_or_not_at_all() -> Result<()> {
    let group = Group::of(2)?;
    for path in ["a", "b", "locked", "dir/a", "dir/sub/c", "to/b"] {
        group[0].write(path, path)?;
    }
    group.settle()?;
    group[1].ctl_ok(["lock", "locked"])?;

    let browser = Browser::open(&group[0])?;
    wait_for(&["true"], || {
        Ok(group[0]
            .path("locked")
            .metadata()?
            .permissions()
            .readonly()
            .to_string())
    })?;
    let before = group[0].tree()?;
    let move_to =
        |items: &str, to: &str| browser.answer(&format!("/files/move?{items}"), &format!("to={to}"));
    for (items, to, why) in [
        ("item=a&item=b", "to", "exists"),
        ("item=a&item=dir/a", "to", "same name"),
        ("item=a&item=locked", "to", "locked by"),
        ("item=a&item=dir", "dir/sub", "into itself"),
        ("item=a", "missing", "not a synced directory"),
        ("item=a", "b", "not a synced directory"),
        ("item=a", "../outside", r#"role="alert""#),
    ] {
        let page = move_to(items, to)?;
        ensure!(page.contains(why), "{items}: {page}");
        ensure!(group[0].tree()? == before, "{items}");
    }
    group[1].ctl_ok(["unlock", "locked"])?;
    ensure!(move_to("item=a&item=dir&item=dir/sub/c", "to/")?.contains("Moved 2 items"));
    group.settle()?;
    ensure!(group[1].path("to/a").exists() && group[1].path("to/dir/sub/c").exists());
    ensure!(!group[1].path("a").exists() && !group[1].path("dir").exists());

    let delete = "/files/delete?item=b&item=to/dir";
    let preview = || anyhow::Ok(format!("state={}", field(&browser.get(delete)?, "state")?));
    let outdated = preview()?;
    group[0].write("to/dir/new", "text")?;
    let before = group.settle()?;
    ensure!(browser.answer(delete, &outdated)?.contains("changed since"));
    ensure!(group[0].tree()? == before);
    browser.answer(delete, &preview()?)?;
    group.settle()?;
    ensure!(
        !group[1].path("b").exists() && !group[1].path("to/dir").exists() && group[1].path("to/a").exists()
    );
    Ok(())
}
