//! Parses transfer rates entered by users.

use std::fmt;

/// The lowest limit. A device that gives contents waits 60 s at most until this one has taken half of what may be on its way
/// on a stream, 128 KiB: with this limit some twenty can give at once.
pub const LOWEST: Speed = Speed(50_000);

/// Units of a speed with their bytes times 8, longest names first where one ends with another. `Mb` is in none of them: half
/// of the people mean bytes by it.
const UNITS: [(&str, f64); 11] = [
    ("KiB", 8192.0),
    ("MiB", 8_388_608.0),
    ("GiB", 8_589_934_592.0),
    ("kB", 8e3),
    ("KB", 8e3),
    ("MB", 8e6),
    ("GB", 8e9),
    ("kbit", 1e3),
    ("Mbit", 1e6),
    ("Gbit", 1e9),
    ("B", 8.0),
];

/// Bytes in a second; at least [`LOWEST`] if it was typed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Speed(pub(super) u64);

impl Speed {
    /// Reads a speed like `1MB/s`, `1.5 MiB/s`, `8Mbit/s` or `8Mbps`.
    ///
    /// # Errors
    /// What is wrong, for people.
    pub fn parse(text: &str) -> Result<Self, String> {
        let plain = text.trim();
        let plain = plain.strip_suffix("/s").unwrap_or(plain);
        let end = plain
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(plain.len());
        let (number, unit) = plain.split_at(end);
        let unit = match unit.trim_start().strip_suffix("ps") {
            Some(unit) if unit.ends_with('b') => format!("{unit}it"),
            Some(unit) => unit.to_owned(),
            None => unit.trim_start().to_owned(),
        };
        let number: f64 = number
            .parse()
            .map_err(|_| format!("{text:?} is not a speed like \"1MB/s\" or \"8Mbit/s\""))?;
        let is_meant = |(name, _): &&(&str, f64)| {
            let is_clear = name.ends_with("bit") || name.ends_with("iB");
            *name == unit || (is_clear && name.eq_ignore_ascii_case(&unit))
        };
        let Some((_, bits)) = UNITS.iter().find(is_meant) else {
            let prefix = match unit.chars().next() {
                Some('k' | 'K') => 'k',
                Some('g' | 'G') => 'G',
                _ => 'M',
            };
            return Err(format!(
                "{text:?} needs a valid unit: write \"{number}{prefix}B/s\" for bytes, \"{number}{prefix}bit/s\" for \
                 bits, or \"none\" for no limit"
            ));
        };
        // More than any line has becomes the greatest number, which limits nothing.
        let speed = Self((number * bits / 8.0).round() as u64);
        if speed < LOWEST {
            return Err(format!(
                "{text:?} is too slow: the minimum is {LOWEST}; to stop transfers, pause the folder"
            ));
        }
        Ok(speed)
    }

    /// Returns the bytes in a second.
    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.0
    }
}

/// Writes it so that [`Speed::parse`] reads the same.
impl fmt::Display for Speed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.0;
        let hundredths = bytes / 10_000;
        if bytes >= 1_000_000 && bytes.is_multiple_of(10_000) {
            let (whole, part) = (hundredths / 100, hundredths % 100);
            return match part {
                0 => write!(f, "{whole}MB/s"),
                _ if part.is_multiple_of(10) => write!(f, "{whole}.{}MB/s", part / 10),
                _ => write!(f, "{whole}.{part:02}MB/s"),
            };
        }
        let units = [(1 << 20, "MiB"), (1000, "kB"), (1 << 10, "KiB"), (1, "B")];
        let (size, unit) = units
            .into_iter()
            .find(|(size, _)| bytes.is_multiple_of(*size))
            .unwrap_or((1, "B"));
        write!(f, "{}{unit}/s", bytes / size)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_speed_is_read_as_lines_and_programs_are_described() {
        for (text, bytes, shown) in [
            ("1MB/s", 1_000_000, "1MB/s"),
            ("1 MB/s", 1_000_000, "1MB/s"),
            ("10Mbit/s", 1_250_000, "1.25MB/s"),
            ("10 mbit", 1_250_000, "1.25MB/s"),
            ("10Mbps", 1_250_000, "1.25MB/s"),
            ("800 kbps", 100_000, "100kB/s"),
            ("10MBps", 10_000_000, "10MB/s"),
            ("2.5MB", 2_500_000, "2.5MB/s"),
            ("1MiB/s", 1 << 20, "1MiB/s"),
            ("500kB/s", 500_000, "500kB/s"),
            ("500KB/s", 500_000, "500kB/s"),
            ("50000B/s", 50_000, "50kB/s"),
            ("1GB/s", 1_000_000_000, "1000MB/s"),
        ] {
            let speed = Speed::parse(text).unwrap();
            assert_eq!(
                (speed.bytes(), speed.to_string().as_str()),
                (bytes, shown),
                "{text}"
            );
        }
    }

    #[test]
    fn what_could_mean_two_speeds_or_none_is_refused_with_what_to_write() {
        for (text, hint) in [
            ("1Mb/s", "1MB/s"),
            ("8mb/s", "8Mbit/s"),
            ("100", "100MB/s"),
            ("0", "\"none\""),
            ("5%", "5MB/s"),
            ("fast", "not a speed"),
            ("", "not a speed"),
            ("-1MB/s", "not a speed"),
            ("1.2.3MB/s", "not a speed"),
            ("10kB/s", "too slow"),
            ("0MB/s", "pause the folder"),
        ] {
            let error = Speed::parse(text).unwrap_err();
            assert!(error.contains(hint), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn what_is_shown_is_read_as_the_same(bytes in LOWEST.0..(1 << 40)) {
            prop_assert_eq!(Speed::parse(&Speed(bytes).to_string()), Ok(Speed(bytes)));
        }
    }
}
