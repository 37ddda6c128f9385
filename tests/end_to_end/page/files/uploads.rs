//! An upload is published like an edit or refused, loses no file, and leaves nothing behind.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::os::unix::fs::symlink;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use super::{Browser, Response, begin, device_with, get, page_with, post, token, values, wait_for_state};

const MIB: usize = 1 << 20;

/// Sends the head of an upload.
fn start(browser: &Browser, query: &str, size: usize) -> Result<TcpStream> {
    let headers = format!(
        "p2p-sync-form: form={}\r\nContent-Length: {size}\r\n",
        token(browser)?
    );
    begin(browser, &format!("POST /upload?{query}&size={size}"), &headers)
}

fn upload(browser: &Browser, query: &str, bytes: &[u8]) -> Result<Response> {
    let mut stream = start(browser, query, bytes.len())?;
    // A refusal may close the connection first.
    let _closed = stream.write_all(bytes);
    Response::read(stream)
}

/// Waits until so many uploads have written something.
fn wait_for_temporaries(device: &Device, count: usize) -> Result<()> {
    wait_until("temporary files", PATIENCE, || {
        let entries = fs::read_dir(device.path(".p2p-sync/tmp"))?.flatten();
        let sizes: Vec<u64> = entries
            .filter_map(|entry| Some(entry.metadata().ok()?.len()))
            .collect();
        let is_so = sizes.len() == count && !sizes.contains(&0);
        Ok(if is_so { Ok(()) } else { Err(format!("{sizes:?}")) })
    })
}

/// Sends the first of two mebibytes.
fn half(device: &Device, browser: &Browser, query: &str) -> Result<TcpStream> {
    wait_for_temporaries(device, 0)?;
    let mut stream = start(browser, query, 2 * MIB)?;
    stream.write_all(&vec![1; MIB])?;
    wait_for_temporaries(device, 1)?;
    Ok(stream)
}

fn finish(mut stream: TcpStream) -> Result<Response> {
    stream.write_all(&vec![1; MIB])?;
    Response::read(stream)
}

#[test]
fn uploads_sync_and_never_lose_an_existing_file() -> Result<()> {
    let group = Group::of(2)?;
    group.settle()?;
    let (anna, browser) = (&group[0], Browser::open(&group[0])?);
    post(&browser, "/mkdir", "name=photos")?.expect(200, "Created photos")?;
    post(&browser, "/mkdir", "name=photos")?.expect(200, "already exists")?;
    let query = "path=photos&name=a.txt";
    upload(&browser, &format!("{query}&modified=1000000000000"), b"first")?.expect(200, "Uploaded")?;
    upload(&browser, &format!("{query}&check=1"), b"")?.expect(200, "Ready")?;
    upload(&browser, query, b"second")?.expect(200, "Uploaded as a 2.txt")?;
    upload(&browser, "name=empty", b"")?.expect(200, "Uploaded")?;
    group.settle()?;
    let modified = fs::metadata(group[1].path("photos/a.txt"))?.modified()?;
    ensure!(modified.duration_since(std::time::UNIX_EPOCH)?.as_secs() == 1_000_000_000);
    upload(&browser, query, b"first")?.expect(200, "Already here")?;
    upload(&browser, &format!("{query}&exists=replace"), b"third")?.expect(200, "Replaced")?;
    upload(&browser, "name=photos&exists=replace", b"file")?.expect(200, "Uploaded as photos 2")?;

    // Phones give every photo from the camera the same name.
    std::thread::scope(|scope| {
        let browser = &browser;
        let threads =
            [b"x", b"y", b"z"].map(|bytes| scope.spawn(move || upload(browser, "name=image", bytes)));
        let mut results = threads
            .into_iter()
            .map(|thread| thread.join().expect("an upload"));
        results.try_for_each(|result| result?.expect(200, "Uploaded").map(drop))
    })?;
    group.settle()?;
    let read = |path: &str| fs::read_to_string(group[1].path(path));
    let mut images = [read("image")?, read("image 2")?, read("image 3")?];
    images.sort();
    ensure!(images == ["x", "y", "z"] && read("empty")?.is_empty());
    ensure!(read("photos/a.txt")? == "third" && read("photos/a 2.txt")? == "second");
    ensure!(fs::read_dir(anna.path("photos"))?.count() == 2);

    let stream = half(anna, &browser, &format!("{query}&exists=replace"))?;
    anna.write("photos/a.txt", "saved meanwhile")?;
    finish(stream)?.expect(200, "Uploaded as a 3.txt")?;
    ensure!(fs::read_to_string(anna.path("photos/a.txt"))? == "saved meanwhile");
    wait_for_temporaries(anna, 0)
}

#[test]
fn a_replaced_file_that_no_other_device_has_is_kept_as_an_old_version() -> Result<()> {
    let (_anna, browser) = device_with(&[("a.txt", b"only copy")])?;
    upload(&browser, "name=a.txt&exists=replace", b"new")?.expect(200, "Replaced")?;
    let page = page_with(&browser, "/file?path=a.txt", "/restore?")?;
    let version = values(&page, "/restore?path=a.txt&amp;version=").concat();
    get(&browser, &format!("/download?path=a.txt&version={version}"))?
        .expect(200, "only copy")
        .map(drop)
}

#[test]
fn uploads_respect_locks_policies_and_roles() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for path in ["plan.txt", "late.txt", "drawings/a.txt"] {
        anna.write(path, "anna's")?;
    }
    let tree = group.settle()?;
    let browser = Browser::open(ben)?;
    let late = half(ben, &browser, "name=late.txt&exists=replace")?;
    anna.ctl_ok(["policy", "set", "drawings/", "required"])?;
    for path in ["plan.txt", "late.txt"] {
        anna.ctl_ok(["lock", path])?;
        wait_for_state(&browser, "/files", path, "locked by")?;
    }
    finish(late)?.expect(423, "locked by anna")?;
    upload(&browser, "name=plan.txt&exists=replace", b"ben's")?.expect(423, "locked by anna")?;
    upload(&browser, "path=drawings&name=a.txt&exists=replace", b"ben's")?.expect(423, "must be locked")?;

    anna.ctl_ok(["member", "role", "ben", "viewer"])?;
    wait_until("ben to be a viewer", PATIENCE, || {
        let page = get(&browser, "/files")?.text();
        Ok(if page.contains("Upload files") {
            Err(page)
        } else {
            Ok(())
        })
    })?;
    upload(&browser, "name=new.txt", b"ben's")?.expect(403, "editor role")?;
    post(&browser, "/mkdir", "name=new")?.expect(200, "editor role")?;
    ensure!(ben.tree()?.items.keys().eq(tree.items.keys()));
    for path in ["plan.txt", "late.txt", "drawings/a.txt"] {
        ensure!(fs::read_to_string(ben.path(path))? == "anna's");
    }
    wait_for_temporaries(ben, 0)
}

#[test]
fn uploads_respect_names_links_ignore_rules_free_space_and_the_mode() -> Result<()> {
    let (mut anna, browser) = device_with(&[("a.txt", b"a")])?;
    let outside = tempfile::tempdir()?;
    symlink(outside.path(), anna.path("dir"))?;
    symlink(outside.path().join("file"), anna.path("link"))?;
    anna.ctl_ok(["ignore", "add", "secret.txt"])?;
    anna.write("secret.txt", "local")?;
    wait_for_state(&browser, "/files", "secret.txt", "Ignored")?;
    upload(&browser, "name=link&exists=replace", b"x")?.expect(200, "Uploaded as link 2")?;
    let tree = anna.tree()?;
    for (query, status) in [
        ("name=", 400),
        ("name=..", 400),
        ("name=../x", 400),
        ("name=a%00", 400),
        ("name=.p2p-sync", 400),
        ("path=.p2p-sync&name=x", 400),
        ("path=dir&name=x", 404),
        ("path=none&name=x", 404),
        ("name=secret.txt", 409),
        ("name=short&size=9", 400),
        ("name=long&size=1", 400),
        ("name=huge&size=18446744073709551615", 507),
    ] {
        let response = upload(&browser, query, b"xyz")?;
        ensure!(
            response.status == status,
            "{query}: {}{}",
            response.head,
            response.text()
        );
    }
    let unsigned = begin(&browser, "POST /upload?name=x&size=0", "Content-Length: 0\r\n")?;
    Response::read(unsigned)?.expect(403, "did not come from the web UI")?;
    for (setting, status, reason) in [
        ("min_free = '1000TiB'", 507, "Cannot store"),
        ("mode = 'receive-only'", 400, "receive-only"),
    ] {
        anna.configure(&format!("[folder]\n{setting}\n"))?;
        anna.restart()?;
        anna.wait_in_sync()?;
        // No byte of the file is sent, so the refusal comes before it.
        Response::read(start(&Browser::open(&anna)?, "name=x", MIB)?)?.expect(status, reason)?;
    }
    ensure!(anna.tree()?.differences(&tree).is_empty() && fs::read_dir(outside.path())?.count() == 0);
    wait_for_temporaries(&anna, 0)
}

#[test]
fn an_interrupted_upload_leaves_nothing_behind_and_a_large_one_is_streamed() -> Result<()> {
    let (mut anna, browser) = device_with(&[("a.txt", b"a")])?;
    let tree = anna.tree()?;
    drop(half(&anna, &browser, "name=a.txt&exists=replace")?);
    let _open = half(&anna, &browser, "name=b.txt")?;
    anna.kill()?;
    anna.start()?;
    anna.wait_in_sync()?;
    wait_for_temporaries(&anna, 0)?;
    ensure!(anna.tree()?.differences(&tree).is_empty());

    let mut stream = start(&Browser::open(&anna)?, "name=film", 129 * MIB)?;
    let (before, piece) = (anna.usage()?.rss_peak_bytes, vec![1; MIB]);
    (0..128).try_for_each(|_| stream.write_all(&piece))?;
    let grown = anna.usage()?.rss_peak_bytes.saturating_sub(before);
    ensure!(grown < 64 << 20, "The peak memory grew by {grown} bytes");
    drop(stream);
    wait_for_temporaries(&anna, 0)
}
