//! Converts between a limit's rule, such as `1MB/s mon-fri 8-18, 5MB/s`, and its form fields.
//!
//! **Saving a form without edits yields the same rule.** One that the fields cannot express stays whole in the first field.

use maud::{Markup, html};
use tonic::Status;

use crate::http::Query;
use crate::ui::{beside, invalid};

/// The rule for no limit, which the form shows as an empty field.
pub(super) const NONE: &str = "none";
/// The first is preselected.
const UNITS: [&str; 3] = ["MB/s", "kB/s", "Mbit/s"];
const DAYS: [(&str, &str); 10] = [
    ("", "Every day"),
    ("mon-fri", "Monday to Friday"),
    ("sat-sun", "Weekend"),
    ("mon", "Monday"),
    ("tue", "Tuesday"),
    ("wed", "Wednesday"),
    ("thu", "Thursday"),
    ("fri", "Friday"),
    ("sat", "Saturday"),
    ("sun", "Sunday"),
];

/// A limit's first field is `NAME`, and those of its periods are `NAME.0`, `NAME.0.days` and so on.
fn part(name: &str, suffix: impl std::fmt::Display) -> String {
    format!("{name}.{suffix}")
}

/// Returns the names of a form's periods, without the empty ones.
fn periods(form: &Query, name: &str) -> Vec<String> {
    let is_used = |period: &String| {
        let when = ["days", "from", "to"].map(|suffix| part(period, suffix));
        when.iter().chain([period]).any(|it| !form.text(it).is_empty())
    };
    let all = (0..).map(|number| part(name, number));
    all.take_while(|it| form.get(it).is_some())
        .filter(is_used)
        .collect()
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_digit() || c == '.')
}

fn with_rate(form: &Query, name: &str, rate: &str) -> Query {
    let parts = |unit| Some((rate.strip_suffix(unit).filter(|it| is_number(it))?, unit));
    let (number, unit) = UNITS.into_iter().find_map(parts).unwrap_or((rate, ""));
    form.with(name, if rate == NONE { "" } else { number })
        .with(&part(name, "unit"), unit)
}

/// Converts `8` or `8:30` to the value of a time input, which has no 24:00.
fn clock_time(time: &str) -> String {
    let (hour, minute) = time.split_once(':').unwrap_or((time, "00"));
    format!("{:0>2}:{minute}", if hour == "24" { "0" } else { hour })
}

/// Returns the fields that show a rule.
pub(super) fn of_rule(name: &str, rule: &str) -> Query {
    let mut entries: Vec<_> = rule.split(", ").collect();
    let mut form = with_rate(&Query::default(), name, entries.pop().unwrap_or(NONE));
    for (number, entry) in entries.into_iter().enumerate() {
        let (period, mut words) = (part(name, number), entry.split(' '));
        form = with_rate(&form, &period, words.next().unwrap_or(NONE));
        for word in words {
            form = match word
                .split_once('-')
                .filter(|_| word.starts_with(|c: char| c.is_ascii_digit()))
            {
                Some((from, to)) => form
                    .with(&part(&period, "from"), &clock_time(from))
                    .with(&part(&period, "to"), &clock_time(to)),
                None => form.with(&part(&period, "days"), word),
            };
        }
    }
    if to_rule(&form, name).is_ok_and(|it| it == rule) {
        return form;
    }
    Query::default().with(name, rule)
}

fn rate(form: &Query, name: &str) -> Result<String, Status> {
    match &*form.text(name) {
        "0" => Err(invalid(
            name,
            "For no limit, leave the field empty. To stop transfers, use Pause.",
        )),
        "" => Ok(NONE.to_owned()),
        text if is_number(text) => Ok(format!("{text}{}", form.text(&part(name, "unit")))),
        text if is_number(&text.replace(',', "")) => Err(invalid(
            name,
            "Write the number without a comma, such as 0.5 or 1500.",
        )),
        text => Ok(text.to_owned()),
    }
}

fn entry(form: &Query, period: &str) -> Result<String, Status> {
    let [days, from, to] = ["days", "from", "to"].map(|suffix| form.text(&part(period, suffix)));
    let short = |time: &str| {
        let time = time.strip_suffix(":00").unwrap_or(time);
        time.strip_prefix('0').unwrap_or(time).to_owned()
    };
    let hours = match (&*from, &*to) {
        ("", "") if days.is_empty() => {
            return Err(invalid(period, "Choose the days or hours of this limit."));
        }
        ("", "") => String::new(),
        ("", _) | (_, "") => return Err(invalid(period, "Enter both times, or neither for the whole day.")),
        _ if from == to => return Err(invalid(period, "For the whole day, leave both times empty.")),
        (_, "00:00") => format!("{}-24", short(&from)),
        _ => format!("{}-{}", short(&from), short(&to)),
    };
    let words = [rate(form, period)?, days, hours];
    let words: Vec<_> = words.into_iter().filter(|it| !it.is_empty()).collect();
    Ok(words.join(" "))
}

/// Returns the entries of the rule that a form states, each with the name of its field.
pub(super) fn entries(form: &Query, name: &str) -> Result<Vec<(String, String)>, Status> {
    let kept = periods(form, name).into_iter();
    let kept = kept.filter(|period| form.get(&part(period, "remove")).is_none());
    let fallback = rate(form, name).map(|rate| (rate, name.to_owned()));
    kept.map(|period| Ok((entry(form, &period)?, period)))
        .chain([fallback])
        .collect()
}

/// Returns the rule that a form states. The daemon checks its rates.
pub(super) fn to_rule(form: &Query, name: &str) -> Result<String, Status> {
    let entries: Vec<_> = entries(form, name)?.into_iter().map(|(entry, _)| entry).collect();
    Ok(entries.join(", "))
}

/// Returns a text such as `Weekend, 08:00 to 18:00: 1 MB/s`.
fn describe_period(form: &Query, period: &str) -> String {
    let [days, from, to, unit] =
        ["days", "from", "to", "unit"].map(|suffix| form.text(&part(period, suffix)));
    let days = DAYS
        .iter()
        .find(|(key, _)| *key == days)
        .map_or(&*days, |it| it.1);
    let hours = if from.is_empty() {
        from
    } else {
        format!(", {from} to {to}")
    };
    match form.text(period) {
        rate if rate.is_empty() => format!("{days}{hours}: unlimited"),
        rate if is_number(&rate) => format!("{days}{hours}: {rate} {unit}"),
        rate => format!("{days}{hours}: {rate}"),
    }
}

/// Shows the fields of `source` under the name `name`.
fn rate_input(form: &Query, source: &str, name: &str, label: &str) -> Markup {
    let chosen = form.text(&part(source, "unit"));
    html! {
        div.quantity.rate {
            input id=(name) name=(name) type="text" value=(form.text(source)) aria-label=(label)
                placeholder="Unlimited" autocomplete="off" autocapitalize="none";
            select name=(part(name, "unit")) aria-label={ "Unit: " (label) } {
                @for unit in UNITS { option selected[unit == chosen] { (unit) } }
            }
        }
        (beside(source, Some(form)))
    }
}

/// `source` is empty for a new period.
fn period_inputs(form: &Query, source: &str, name: &str, label: &str) -> Markup {
    let value = |suffix| form.text(&part(source, suffix));
    let days = value("days");
    html! {
        select name=(part(name, "days")) aria-label={ "Days: " (label) } {
            @for (key, text) in DAYS { option value=(key) selected[key == days] { (text) } }
            @if DAYS.iter().all(|(key, _)| *key != days) { option selected { (days) } }
        }
        div.acts {
            @for suffix in ["from", "to"] {
                label { (suffix) input type="time" name=(part(name, suffix)) value=(value(suffix)); }
            }
        }
        (rate_input(form, source, name, &format!("{label} in this period")))
        @if !source.is_empty() {
            label.check {
                input type="checkbox" name=(part(name, "remove")) value="1" checked[!value("remove").is_empty()];
                "Remove this period"
            }
        }
    }
}

/// Shows a limit with its periods, and an empty one to add.
pub(super) fn view(form: &Query, name: &str, label: &str) -> Markup {
    let periods = periods(form, name);
    html! {
        label for=(name) { (label) @if !periods.is_empty() { ", outside the periods below" } }
        (rate_input(form, name, name, label))
        @for (number, period) in periods.iter().enumerate() {
            details.schedule open[form.get(&format!("error.{period}")).is_some()] {
                summary { (describe_period(form, period)) }
                div.period { (period_inputs(form, period, &part(name, number), label)) }
            }
        }
        details.schedule {
            summary { @if periods.is_empty() { "Schedule another limit" } @else { "Add a period" } }
            div.period {
                (period_inputs(form, "", &part(name, periods.len()), label))
                p.hint { "Leave the times empty for the whole day. Where periods overlap, the lowest limit applies." }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(fields: &str) -> Result<String, String> {
        to_rule(&Query::parse(fields.as_bytes()), "up").map_err(|error| error.message().to_owned())
    }

    #[test]
    fn an_unedited_form_yields_the_same_rule() {
        for (text, count) in [
            ("none", 0),
            ("1.5MiB/s", 0),
            ("1MB/s mon-fri 8-18, 5MB/s", 1),
            ("none 22-6:30, 50kB/s fri-mon, 8Mbit/s 0:05-24, none", 3),
            ("1MB/s 0-10, none", 1),
            ("1MB/s 0-24, none", 0),
            ("1MB/s 22-0, none", 0),
        ] {
            let form = of_rule("up", text);
            assert_eq!(to_rule(&form, "up").unwrap(), text);
            assert_eq!(periods(&form, "up").len(), count, "{text}");
        }
    }

    #[test]
    fn empty_and_removed_periods_are_left_out() {
        let fields =
            "up.0=&up.0.unit=MB/s&up.1=1&up.1.days=sat&up.1.remove=1&up.2=&up.2.from=22:00&up.2.to=06:00";
        assert_eq!(
            rule(&format!("up=2&up.unit=MB/s&{fields}")).unwrap(),
            "none 22-6, 2MB/s"
        );
    }

    #[test]
    fn an_incomplete_period_is_refused() {
        for (fields, why) in [
            ("up.0=1", "up.0: Choose the days"),
            ("up.0=1&up.0.from=08:00", "up.0: Enter both"),
            ("up.0=1&up.0.from=08:00&up.0.to=08:00", "up.0: For the whole day"),
            ("up.0=0&up.0.days=sat", "up.0: For no limit"),
        ] {
            assert!(rule(fields).unwrap_err().starts_with(why), "{fields}");
        }
    }
}
