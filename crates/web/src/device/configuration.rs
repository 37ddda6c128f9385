//! Lists every setting in effect, with its meaning and the place where it is changed.

use maud::{Markup, html};

use super::{DEVICE, RESTART};
use crate::admin::SETTINGS;
use crate::folders::{Configuration, base_of};
use crate::frame::Reply;
use crate::sessions::Visitor;
use crate::{help, sync_settings, ui};

const REFERENCE: &str = "configuration-reference.md";
/// The keys on the page of the device's settings, besides the limits.
const OF_DEVICE: [&str; 6] = [
    "daemon.name",
    "daemon.log",
    "network.listen",
    "network.mdns",
    "network.map_port",
    "web.listen",
];

pub(super) fn view(visitor: &Visitor, configuration: &Configuration) -> Reply {
    const TITLE: &str = "Configuration";
    let file = configuration.file.as_deref();
    let view = html! {
        (ui::heading(TITLE, "The values in effect, including those that you set on these pages.", &html! {
            a.button.quiet href=(help::link(visitor, REFERENCE)) { "Reference" }
        }))
        section {
            p.faint {
                "Settings that run programs, skip an approval or could expose files are changed only in "
                code { (file.unwrap_or("~/.config/p2p-sync/config.toml")) } @if file.is_none() { ", which you can create" }
                ". After editing it, " a href=(RESTART) { "restart p2p-sync" } "."
            }
            @for (name, values) in &configuration.folders {
                @let rows = html! { ul.rows { @for (key, value) in values { (row(name, key, value)) } } };
                @if configuration.folders.len() == 1 { (rows) }
                @else { details.group { summary { (visitor.device.labels.get(name).unwrap_or(name)) } (rows) } }
            }
        }
    };
    Reply::view(TITLE, DEVICE, view)
}

fn row(folder: &str, key: &str, value: &str) -> Markup {
    let (label, settings) = (sync_settings::label_of(key), base_of(folder) + SETTINGS);
    let place = match key {
        _ if OF_DEVICE.contains(&key) || key.starts_with("limit.") => Some(DEVICE.to_owned()),
        _ if folder.is_empty() => None,
        "folder.path" => Some(settings + "#tab-general"),
        _ => label.map(|_| format!("{settings}#{key}")),
    };
    let value = match value {
        "true" => "On",
        "false" => "Off",
        "" | "{}" => "Not set",
        value => value,
    };
    let label = label.map_or_else(|| meaning(key).unwrap_or_default(), str::to_owned);
    html! {
        li {
            div.row {
                div { (label) p.text { strong { (value) } " " span.hint { (key) } } }
                div.acts {
                    @if let Some(place) = place { a.button.quiet href=(place) aria-label={ "Change " (key) } { "Change" } }
                    @else { span.hint { "In the file" } }
                }
            }
        }
    }
}

/// Returns the first clause of a key's description in the reference.
fn meaning(key: &str) -> Option<String> {
    let (section, name) = key.split_once('.')?;
    let (_, table) = help::find(REFERENCE)?.split_once(&format!("## `[{section}]`"))?;
    let (_, row) = table.split_once(&format!("\n| `{name} = "))?;
    let description = row.split(" | ").nth(1)?;
    let ends = [". ", ": ", "; ", " ("].map(|end| description.find(end));
    let end = ends.into_iter().flatten().min().unwrap_or(description.len());
    Some(description[..end].trim_end_matches('.').replace(['`', '\\'], ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_described_by_its_own_section() {
        assert_eq!(meaning("network.listen").unwrap(), "Multiaddresses to listen on");
        assert_eq!(
            meaning("web.listen").unwrap(),
            "Fixed IP address and port of the web UI"
        );
        assert_eq!(meaning("web.unknown"), None);
    }
}
