//! Single files of an excluded directory: listing, downloading, locking, the cache, and undo.

use p2p_sync_tests::harness::wait_until;

use super::*;

const FILES: [&str; 4] = ["work/a", "work/b", "work/deep/c", "work/deep/d"];

/// Returns a NAS and a laptop that excludes `work`.
fn without_work() -> Result<Group> {
    exclude_work(Group::of(2)?)
}

fn exclude_work(group: Group) -> Result<Group> {
    for name in FILES {
        group[0].write(name, format!("{name:1000}"))?;
    }
    group.settle()?;
    group[1].ctl_ok(["exclude", "work"])?;
    Ok(group)
}

/// Returns the places of the entries in a directory, separated by spaces.
fn places(device: &Device, dir: &str) -> Result<String> {
    let listed = device.ctl_json(["ls", "--json", dir])?;
    let entries = listed["entries"].as_array().into_iter().flatten();
    Ok(Vec::from_iter(entries.filter_map(|entry| entry["place"].as_str())).join(" "))
}

fn wait_for_places(device: &Device, dir: &str, expected: &str) -> Result<()> {
    wait_until(expected, PATIENCE, || {
        let found = places(device, dir)?;
        Ok((found == expected).then_some(()).ok_or(found))
    })
}

#[test]
fn any_file_can_be_listed_fetched_pinned_and_freed() -> Result<()> {
    let group = without_work()?;
    let laptop = &group[1];
    wait_for_places(laptop, "work", "elsewhere elsewhere elsewhere")?;
    laptop.ctl_ok(["fetch", "work/a"])?;
    ensure!(fs::read(laptop.path("work/a"))? == fs::read(group[0].path("work/a"))?);
    laptop.ctl_ok(["include", "work/deep/c"])?;
    wait_for_places(laptop, "work", "here elsewhere partly")?;
    wait_for_places(laptop, "work/deep", "pinned elsewhere")?;
    laptop.ctl_ok(["exclude", "work/a", "work/deep/c"])?;
    wait_for_places(laptop, "work", "elsewhere elsewhere elsewhere")?;
    let listed = laptop.ctl_json(["ls", "--json"])?;
    ensure!(listed["entries"][0]["size"] == 4000, "{listed}");
    ensure!(laptop.ctl(["ls", "work/none"])?.code == Some(1));
    ensure!(FILES.iter().all(|name| group[0].path(name).exists()));
    Ok(())
}

#[test]
fn a_listing_has_every_entry_once_across_pages() -> Result<()> {
    let device = Device::started("nas")?;
    // `1!` sorts between `1` and its contents.
    let names: Vec<_> = (0..300)
        .flat_map(|number| [format!("{number}/f"), format!("{number}!")])
        .collect();
    names.iter().try_for_each(|name| device.write(name, ""))?;
    device.wait_in_sync()?;
    for (argument, count) in [(".", 600), ("-R", 900)] {
        let listed = device.ctl_json(["ls", "--json", argument])?;
        let entries = listed["entries"].as_array().cloned().unwrap_or_default();
        let paths: Vec<_> = entries
            .iter()
            .filter_map(|entry| entry["path"].as_str())
            .collect();
        ensure!(
            paths.len() == count && paths.is_sorted_by(|a, b| a < b),
            "{paths:?}"
        );
    }
    Ok(())
}

#[test]
fn editing_an_absent_file_downloads_it_first_even_under_a_directory_lock() -> Result<()> {
    let mut group = without_work()?;
    group[1].ctl_ok(["lock", "work/deep/"])?;
    ensure!(!group[1].path("work/deep").exists());
    for name in ["work/a", "work/deep/c"] {
        group[1].ctl_ok(["edit", name, "--", "sh", "-c", "echo more >> \"$0\""])?;
        group[0].wait(name, PATIENCE, |nas| {
            let text = fs::read_to_string(nas.path(name))?;
            Ok((text == format!("{name:1000}more\n")).then_some(()).ok_or(text))
        })?;
    }
    Ok(())
}

#[test]
fn the_cache_removes_the_least_recently_used_closed_file_once_it_is_set() -> Result<()> {
    let mut group = without_work()?;
    for name in FILES {
        group[1].ctl_ok(["fetch", name])?;
    }
    let _open = fs::File::open(group[1].path("work/a"))?;
    ensure!(group[1].ctl_json(["choose", "--json"])?["cache_bytes"].is_null());
    group[1].configure("[folder]\ncache = '3500B'\n")?;
    group[1].restart()?;
    wait_for_places(&group[1], "work", "here elsewhere here")
}

#[test]
fn a_deletion_and_an_edit_are_undone_without_a_download() -> Result<()> {
    let group = without_work()?;
    let (nas, laptop) = (&group[0], &group[1]);
    let before = nas.tree()?;
    let time = crate::rewinding::now()?;
    fs::remove_dir_all(nas.path("work/deep"))?;
    nas.write("work/a", "bad")?;
    nas.write("work/new", "bad")?;
    fs::rename(nas.path("work/b"), nas.path("work/moved"))?;
    nas.wait_in_sync()?;
    wait_until("the deletion", PATIENCE, || {
        let listed = laptop.ctl_ok(["ls", "--deleted"])? + &laptop.ctl_ok(["ls", "work"])?;
        let is_there = ["work/deep/", "moved", "new"]
            .iter()
            .all(|name| listed.contains(name));
        Ok(is_there.then_some(()).ok_or(listed))
    })?;
    laptop.ctl_ok(["rewind", ".", "--to", &time, "--yes"])?;
    wait_until("the former files", PATIENCE, || {
        let is_back =
            |name: &&str| fs::read_to_string(nas.path(name)).is_ok_and(|it| it == format!("{name:1000}"));
        let now = nas.tree()?;
        let is_done = FILES.iter().all(is_back) && now.file_count() == before.file_count();
        Ok(is_done.then_some(()).ok_or_else(|| format!("{now:?}")))
    })?;
    ensure!(laptop.tree()?.file_count() == 0, "{:?}", laptop.tree()?);
    Ok(())
}

#[test]
fn a_mass_deletion_is_restored_without_a_download() -> Result<()> {
    let group = exclude_work(Group::of(3)?)?;
    let (nas, laptop, desk) = (&group[0], &group[1], &group[2]);
    let names: Vec<_> = (0..120).map(|number| format!("work/many/{number}")).collect();
    let wait_for_files = |device: &Device| {
        wait_until("the files", PATIENCE, || {
            let missing = names.iter().find(|name| !device.path(name).exists());
            Ok(missing.cloned().map_or(Ok(()), Err))
        })?;
        device.wait_in_sync()
    };
    names.iter().try_for_each(|name| nas.write(name, name))?;
    wait_for_files(desk)?;
    wait_for_places(laptop, "work/many", &["elsewhere"; 120].join(" "))?;
    let received = || anyhow::Ok(laptop.status()?.0["bytes_in"].as_f64().unwrap_or(f64::NAN));
    let before = received()?;
    fs::remove_dir_all(desk.path("work/many"))?;
    wait_for_places(laptop, "work", "elsewhere elsewhere elsewhere")?;
    laptop.ctl_ok(["confirm-deletes", &desk.name, "--restore"])?;
    wait_for_files(desk)?;
    wait_for_files(nas)?;
    // The shortest file has 11 bytes.
    ensure!(received()? - before < 11.0);
    Ok(())
}

#[test]
fn a_join_that_does_not_fit_downloads_nothing_until_a_part_is_taken() -> Result<()> {
    let (nas, mut laptop) = (Device::started("nas")?, Device::started("laptop")?);
    nas.write("work/a", "a")?;
    nas.wait_in_sync()?;
    laptop.configure("[folder]\nmin_free = '1000TiB'\n")?;
    laptop.restart()?;
    let ticket = nas.ctl_ok(["invite", "create"])?;
    laptop.ctl(["join", ticket.trim()])?;
    laptop.wait("the warning", PATIENCE, |laptop| {
        let waited = laptop.ctl(["wait", "--for", "in-sync", "--timeout", "5s"])?;
        Ok((waited.stderr.contains("has room for"))
            .then_some(())
            .ok_or(waited.stderr))
    })?;
    ensure!(laptop.ctl(["join", ticket.trim()])?.code == Some(1));
    let refused = laptop.ctl(["include", "work", "--json"])?;
    ensure!(refused.stderr.contains("NO_ROOM"), "{}", refused.stderr);
    laptop.ctl_ok(["exclude", "."])?;
    laptop.wait_in_sync()?;
    ensure!(laptop.ctl_json(["choose", "--json"])?["cache_bytes"].is_u64());
    wait_for_places(&laptop, ".", "elsewhere")
}
