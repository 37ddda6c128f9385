//! Renders the times as an SVG bar chart, grouped by workload.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::Row;

const WIDTH: f64 = 760.0;
const NAMES: f64 = 150.0;
const BARS: f64 = 480.0;
const BAR: f64 = 18.0;
const GAP: f64 = 4.0;
const HEAD: f64 = 30.0;
const COLOURS: [&str; 6] = ["#2563eb", "#d97706", "#059669", "#7c3aed", "#db2777", "#475569"];

/// Draws rows. The bars of one piece of work are to scale with each other, and with no others.
pub(super) fn draw(rows: &[Row]) -> String {
    let mut works: Vec<&str> = Vec::new();
    let mut colours = BTreeMap::new();
    for row in rows {
        if !works.contains(&row.work.as_str()) {
            works.push(&row.work);
        }
        let next = COLOURS[colours.len() % COLOURS.len()];
        colours.entry(row.program.as_str()).or_insert(next);
    }
    let (mut body, mut top) = (String::new(), GAP);
    for work in works {
        let group = || rows.iter().filter(|row| row.work == work);
        let longest = group()
            .map(|row| row.time().as_secs_f64())
            .fold(f64::MIN_POSITIVE, f64::max);
        let _ = writeln!(
            body,
            r#"<text x="{GAP}" y="{:.0}" font-weight="bold">{work}</text>"#,
            top + 17.0
        );
        top += HEAD - GAP;
        for row in group() {
            let seconds = row.time().as_secs_f64();
            let length = (BARS * seconds / longest).max(1.0);
            let _ = writeln!(
                body,
                concat!(
                    r#"<text x="{names:.0}" y="{text:.0}" text-anchor="end">{program}</text>"#,
                    r#"<rect x="{bars:.0}" y="{top:.0}" width="{length:.1}" height="{height}" fill="{colour}"/>"#,
                    r#"<text x="{end:.0}" y="{text:.0}">{time}</text>"#
                ),
                names = NAMES - GAP,
                text = top + 14.0,
                program = row.program,
                bars = NAMES,
                top = top,
                length = length,
                height = BAR,
                colour = colours[row.program.as_str()],
                end = NAMES + length + GAP,
                time = if seconds < 0.1 {
                    format!("{:.1} ms", seconds * 1e3)
                } else {
                    format!("{seconds:.2} s")
                },
            );
            top += BAR + GAP;
        }
        top += GAP;
    }
    format!(
        concat!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height:.0}" "#,
            r#"font-family="sans-serif" font-size="13">"#,
            "\n",
            r#"<rect width="100%" height="100%" fill="white"/>"#,
            "\n{body}</svg>\n"
        ),
        width = WIDTH,
        height = top,
        body = body
    )
}
