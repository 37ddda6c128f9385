//! Edits this device's ignore rules as text, with a preview. Only the differences are saved, so comments in the file and
//! concurrent changes stay.

use maud::{Markup, html};
use p2p_sync_folder::ignore_rules;
use p2p_sync_proto::v1::{self, IgnoreSource};
use p2p_sync_proto::words::escape_line;
use tonic::{Request, Status};

use super::{FORM_SEARCH, change, matches};
use crate::admin::SETTINGS;
use crate::frame::Reply;
use crate::query::Query;
use crate::sessions::Visitor;
use crate::{Site, ui};

pub(crate) const PATH: &str = "/ignore/edit";
const TITLE: &str = "Ignore rules of this device";

pub(crate) async fn view(site: &Site, visitor: &Visitor) -> Result<Reply, Status> {
    let listed = site
        .rpcs
        .list_ignore_patterns(Request::new(v1::ListIgnorePatternsRequest {}))
        .await?;
    let own = listed
        .into_inner()
        .patterns
        .into_iter()
        .filter(|it| it.source() == IgnoreSource::Device);
    let text = own.map(|it| it.text).collect::<Vec<_>>().join("\n");
    Ok(page(visitor, &text, &text, Ok(html! {})))
}

/// Saves the text if it is the one that was previewed, and previews it otherwise.
pub(crate) async fn submit(site: &Site, visitor: &Visitor, form: &Query) -> Reply {
    let (was, text) = (form.text("was"), form.text("rules"));
    let is_confirmed = form.get("previewed").is_some() && lines(&form.text("previewed")) == lines(&text);
    let shown = match differences(&lines(&was), &lines(&text)) {
        Ok((add, remove)) if is_confirmed => match change(site, &Query::default(), add, remove).await {
            Ok(_) => {
                return Reply::Done {
                    back: visitor.at(SETTINGS),
                    notice: "Saved the rules.".to_owned(),
                };
            }
            Err(error) => Err(error),
        },
        Ok((add, remove)) => Ok(preview(site, &add, &remove).await),
        Err(why) => Err(Status::invalid_argument(why)),
    };
    page(visitor, &was, &text, shown)
}

fn lines(text: &str) -> Vec<String> {
    let rules = text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with("# "));
    rules.map(str::to_owned).collect()
}

/// Returns the rules to add and to remove.
fn differences(old: &[String], new: &[String]) -> Result<(Vec<String>, Vec<String>), String> {
    let (kept, remove): (Vec<_>, Vec<_>) = old.iter().cloned().partition(|rule| new.contains(rule));
    let add: Vec<String> = new.iter().filter(|rule| !old.contains(rule)).cloned().collect();
    add.iter().try_for_each(|rule| ignore_rules::check(rule))?;
    if new.iter().any(|rule| rule.starts_with('!')) && !kept.iter().chain(&add).eq(new) {
        return Err("With a ! rule, the order matters. Keep the existing rules in their order, and put new ones at the end.".to_owned());
    }
    Ok((add, remove))
}

async fn preview(site: &Site, add: &[String], remove: &[String]) -> Markup {
    let changed = [remove, add].concat();
    let counts = matches::count(site.rpcs.root(), changed.clone(), FORM_SEARCH).await;
    html! {
        ul.effects {
            @if changed.is_empty() { li { "Nothing changes." } }
            @for (rule, found) in changed.iter().zip(counts) {
                @let is_added = add.contains(rule);
                li {
                    @if is_added { "Adds " } @else { "Removes " }
                    code { (escape_line(rule.as_bytes())) } ", which matches " (found.text()) " here."
                    @if is_added == rule.starts_with('!') { " " strong { "Matching files are shared, unless another rule ignores them." } }
                }
            }
        }
    }
}

fn page(visitor: &Visitor, was: &str, text: &str, preview: Result<Markup, Status>) -> Reply {
    let (error, preview) = (
        preview.as_ref().err().cloned(),
        preview.ok().filter(|it| !it.0.is_empty()),
    );
    let fields = html! {
        input type="hidden" name="was" value=(was);
        label for="rules" { "One rule per line, such as /Private/ or *.iso" }
        textarea id="rules" name="rules" rows="10" autocapitalize="none" spellcheck="false" { (text) }
        @if let Some(preview) = &preview { input type="hidden" name="previewed" value=(text); (preview) }
        (ui::submit(if preview.is_some() { "Save rules" } else { "Preview" }, &visitor.at(SETTINGS)))
    };
    Reply::view(
        TITLE,
        SETTINGS,
        ui::dialog(TITLE, error.as_ref(), &visitor.form(PATH, &fields)),
    )
}
