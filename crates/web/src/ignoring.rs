//! Lists, adds and removes ignore rules.

pub(super) mod editor;
mod preview;
pub(super) mod recorded;
pub(super) mod withdrawal;
pub(super) mod withheld;

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use maud::{Markup, html};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_daemon_api::matches::{self, Matches};
use p2p_sync_folder::ignore_rules;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1::{self, IgnoreSource};
use p2p_sync_proto::words::{counted, device_text, escape, escape_line, listed};
use tonic::{Request, Status};

use super::adding::as_user;
use super::admin::SETTINGS;
use super::query::{Query, link};
use super::sessions::Visitor;
use super::{Site, ui};

pub(super) const PATH_RULE: &str = "/ignore/path";
pub(super) const NOT_WITHDRAWN: &str = "If a file was here before its rule, members still see its name, and keep any copy until you take it back with Withdraw.";

/// How long the folder is searched for the settings page, and for a form.
const PAGE_SEARCH: Duration = Duration::from_millis(300);
const FORM_SEARCH: Duration = Duration::from_secs(2);

pub(super) async fn section(site: &Site, visitor: &Visitor, entered: &Query) -> Result<Markup, Status> {
    let listed = site
        .rpcs
        .list_ignore_patterns(Request::new(v1::ListIgnorePatternsRequest {}))
        .await?;
    let is_built_in = |pattern: &v1::IgnorePattern| pattern.source() == IgnoreSource::BuiltIn;
    let (built_in, own): (Vec<_>, Vec<_>) = listed.into_inner().patterns.into_iter().partition(is_built_in);
    let texts = own.iter().map(|it| it.text.clone()).collect();
    let counts = matches::count(site.rpcs.root(), texts, PAGE_SEARCH).await;
    let fields = html! {
        label for="pattern" { "New rule" }
        div.acts {
            input id="pattern" name="pattern" type="text" placeholder="*.iso or node_modules/" required autocomplete="off"
                autocapitalize="none" spellcheck="false" value=(entered.text("pattern"));
            select name="group" aria-label="Applies to" {
                option value="0" { "This device" }
                @if super::files::may_write(site) { option value="1" selected[entered.number("group") == 1] { "All devices" } }
            }
            button.quiet { "Add rule" }
        }
    };
    Ok(html! {
        p.faint { "Matching files stop syncing, and are not deleted. Rules use .gitignore syntax. " (NOT_WITHDRAWN) }
        (recorded::notice(site, visitor).await)
        @for warning in site.rpcs.last_status().warnings.iter().filter(|it| it.code == "BAD_PATTERN") {
            p.notice.look { span { (ui::message(&escape_line(warning.message.as_bytes()))) } }
        }
        @if !own.is_empty() {
            table {
                thead { tr { th { "Rule" } th { "Applies to" } th { span.unseen { "Action" } } } }
                tbody { @for (pattern, found) in own.iter().zip(counts) { (row(visitor, pattern, found, super::files::may_write(site))) } }
            }
        }
        @if !own.is_empty() { (withdrawal::notice(site, visitor).await) }
        (visitor.form("/ignore", &fields))
        div.acts {
            a.button.quiet href=(visitor.at(editor::PATH)) { "Edit this device's rules as text" }
            @if super::files::may_write(site) { a.button.quiet href=(visitor.at(editor::GROUP_PATH)) { "Edit the rules of all devices" } }
        }
        (withheld::table(site, visitor).await?)
        @if !built_in.is_empty() {
            details {
                summary { (counted(built_in.len() as u64, "built-in rule", "built-in rules")) }
                p { @for pattern in &built_in { code { (pattern.text) } " " } }
            }
        }
    })
}

fn row(visitor: &Visitor, pattern: &v1::IgnorePattern, found: Matches, may_write: bool) -> Markup {
    let is_group = pattern.source() == IgnoreSource::Group;
    let text = escape_line(pattern.text.as_bytes());
    let action = link("/ignore/remove", "pattern", pattern.text.as_bytes());
    let action = link(&action, "group", if is_group { b"1" } else { b"0" });
    html! {
        tr {
            td { code { (text) } br; span.faint { "matches " (found.text()) " here" } }
            td.nowrap { @if is_group { "All devices" } @else { "This device" } }
            td.right {
                @if pattern.source() == IgnoreSource::Configuration {
                    span.faint { "configured" }
                } @else if may_write || !is_group {
                    a.button.quiet href=(visitor.at(&action)) aria-label={ "Remove " (text) } { "Remove\u{2026}" }
                }
            }
        }
    }
}

/// Returns the field for the rules of a new folder.
pub(super) fn initial_field(entered: &Query) -> Markup {
    html! {
        label for="ignore" { "Ignore rules (optional)" }
        textarea id="ignore" name="ignore" rows="2" autocapitalize="none" spellcheck="false" aria-describedby="ignore-hint" {
            (entered.text("ignore"))
        }
        p.hint id="ignore-hint" {
            "One per line, such as /Private/ or *.iso. Matching files stay on this device. "
        }
        @if !entered.text("ignore").is_empty() {
            label.check { input type="checkbox" name="unmatched" value="1"; "Allow rules that match nothing yet" }
        }
    }
}

/// Returns the rules of [`initial_field`]. A likely mistake is refused, because a warning would come after the files are published.
pub(super) async fn initial_patterns(
    visitor: &Visitor,
    form: &Query,
    folder: &[u8],
) -> Result<Vec<String>, Status> {
    let (text, folder) = (form.text("ignore"), Path::new(OsStr::from_bytes(folder)));
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with("# "));
    let patterns: Vec<String> = lines.map(str::to_owned).collect();
    if patterns.is_empty() || form.number("unmatched") == 1 {
        return Ok(patterns);
    }
    require_own_user(&as_user(visitor, ()), "search directories")?;
    patterns
        .iter()
        .try_for_each(|pattern| ignore_rules::check(pattern))
        .map_err(|why| Status::invalid_argument(format!("Invalid ignore rule: {why}")))?;
    let with_all = [&patterns[..], &["*".to_owned()]].concat();
    let mut found = matches::count(folder.to_owned(), with_all, FORM_SEARCH).await;
    let is_empty = found.pop().is_some_and(|all| all.is_empty() && all.is_complete);
    let mut unmatched: Vec<String> = patterns
        .iter()
        .zip(found)
        .filter(|(text, found)| !is_empty && found.is_empty() && !text.starts_with('!'))
        .map(|(text, _)| text.clone())
        .collect();
    if unmatched.is_empty() {
        // An empty directory has nothing to compare with.
        unmatched.extend(patterns.iter().filter(|it| doubt(it, folder).is_some()).cloned());
    }
    let hint = unmatched.first().map_or("", |pattern| advice(pattern, folder));
    match unmatched
        .into_iter()
        .reduce(|all, rule| format!("{all} or {rule}"))
    {
        None => Ok(patterns),
        Some(rules) => Err(Status::invalid_argument(format!(
            "Found nothing that matches {rules} ({hint}). Correct the rules, or allow them below."
        ))),
    }
}

/// Returns the rule that ignores a file, or the files in a directory.
pub(super) async fn rule_of(site: &Site, path: &[u8], is_dir: bool) -> Option<String> {
    // A missing path counts as a file, so the question is about an entry in the directory.
    let paths = vec![if is_dir {
        [path, b"/any file"].concat()
    } else {
        path.to_vec()
    }];
    let tested = site
        .rpcs
        .test_ignored(Request::new(v1::TestIgnoredRequest { paths }))
        .await;
    let verdict = tested.ok()?.into_inner().verdicts.pop().filter(|it| it.ignored)?;
    Some(escape_line(verdict.pattern?.text.as_bytes()))
}

/// Returns the likeliest reason why a pattern matches nothing.
fn advice(pattern: &str, folder: &Path) -> &'static str {
    const BY_PART: [(&str, &str); 3] = [
        (" #", "a comment needs a line of its own"),
        ("{", "braces list no alternatives, so write one rule for each"),
        ("[", "a [ in a name is written \\["),
    ];
    let by_part = || Some(BY_PART.iter().find(|(part, _)| pattern.contains(part))?.1);
    doubt(pattern, folder)
        .or_else(by_part)
        .unwrap_or("if it should, check the spelling and letter case")
}

/// Returns why a pattern is probably a mistake.
fn doubt(pattern: &str, folder: &Path) -> Option<&'static str> {
    if pattern.starts_with("~/") || pattern.starts_with("./") || Path::new(pattern).starts_with(folder) {
        return Some("paths start at the folder, as in /private/");
    }
    if pattern.starts_with("(?") || pattern.starts_with("//") {
        return Some("this is Syncthing's syntax, and rules here are written as in .gitignore");
    }
    if pattern.starts_with(' ') {
        return Some("leading spaces are part of the name");
    }
    pattern
        .contains(", ")
        .then_some("a comma does not separate rules")
}

pub(super) async fn add(site: &Site, form: &Query) -> Result<String, Status> {
    let pattern = form.text("pattern");
    let text = escape_line(pattern.as_bytes());
    let doubt = doubt(&pattern, &site.rpcs.root());
    let is_new = change(site, form, vec![pattern.clone()], Vec::new()).await?;
    let found = matches_of(site, pattern).await;
    let notice = match is_new {
        true if doubt.is_some() => ui::warning(&format!(
            "Added the rule {text}, but it may match nothing: {}.",
            doubt.unwrap_or_default()
        )),
        true if found.is_empty() && found.is_complete => ui::warning(&format!(
            "Added the rule {text}, but it matches nothing here yet ({}).",
            advice(&text, &site.rpcs.root())
        )),
        true => format!("Added the rule {text}, which matches {} here.", found.text()),
        false => format!("The rule {text} already exists."),
    };
    let has_members = site.rpcs.last_status().peers.is_some_and(|peers| peers.total > 0);
    let notice = match is_new && has_members && !found.is_empty() && !text.starts_with('!') {
        true => {
            format!("{notice} Members may still see the names of these files in the log.")
        }
        false => notice,
    };
    Ok(if is_new && of_group(site, form)? {
        with_unaware(site, notice)
    } else {
        notice
    })
}

/// Returns the rule that matches exactly this path.
fn rule_for(path: &[u8]) -> Result<String, Status> {
    let pattern = RelPath::parse(path)
        .ok()
        .as_ref()
        .and_then(ignore_rules::pattern_of);
    let pattern = pattern.ok_or_else(|| {
        Status::invalid_argument(format!("No rule can name {}. Rename it first.", escape(path)))
    })?;
    Ok(pattern.trim_end_matches('/').to_owned())
}

pub(super) async fn add_path(site: &Site, query: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default();
    change(site, &Query::default(), vec![rule_for(path)?], Vec::new()).await?;
    Ok(format!(
        "This device now ignores {}. To sync it again, remove the rule in Settings.",
        escape(path)
    ))
}

/// Adds a warning about the members that do not get a change of the group's rules now.
fn with_unaware(site: &Site, notice: String) -> String {
    let is_paused = site
        .rpcs
        .last_status()
        .folder
        .is_some_and(|it| it.state() == v1::FolderState::Paused);
    let unaware = site.rpcs.last_peers().peers.into_iter().filter(|it| {
        it.health.is_some()
            && it.role() > v1::Role::Viewer
            && (is_paused || it.state() != v1::PeerState::Connected)
    });
    match listed(
        unaware
            .filter_map(|it| it.device.as_ref().map(device_text))
            .collect(),
    ) {
        Some(names) => ui::warning(&format!(
            "{notice}\nThis has not reached {names} yet, where matching files may still be shared."
        )),
        None => notice,
    }
}

async fn matches_of(site: &Site, pattern: String) -> Matches {
    matches::count(site.rpcs.root(), vec![pattern], FORM_SEARCH)
        .await
        .pop()
        .unwrap_or_default()
}

/// Shows what removing a rule would share.
pub(super) async fn removal(site: &Site, visitor: &Visitor, query: &Query) -> Markup {
    let pattern = query.get("pattern").unwrap_or_default();
    let found = matches_of(site, String::from_utf8_lossy(pattern).into_owned()).await;
    let fields = html! {
        ul.effects {
            li { "The rule " code { (escape_line(pattern)) } " matches " strong { (found.text()) } " on this device." }
            @if pattern.starts_with(b"!") {
                li { "Matching files stop syncing if another rule ignores them." }
            } @else {
                li { "Unless another rule ignores them, matching files sync again. " strong { "All members can then read them." } }
                li { "If another device has changed one of them too, both versions are kept as a conflict." }
                li { "Adding the rule again does not take them back." }
            }
        }
        (ui::confirm("Remove rule", &visitor.at(SETTINGS)))
    };
    let action = link(
        &link("/ignore/remove", "pattern", pattern),
        "group",
        query.text("group").as_bytes(),
    );
    ui::dialog("Remove an ignore rule", None, &visitor.form(&action, &fields))
}

pub(super) async fn remove(site: &Site, query: &Query) -> Result<String, Status> {
    let pattern = query.get("pattern").unwrap_or_default();
    let text = escape_line(pattern);
    Ok(
        match change(
            site,
            query,
            Vec::new(),
            vec![String::from_utf8_lossy(pattern).into_owned()],
        )
        .await?
        {
            true => format!("Removed the rule {text}"),
            false => format!("The rule {text} was already removed."),
        },
    )
}

/// Returns whether a form is about the group's rules.
fn of_group(site: &Site, fields: &Query) -> Result<bool, Status> {
    let of_group = fields.number("group") == 1;
    if of_group && !super::files::may_write(site) {
        return Err(Status::permission_denied(
            "This device sends no changes, so it cannot change the rules of all devices.",
        ));
    }
    Ok(of_group)
}

/// Returns whether anything changed.
async fn change(site: &Site, fields: &Query, add: Vec<String>, remove: Vec<String>) -> Result<bool, Status> {
    let request = Request::new(v1::ChangeIgnorePatternsRequest {
        of_group: of_group(site, fields)?,
        add,
        remove,
    });
    Ok(site
        .rpcs
        .change_ignore_patterns(request)
        .await?
        .into_inner()
        .changed)
}
