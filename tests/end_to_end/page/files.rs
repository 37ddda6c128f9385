//! The web UI's file browser, conflicts and log. `uploads` has the uploads.

mod databases;
mod restoring;
mod uploads;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::symlink;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use super::Browser;

struct Response {
    status: u16,
    head: String,
    body: Vec<u8>,
}

impl Response {
    fn read(mut stream: TcpStream) -> Result<Self> {
        let mut bytes = Vec::new();
        // A server that refuses a body resets the connection after its answer.
        let _reset = stream.read_to_end(&mut bytes);
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n");
        let body = bytes.split_off(end.context("No response")? + 4);
        let head = String::from_utf8(bytes)?;
        let status = head.split(' ').nth(1).context("No status")?.parse()?;
        Ok(Self { status, head, body })
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    fn header(&self, name: &str) -> &str {
        let mut lines = self.head.lines();
        lines
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
            .unwrap_or_default()
    }

    #[track_caller]
    fn expect(self, status: u16, part: &str) -> Result<Self> {
        let (caller, text) = (std::panic::Location::caller(), self.text());
        ensure!(
            self.status == status && text.contains(part),
            "{caller}: {}{text}",
            self.head
        );
        Ok(self)
    }
}

/// Sends a request's head. With HTTP/1.0, a streamed response comes without chunk markers.
fn begin(browser: &Browser, request: &str, headers: &str) -> Result<TcpStream> {
    let (host, cookie) = (&browser.host, &browser.cookie);
    let head = format!(
        "{request} HTTP/1.0\r\nHost: {host}\r\nOrigin: http://{host}\r\nCookie: {cookie}\r\n{headers}\r\n"
    );
    let mut stream = TcpStream::connect(host)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(head.as_bytes())?;
    Ok(stream)
}

fn get(browser: &Browser, path: &str) -> Result<Response> {
    Response::read(begin(browser, &format!("GET {path}"), "")?)
}

fn page_with(browser: &Browser, path: &str, part: &str) -> Result<String> {
    wait_until(part, PATIENCE, || {
        let page = get(browser, path)?.text();
        Ok(if page.contains(part) { Ok(page) } else { Err(page) })
    })
}

/// Returns what follows each `start` up to the next quote.
fn values(page: &str, start: &str) -> Vec<String> {
    let parts = page
        .split(start)
        .skip(1)
        .filter_map(|part| part.split('"').next());
    parts.map(|value| value.replace("&amp;", "&")).collect()
}

fn value(page: &str, start: &str) -> Result<String> {
    values(page, start)
        .into_iter()
        .next()
        .with_context(|| format!("No {start} in {page}"))
}

fn token(browser: &Browser) -> Result<String> {
    value(&get(browser, "/files")?.text(), r#"name="form" value=""#)
}

/// Submits a form, and returns the page that it leads to.
fn post(browser: &Browser, action: &str, fields: &str) -> Result<Response> {
    let form = format!("form={}&{fields}", token(browser)?);
    let length = format!("Content-Length: {}\r\n", form.len());
    let mut stream = begin(browser, &format!("POST {action}"), &length)?;
    stream.write_all(form.as_bytes())?;
    get(
        browser,
        Response::read(stream)?.expect(303, "")?.header("location"),
    )
}

fn encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn listed(browser: &Browser, query: &str) -> Result<Vec<String>> {
    let page = get(browser, &format!("/files?{query}"))?.expect(200, "")?.text();
    let mut links = values(&page, r#"href="/file?path="#);
    // Each row's menu links to the same page.
    links.retain(|link| !link.ends_with("#versions"));
    Ok(links)
}

/// Returns the table row that shows a name.
fn row(browser: &Browser, view: &str, name: &str) -> Result<String> {
    let page = get(browser, view)?.text();
    let mut rows = page.split("<tr>");
    Ok(rows
        .find(|row| row.contains(&format!(">{name}</a>")))
        .unwrap_or_default()
        .to_owned())
}

fn wait_for_state(browser: &Browser, view: &str, name: &str, state: &str) -> Result<()> {
    wait_until(&format!("{name}: {state}"), PATIENCE, || {
        let row = row(browser, view, name)?;
        Ok(if row.contains(state) { Ok(()) } else { Err(row) })
    })
}

/// Returns a grey PNG image that has data for only so many rows.
fn png(side: u32, rows: usize, grey: u8) -> Result<Vec<u8>> {
    let mut data = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    data.write_all(&[vec![0], vec![grey; side as usize]].concat().repeat(rows))?;
    let header = [&side.to_be_bytes()[..], &side.to_be_bytes(), &[8, 0, 0, 0, 0]].concat();
    let mut image = b"\x89PNG\r\n\x1a\n".to_vec();
    for (kind, data) in [
        (b"IHDR", header),
        (b"IDAT", data.finish()?),
        (b"IEND", Vec::new()),
    ] {
        let chunk = [&kind[..], &data].concat();
        let mut crc = flate2::Crc::new();
        crc.update(&chunk);
        image.extend(
            [
                &u32::try_from(data.len())?.to_be_bytes()[..],
                &chunk,
                &crc.sum().to_be_bytes(),
            ]
            .concat(),
        );
    }
    Ok(image)
}

/// Starts a device whose folder has these files, and waits until they are published.
fn device_with(files: &[(&str, &[u8])]) -> Result<(Device, Browser)> {
    let mut device = Device::new("anna")?;
    for (path, bytes) in files {
        device.write(path, bytes)?;
    }
    device.start()?;
    device.wait_in_sync()?;
    let browser = Browser::open(&device)?;
    Ok((device, browser))
}

#[test]
fn a_directory_is_sorted_naturally_and_searched_below() -> Result<()> {
    let (_anna, browser) = device_with(&[
        ("img10", b"1"),
        ("IMG2", b"123"),
        ("img1", b"12"),
        ("sub/deep/Img3 \u{c4}", b"1"),
        ("img/other", b"1"),
    ])?;
    let deep = "sub/deep/Img3%20%C3%84";
    for (query, expected) in [
        ("", &["img1", "IMG2", "img10"][..]),
        ("sort=-name", &["img10", "IMG2", "img1"]),
        ("sort=size", &["img10", "img1", "IMG2"]),
        ("q=iMg", &["img1", "IMG2", "img10", deep]),
        ("q=%C3%A4+3", &[deep]),
        ("q=a", &[deep]),
        ("q=%C3%ADmg1", &["img1", "img10"]),
        ("path=sub&q=img", &[deep]),
        ("q=%25", &[]),
    ] {
        let names = listed(&browser, query)?;
        ensure!(names == expected, "{query}: {names:?}");
    }
    get(&browser, "/files?at=yesterday")?.expect(400, "Invalid date")?;
    get(&browser, "/files?path=none")?.expect(404, "Cannot list")?;
    Ok(())
}

#[test]
fn each_file_shows_its_state_even_if_it_is_not_on_this_device() -> Result<()> {
    let mut group = Group::of(2)?;
    for path in ["plan.txt", "far/away.txt"] {
        group[0].write(path, path)?;
    }
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    wait_for_state(&browser, "/files", "plan.txt", "Synced")?;
    group[0].ctl_ok(["lock", "plan.txt"])?;
    wait_for_state(&browser, "/files", "plan.txt", "locked by")?;
    group[1].ctl_ok(["choose", "without", "far"])?;
    wait_for_state(&browser, "/files", "far/", "Elsewhere")?;
    wait_for_state(&browser, "/files?path=far", "away.txt", "Elsewhere")?;
    wait_for_state(&browser, "/files?q=away", "far/away.txt", "12 B")?;
    group[1].ctl_ok(["ignore", "add", "*.own"])?;
    group[1].write("mine.own", "mine")?;
    wait_for_state(&browser, "/files", "mine.own", "Ignored")?;
    get(&browser, "/file?path=mine.own")?.expect(200, "no synced versions")?;
    group[0].stop()?;
    group[1].write("new.txt", "new")?;
    wait_for_state(&browser, "/files", "new.txt", "may not have reached anna")
}

#[test]
fn downloads_have_ranges_and_never_leave_the_folder() -> Result<()> {
    let bytes: Vec<u8> = (0..700_000_u32).map(|number| (number % 251) as u8).collect();
    let (anna, browser) = device_with(&[("film", &bytes), ("empty", b"")])?;
    let version = value(
        &get(&browser, "/file?path=film")?.text(),
        "/download?path=film&amp;version=",
    )?;
    for url in [
        "/download?path=film".to_owned(),
        format!("/download?path=film&version={version}"),
    ] {
        let whole = get(&browser, &url)?;
        ensure!(whole.body == bytes, "{}", whole.head);
        let ranged = |headers: &str| Response::read(begin(&browser, &format!("GET {url}"), headers)?);
        let part = ranged(&format!(
            "Range: bytes=5-300004\r\nIf-Range: {}\r\n",
            whole.header("etag")
        ))?;
        ensure!(
            part.status == 206 && part.body == bytes[5..300_005],
            "{}",
            part.head
        );
        ensure!(part.header("content-range") == "bytes 5-300004/700000");
        ensure!(ranged("Range: bytes=5-\r\nIf-Range: \"other\"\r\n")?.body == bytes);
        ranged("Range: bytes=700000-\r\n")?.expect(416, "")?;
    }
    ensure!(
        get(&browser, "/download?path=empty")?
            .expect(200, "")?
            .body
            .is_empty()
    );

    let outside = tempfile::tempdir()?;
    fs::write(outside.path().join("file"), "private")?;
    symlink(outside.path(), anna.path("dir"))?;
    symlink(outside.path().join("file"), anna.path("link"))?;
    for path in ["link", "dir", "dir/file", "../file", ".p2p-sync/root-id"] {
        for view in ["download", "thumbnail", "files", "file"] {
            let response = get(&browser, &format!("/{view}?path={path}"))?;
            ensure!(view == "file" || response.status >= 400, "{view} {path}");
            ensure!(!response.text().contains("private"), "{view} {path}");
        }
    }
    Ok(())
}

#[test]
fn synced_html_and_svg_are_only_ever_text_or_an_attachment() -> Result<()> {
    let html = b"<html><script>alert(1)</script>";
    let svg = b"<svg xmlns='http://www.w3.org/2000/svg'><script>alert(1)</script></svg>";
    let disguised = [png(4, 4, 0)?, html.to_vec()].concat();
    let files: [(&str, &[u8]); 4] = [
        ("a.html", html),
        ("a.svg", svg),
        ("svg.png", svg),
        ("both.png", &disguised),
    ];
    let (_anna, browser) = device_with(&files)?;
    for (name, bytes) in files {
        let download = get(&browser, &format!("/download?path={name}"))?;
        ensure!(download.body == bytes && download.header("content-type") == "application/octet-stream");
        ensure!(download.header("content-disposition").starts_with("attachment;"));
        ensure!(download.header("x-content-type-options") == "nosniff");
        ensure!(
            download
                .header("content-security-policy")
                .contains("default-src 'none'")
        );
        let thumbnail = get(&browser, &format!("/thumbnail?path={name}"))?;
        ensure!(
            thumbnail.status == if name == "both.png" { 200 } else { 415 },
            "{}",
            thumbnail.head
        );
        let page = get(&browser, &format!("/file?path={name}"))?
            .expect(200, "")?
            .text();
        ensure!(
            name.ends_with(".png") || page.contains("&lt;script&gt;alert(1)"),
            "{page}"
        );
        ensure!(
            !page.contains("<script>alert") && !thumbnail.text().contains("alert(1)"),
            "{page}"
        );
    }
    Ok(())
}

#[test]
fn names_stay_text_in_pages_headers_and_csv_cells() -> Result<()> {
    const NAME: &str = "=1+1,\"><u id=x>'\r\nSet-Cookie: a=b;@c\u{202e}.png";
    let inner = format!("{NAME}/{NAME}");
    let (anna, browser) = device_with(&[(&inner, b"1"), (&format!("{NAME}/{NAME}2"), b"2")])?;
    let (name, inner) = (encode(NAME), encode(&inner));
    fs::remove_file(anna.path(&format!("{NAME}/{NAME}2")))?;
    page_with(&browser, "/deleted", "Deleted by")?;
    for view in [
        "/files".to_owned(),
        format!("/files?path={name}&view=grid"),
        format!("/files?path={name}&at=2200-01-01"),
        format!("/files?q={name}&sort={name}&view={name}"),
        format!("/file?path={inner}"),
        format!("/photo?path={inner}"),
        format!("/files/rename?path={inner}&back={name}"),
        format!("/files/delete?path={inner}&back={name}"),
        "/paths".to_owned(),
        format!("/deleted?path={name}&q={name}"),
        format!("/restore?path={name}&at=2200-01-01"),
        format!("/log?path={name}"),
        format!("/log?device={name}&since={name}"),
    ] {
        let page = get(&browser, &view)?
            .expect(200, "&quot;&gt;&lt;u id=x&gt;")?
            .text();
        ensure!(!page.contains("<u "), "{view}: {page}");
    }
    let download = get(&browser, &format!("/download?path={inner}"))?.expect(200, "1")?;
    let (_, file_name) = download
        .header("content-disposition")
        .split_once("''")
        .context("A name")?;
    ensure!(
        file_name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "%.-".contains(c)),
        "{file_name}"
    );
    ensure!(!download.head.to_lowercase().contains("\nset-cookie") && !file_name.contains("%E2%80%AE"));

    let csv = get(&browser, "/log.csv")?
        .expect(200, r#""'=1+1,""><u id=x>'\x0d\x0aSet-Cookie: a=b;'@c"#)?
        .text();
    ensure!(!csv.contains("\"=") && !csv.contains(";@"), "{csv}");
    ensure!(csv.lines().skip(1).all(|line| line.starts_with("\"2")), "{csv}");
    Ok(())
}

#[test]
fn oversized_images_and_requests_are_refused_without_being_read() -> Result<()> {
    let (anna, browser) = device_with(&[
        ("small.png", &png(400, 400, 9)?),
        ("large.png", &png(19_000, 1, 9)?),
        ("wide.png", &png(1 << 20, 0, 9)?),
        ("film", &vec![0; 33 << 20]),
        ("cut.png", &png(400, 3, 9)?),
    ])?;
    anna.ctl_ok(["ignore", "add", "sparse.*"])?;
    for name in ["sparse.png", "sparse.txt"] {
        anna.write(name, "text ".repeat(20_000))?;
        fs::File::options()
            .write(true)
            .open(anna.path(name))?
            .set_len(300 << 20)?;
    }
    let small = get(&browser, "/thumbnail?path=small.png")?.expect(200, "")?;
    ensure!(small.header("content-type") == "image/jpeg" && small.body.starts_with(b"\xff\xd8"));
    let before = anna.usage()?.rss_peak_bytes;
    for (name, status) in [("large", 413), ("wide", 413), ("sparse", 413), ("cut", 415)] {
        get(&browser, &format!("/thumbnail?path={name}.png"))?.expect(status, "")?;
    }
    get(&browser, "/file?path=film&at=2200-01-01")?.expect(200, "this version is too large")?;
    get(&browser, "/thumbnail?path=film&at=2200-01-01")?.expect(413, "")?;
    get(&browser, "/file?path=sparse.txt")?.expect(200, "Showing the first 64")?;
    // The announced gigabyte never comes, so only a refusal that does not wait for it arrives.
    let mut form = begin(&browser, "POST /mkdir", "Content-Length: 1000000000\r\n")?;
    form.write_all(&[b'a'; 20_000])?;
    Response::read(form)?.expect(413, "")?;
    let grown = anna.usage()?.rss_peak_bytes.saturating_sub(before);
    ensure!(grown < 100 << 20, "The peak memory grew by {grown} bytes");
    Ok(())
}

#[test]
fn only_a_pdf_is_served_inline() -> Result<()> {
    let group = Group::of(1)?;
    group[0].write("plan.PDF", "%PDF-1.4")?;
    group[0].write("page.html", "<script>")?;
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    get(&browser, "/file?path=plan.PDF")?.expect(200, "/download?path=plan.PDF&amp;inline=1")?;
    for (query, kind, disposition) in [
        ("plan.PDF&inline=1", "application/pdf", "inline;"),
        ("plan.PDF", "application/octet-stream", "attachment;"),
        ("page.html&inline=1", "application/octet-stream", "attachment;"),
    ] {
        let response = get(&browser, &format!("/download?path={query}"))?;
        ensure!(
            response.header("content-type") == kind
                && response.header("content-disposition").starts_with(disposition)
                && response.header("x-content-type-options") == "nosniff",
            "{}",
            response.head
        );
    }
    Ok(())
}

#[test]
fn deleted_files_are_listed_and_a_past_state_is_browsed_and_restored() -> Result<()> {
    let group = Group::of(2)?;
    for path in [
        "gone.txt",
        "moved.txt",
        "docs/plan.txt",
        "trip/day/1.txt",
        "trip/2.txt",
    ] {
        group[0].write(path, path)?;
    }
    group.settle()?;
    fs::remove_dir_all(group[0].path("trip"))?;
    group.settle()?;
    fs::remove_file(group[0].path("gone.txt"))?;
    fs::rename(group[0].path("moved.txt"), group[0].path("renamed.txt"))?;
    group[0].write("docs/plan.txt", "changed")?;
    group[0].write("docs/new.txt", "new")?;
    group.settle()?;

    let browser = Browser::open(&group[1])?;
    let deleted = get(&browser, "/deleted")?.expect(200, "Deleted by anna")?.text();
    for (query, expected) in [
        ("", &["gone.txt", "trip/"][..]),
        ("path=trip", &["trip/2.txt", "trip/day/"]),
        ("path=trip/day", &["trip/day/1.txt"]),
        ("q=1.txt", &["trip/day/1.txt"]),
    ] {
        let page = get(&browser, &format!("/deleted?{query}"))?.text();
        let mut names = values(&page, r#"aria-label="Restore "#);
        // The newest is first, and the entries of one deletion have no particular order.
        if !query.is_empty() {
            names.sort();
        }
        ensure!(names == expected, "{query}: {names:?}");
    }
    ensure!(
        !get(&browser, "/deleted?q=GONE")?
            .expect(200, "gone.txt")?
            .text()
            .contains("trip/")
    );

    let at = value(&deleted, "/restore?path=trip&amp;at=")?;
    ensure!(
        listed(&browser, &format!("at={at}"))?
            == ["gone.txt", "moved.txt"].map(|name| format!("{name}&at={at}"))
    );
    ensure!(listed(&browser, &format!("path=docs&at={at}"))?.len() == 1);
    ensure!(listed(&browser, "at=2001-01-01T10:00")?.is_empty());
    get(&browser, &format!("/download?path=docs/plan.txt&at={at}"))?.expect(200, "docs/plan.txt")?;
    get(&browser, &format!("/restore?path=docs&at={at}"))?.expect(200, "1 file is reverted")?;
    get(&browser, &format!("/restore?path=trip&at={at}"))?.expect(200, "2 deleted files come back")?;
    ensure!(!group[1].path("trip").exists(), "A preview changes nothing");

    for dir in ["trip", "docs"] {
        post(&browser, &format!("/restore?path={dir}&at={at}"), "")?.expect(200, "Restored")?;
    }
    let action = value(&deleted, r#"action="/restore?path=gone.txt"#)?;
    post(&browser, &format!("/restore?path=gone.txt{action}"), "")?.expect(200, "Restored gone.txt")?;
    group.settle()?;
    for path in ["gone.txt", "docs/plan.txt", "trip/day/1.txt", "trip/2.txt"] {
        ensure!(fs::read_to_string(group[0].path(path))? == path);
    }
    ensure!(group[0].path("docs/new.txt").exists());
    page_with(&browser, "/deleted", "No deleted files").map(drop)
}

#[test]
fn conflicts_are_shown_side_by_side_and_resolved_or_merged() -> Result<()> {
    let mut group = Group::of(2)?;
    crate::conflicts::ask_users(&mut group)?;
    for path in ["plan.txt", "ancestor.txt"] {
        group[0].write(path, "one\ntwo\nthree\nfour\n")?;
    }
    group.settle()?;
    group[1].stop()?;
    group[0].write("photo.png", png(8, 8, 0)?)?;
    group[1].write("photo.png", png(8, 8, 255)?)?;
    group[0].write("plan.txt", "ONE\ntwo\nthree\nfour\n")?;
    group[1].write("plan.txt", "one\ntwo\nthree\nFOUR\n")?;
    group[0].wait_in_sync()?;
    group[1].start()?;
    group.settle()?;
    let browser = Browser::open(&group[0])?;
    let page = page_with(&browser, "/", "Merge the changes")?;
    ensure!(
        page.contains("ONE</") && page.contains("FOUR</") && page.contains("diff split"),
        "{page}"
    );
    let images = values(&page, r#"<img src=""#);
    ensure!(images.len() == 2, "{page}");
    let [left, right] = [0, 1].map(|side| get(&browser, &images[side])?.expect(200, ""));
    ensure!(left?.body != right?.body);
    wait_for_state(&browser, "/files", "photo.png", "Conflict")?;

    let seen = |path: &str| {
        value(
            &page,
            &format!(r#"value="?path={path}"><input type="hidden" name="seen" value=""#),
        )
    };
    let settle = |path: &str, seen: &str, keep: &str| {
        post(
            &browser,
            "/conflict",
            &format!("path=?path={path}&seen={}&keep={keep}", encode(seen)),
        )
    };
    let photos = seen("photo.png")?;
    settle("photo.png", &photos, "unknown")?.expect(200, "No version was selected")?;
    settle("photo.png", &photos, "merge")?.expect(200, "cannot be merged")?;
    settle("photo.png", "other", "all")?.expect(200, "has changed in the meantime")?;
    settle("photo.png", &photos, "all")?.expect(200, "Resolved")?;
    settle("plan.txt", &seen("plan.txt")?, "merge")?.expect(200, "Resolved")?;
    group.settle()?;
    ensure!(fs::read_to_string(group[1].path("plan.txt"))? == "ONE\ntwo\nthree\nFOUR\n");
    Ok(())
}

#[test]
fn the_log_and_its_export_are_filtered_by_path_device_kind_and_date() -> Result<()> {
    let group = Group::of(2)?;
    for path in ["docs/a.txt", "docs/b.txt", "docs2.txt"] {
        group[0].write(path, path)?;
    }
    group.settle()?;
    fs::remove_file(group[1].path("docs/b.txt"))?;
    group.settle()?;
    for command in ["lock", "unlock"] {
        group[0].ctl_ok([command, "docs2.txt"])?;
    }
    let browser = Browser::open(&group[0])?;
    page_with(&browser, "/log?kind=lock", "unlocked docs2.txt")?;
    for (filter, expected) in [
        ("path=docs&kind=write", &["docs", "docs/a.txt", "docs/b.txt"][..]),
        ("path=docs/b.txt", &["docs/b.txt"]),
        ("kind=delete&since=2001-01-01&until=2200-01-01", &["docs/b.txt"]),
        ("kind=delete&device=anna", &[]),
        ("kind=write&until=2001-01-01", &[]),
        ("since=2200-01-01", &[]),
    ] {
        let page = get(&browser, &format!("/log?{filter}"))?.expect(200, "")?.text();
        let export = value(&page, r#"href="/log.csv"#)?;
        let csv = get(&browser, &format!("/log.csv{export}"))?
            .expect(200, "time,device,")?
            .text();
        let cells = csv.lines().skip(1).filter_map(|line| line.split("\",\"").nth(5));
        for mut paths in [
            values(&page, r#"href="/file?path="#),
            cells.map(str::to_owned).collect(),
        ] {
            paths.sort();
            paths.dedup();
            ensure!(paths == expected, "{filter}: {paths:?}");
        }
    }
    ensure!(get(&browser, "/log.csv?device=nobody")?.status >= 400);
    Ok(())
}
