//! The result as a table and as JSON.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use serde_json::{Value, json};

use super::picture;

/// One piece of work by one program.
#[derive(Debug, Clone)]
pub struct Row {
    /// The program that was measured.
    pub program: String,
    /// The piece of work.
    pub work: String,
    /// Bytes of content.
    pub bytes: u64,
    /// Regular files.
    pub files: usize,
    /// From the change on one side until it was whole on the other.
    pub wall: Duration,
    /// CPU time of both ends meanwhile. For a bulk change, it counts until both are idle.
    pub cpu: Duration,
    /// Most resident memory of each end so far, added up, in bytes.
    pub rss_peak_bytes: u64,
    /// Resident memory of each end some seconds later, in bytes; empty if nobody waited for it.
    pub rss_after: Vec<u64>,
    /// Bytes that passed the loopback interface meanwhile, whoever sent them.
    pub traffic_bytes: Option<u64>,
    /// What half, 95 % and 99 % of the single changes took at most.
    pub latency: Option<[Duration; 3]>,
    /// Further figures of this piece of work, by name.
    pub figures: Vec<(&'static str, f64)>,
}

/// All rows.
#[derive(Debug, Clone)]
pub struct Report {
    /// In the order of measuring.
    pub rows: Vec<Row>,
}

impl Report {
    /// Keeps one row of each program for each piece of work: that of the run with the median time.
    pub(super) fn of_medians(mut runs: Vec<Row>) -> Self {
        let mut rows = Vec::new();
        while let Some(first) = runs.first().cloned() {
            let is_alike = |row: &mut Row| row.program == first.program && row.work == first.work;
            let mut alike: Vec<Row> = runs.extract_if(.., is_alike).collect();
            alike.sort_by_key(Row::time);
            let last = rows.iter().rposition(|row: &Row| row.work == first.work);
            rows.insert(
                last.map_or(rows.len(), |last| last + 1),
                alike.swap_remove(alike.len() / 2),
            );
        }
        Self { rows }
    }

    /// Returns how many times as long a row took as the first one of its work, which is ours.
    fn ratio(&self, row: &Row) -> f64 {
        let ours = self.rows.iter().find(|ours| ours.work == row.work);
        row.time().div_duration_f64(ours.unwrap_or(row).time())
    }

    /// Returns a table for people.
    #[must_use]
    pub fn to_table(&self) -> String {
        let mut table = format!(
            "{:<14}{:<19}{:>9}{:>8}{:>9}{:>10}{:>8}{:>9}{:>9}{:>10}{:>8}{:>8}{:>8}\n",
            "program",
            "work",
            "seconds",
            "x ours",
            "MB/s",
            "files/s",
            "CPU-s",
            "peak MiB",
            "after",
            "sent KiB",
            "p50 ms",
            "p95 ms",
            "p99 ms"
        );
        for row in &self.rows {
            let ms = |share: usize| {
                let time = row.latency.map(|times| times[share]);
                time.map_or_else(|| "-".to_owned(), |time| number(time.as_secs_f64() * 1e3))
            };
            let after: Vec<String> = row
                .rss_after
                .iter()
                .map(|bytes| (bytes >> 20).to_string())
                .collect();
            let figures = row
                .figures
                .iter()
                .map(|(name, value)| format!("  {name}={value:.2}"));
            let figures = figures.collect::<Vec<_>>().concat();
            // Writing to a string cannot fail.
            let _ = writeln!(
                table,
                "{:<14}{:<19}{:>9.2}{:>8.2}{:>9}{:>10}{:>8.2}{:>9}{:>9}{:>10}{:>8}{:>8}{:>8}{figures}",
                row.program,
                row.work,
                row.wall.as_secs_f64(),
                self.ratio(row),
                number(row.megabytes_per_second()),
                number(row.files_per_second()),
                row.cpu.as_secs_f64(),
                row.rss_peak_bytes >> 20,
                if after.is_empty() {
                    "-".to_owned()
                } else {
                    after.join("+")
                },
                row.traffic_bytes
                    .map_or_else(|| "-".to_owned(), |bytes| (bytes >> 10).to_string()),
                ms(0),
                ms(1),
                ms(2),
            );
        }
        table
    }

    /// Returns an SVG picture of the times.
    #[must_use]
    pub fn to_svg(&self) -> String {
        picture::draw(&self.rows)
    }

    /// Returns JSON for programs: one object with a list of rows.
    #[must_use]
    pub fn to_json(&self) -> String {
        let rows: Vec<Value> = self.rows.iter().map(|row| row.to_json(self.ratio(row))).collect();
        format!("{:#}\n", json!({ "schema": "p2psync.bench/1", "rows": rows }))
    }
}

impl Row {
    /// Returns the time to compare: of single changes that of half of them, without the pauses between them.
    pub(super) fn time(&self) -> Duration {
        self.latency.map_or(self.wall, |times| times[0])
    }

    fn megabytes_per_second(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.wall.as_secs_f64()
    }

    fn files_per_second(&self) -> f64 {
        self.files as f64 / self.wall.as_secs_f64()
    }

    fn to_json(&self, ratio: f64) -> Value {
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        json!({
            "program": self.program,
            "work": self.work,
            "bytes": self.bytes,
            "files": self.files,
            "wall_ms": ms(self.wall),
            "times_ours": ratio,
            "cpu_ms": ms(self.cpu),
            "rss_peak_bytes": self.rss_peak_bytes,
            "rss_after_bytes": self.rss_after.iter().copied().reduce(u64::saturating_add),
            "rss_after_bytes_each": self.rss_after,
            "traffic_bytes": self.traffic_bytes,
            "figures": self.figures.iter().copied().collect::<BTreeMap<_, _>>(),
            "mb_per_s": self.megabytes_per_second(),
            "files_per_s": self.files_per_second(),
            "latency_p50_ms": self.latency.map(|times| ms(times[0])),
            "latency_p95_ms": self.latency.map(|times| ms(times[1])),
            "latency_p99_ms": self.latency.map(|times| ms(times[2])),
        })
    }
}

fn number(value: f64) -> String {
    if value < 10.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.0}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(program: &str, ms: u64) -> Row {
        Row {
            program: program.to_owned(),
            work: "large file".to_owned(),
            bytes: 100_000_000,
            files: 1,
            wall: Duration::from_millis(ms),
            cpu: Duration::from_millis(250),
            rss_peak_bytes: 64 << 20,
            figures: Vec::new(),
            rss_after: vec![12 << 20, 20 << 20],
            traffic_bytes: Some(5 << 10),
            latency: None,
        }
    }

    #[test]
    fn of_several_runs_the_medians_are_compared() {
        let runs = [(900, 1000), (100, 50), (500, 4000)];
        let rows = runs.map(|(ours, theirs)| [row("p2p-sync", ours), row("other", theirs)]);
        let report = Report::of_medians(rows.concat());
        let ratios: Vec<f64> = report.rows.iter().map(|row| report.ratio(row)).collect();
        assert_eq!(ratios, [1.0, 2.0]);
    }

    #[test]
    fn report_shows_rates_and_leaves_no_key_out() {
        let report = Report {
            rows: vec![row("p2p-sync", 500)],
        };
        let lines: Vec<String> = report
            .to_table()
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        assert_eq!(
            lines[1],
            "p2p-sync large file 0.50 1.00 200 2.0 0.25 64 12+20 5 - - -"
        );
        let json: Value = serde_json::from_str(&report.to_json()).unwrap();
        assert_eq!(json["rows"][0]["mb_per_s"], 200.0);
        assert!(json["rows"][0]["latency_p50_ms"].is_null());
        assert!(report.to_svg().contains("0.50 s"));
    }
}
