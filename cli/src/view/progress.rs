//! Formats transfer progress as text.

mod devices;
#[cfg(test)]
pub(crate) mod samples;

use p2p_sync_proto::v1;
pub(crate) use p2p_sync_proto::words::{is_nobody_whole, lack, left, names, speed, standing};
use textwrap::core::display_width;

use self::devices::count;
use crate::text::program::{self, SYNCCTL};
use crate::text::{counted, escape, size};
use crate::view::{device_text, speed_limit};

/// Cells of a bar.
const CELLS: u32 = 16;

/// How lines are to look.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Style {
    /// Whether there are bars.
    pub(crate) bars: bool,
    /// Columns; longer paths lose their beginning.
    pub(crate) width: usize,
}

/// Returns one line for each thing that is under way, and how the other devices stand.
pub(crate) fn lines(progress: &v1::Progress, style: Style) -> Vec<String> {
    if progress.state() == v1::FolderState::Removed {
        return vec!["Not syncing: this device is no longer a member".to_owned()];
    }
    let mut lines = Vec::new();
    let folder = progress.folder.unwrap_or_default();
    if progress.differing > 0 {
        let paths = counted(progress.differing, "path differs", "paths differ");
        lines.push(format!(
            "This folder is send-only, and {paths}; see: {SYNCCTL} status"
        ));
    } else if folder.files_to_go > 0 {
        lines.push(format!("Downloading {}", left(&folder)));
        lines.push(amount_line(&folder, style));
        lines.extend(files(progress, None, style));
    }
    if progress.unpublished > 0 {
        let changes = counted(progress.unpublished, "change", "changes");
        lines.push(format!("{changes} waiting to be sent"));
    }
    for device in &progress.devices {
        let named = device.device.clone().unwrap_or_default();
        let own_files = files(progress, Some(named.id.as_str()), style);
        match lack(device) {
            Some(lack) => lines.push(lack),
            None if own_files.is_empty() => continue,
            None => lines.push(format!("Uploading to {}", device_text(&named))),
        }
        lines.extend(device.lacks.as_ref().map(|lacks| amount_line(lacks, style)));
        lines.extend(own_files);
    }
    lines.extend(at_rest(progress));
    lines
}

/// Returns how fast files may travel now, if not as fast as they can.
pub(crate) fn limit(limits: Option<v1::LimitsNow>) -> Option<String> {
    let limits = limits?;
    let all = [("up", limits.upload), ("down", limits.download)].into_iter();
    let mut parts: Vec<String> = all
        .filter(|(_, limit)| limit.is_some())
        .map(|(way, limit)| format!("{} {way}", speed_limit(limit)))
        .collect();
    parts.extend(limits.of_devices.then(|| "per-device limits".to_owned()));
    (!parts.is_empty()).then(|| format!("{}; see: {SYNCCTL} limit", parts.join(", ")))
}

/// Returns how things stand where nothing is under way.
fn at_rest(progress: &v1::Progress) -> Vec<String> {
    if progress.awaiting > 0 {
        let files = counted(progress.awaiting, "file", "files");
        return vec![format!(
            "Waiting for your decision about {files}; see: {SYNCCTL} status"
        )];
    }
    let folder = progress.folder.unwrap_or_default();
    let mut lines = Vec::new();
    match progress.elsewhere() {
        v1::Elsewhere::Alone => lines.push("The folder is not shared with any other device".to_owned()),
        v1::Elsewhere::Unspecified => {
            let state = crate::view::folder_state(progress.state()).replace('_', " ");
            lines.push(format!("Sync state: {state}"));
        }
        _ if !progress.local_only.is_empty() => {
            lines.push(program::explain(&progress.local_only_parts()));
        }
        _ if progress.unread > 0 => lines.push(p2p_sync_proto::words::unread(progress.unread)),
        _ if is_looking(progress) => lines.push("Scanning for local changes".to_owned()),
        v1::Elsewhere::NobodyConnected if folder.files_to_go == 0 => {
            lines.push("No known changes to download".to_owned());
        }
        _ if folder.files_to_go == 0 => lines.push("This device is up to date".to_owned()),
        _ => {}
    }
    lines.extend(standing(progress));
    lines
}

/// Returns whether nothing else keeps this device from being sure that the others have all.
fn is_looking(progress: &v1::Progress) -> bool {
    let lacking = count(progress, v1::Holds::Lacks) + count(progress, v1::Holds::NotKnown);
    let is_sure = progress.unpublished + progress.held == 0 && lacking == 0 && !is_nobody_whole(progress);
    progress.elsewhere() == v1::Elsewhere::NotYet && is_sure
}

/// Returns the files on their way to a device; `None`: to this one.
fn files(progress: &v1::Progress, to: Option<&str>, style: Style) -> Vec<String> {
    let files = progress.files.iter();
    let files = files.filter(|file| file.to.as_ref().map(|device| device.id.as_str()) == to);
    files.map(|file| file_line(file, style)).collect()
}

fn file_line(file: &v1::FileProgress, style: Style) -> String {
    let mut line = bar(file.percent, style);
    line.push_str("  ");
    let speed = speed(file.bytes_per_second, file.time_left);
    let tail = format!(" ({}{speed})", size(file.bytes_total));
    let room = style
        .width
        .saturating_sub(display_width(&line) + display_width(&tail));
    line.push_str(&shortened(&escape(&file.path), room));
    line.push_str(&tail);
    line
}

fn amount_line(amount: &v1::Amount, style: Style) -> String {
    let speed = speed(amount.bytes_per_second, amount.time_left);
    let done = size(amount.bytes_done);
    let all = size(amount.bytes_done.saturating_add(amount.bytes_to_go));
    format!("{}  {done} of {all}{speed}", bar(amount.percent, style))
}

fn bar(percent: u32, style: Style) -> String {
    if !style.bars {
        return format!("  {percent:>3}%");
    }
    let full = (percent.min(100) * CELLS / 100) as usize;
    let empty = CELLS as usize - full;
    format!("  [{}{}] {percent:>3}%", "#".repeat(full), "-".repeat(empty))
}

/// Cuts a path to `room` columns, keeping its end.
fn shortened(path: &str, room: usize) -> String {
    let room = room.max(12);
    if display_width(path) <= room {
        return path.to_owned();
    }
    let ends = path.char_indices().rev().map(|(at, _)| &path[at..]);
    let end = ends.take_while(|end| display_width(end) < room).last();
    format!("\u{2026}{}", end.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::progress::samples::sample;

    #[test]
    fn what_is_under_way_has_a_line_each() {
        let style = Style {
            bars: true,
            width: 80,
        };
        assert_eq!(
            lines(&sample(), style).join("\n"),
            "\
Downloading 1,204 files, 1.1 GiB
  [######----------]  42%  820.0 MiB of 1.9 GiB, 45.0 MiB/s, 25s left
  [########--------]  50%  \u{2026}th a name that is rather long.mkv (2.0 GiB, waiting)
3 changes waiting to be sent
nas needs 2 files, 1.0 GiB
  [########--------]  50%  1.0 GiB of 2.0 GiB, 45.0 MiB/s, 23s left
  [########--------]  50%  disk.img (2.0 GiB, 45.0 MiB/s, 23s left)
old is out of sync
lap\\x1btop is up to date
phone is offline"
        );
    }

    #[test]
    fn lines_for_files_have_no_bars() {
        let style = Style {
            bars: false,
            width: 80,
        };
        let lines = lines(&sample(), style);
        assert_eq!(lines[1], "   42%  820.0 MiB of 1.9 GiB, 45.0 MiB/s, 25s left");
    }
}
