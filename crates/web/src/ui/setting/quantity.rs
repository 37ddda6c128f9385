//! Converts between a configured time or size, such as `30d`, and a number with a menu of units.

use maud::{Markup, html};

/// Each unit's name, and its amount in a unit of the configuration. Months and years are rounded up, so that versions are never
/// kept for less time than was asked.
const UNITS: [(&str, u64, &str); 13] = [
    ("seconds", 1, "s"),
    ("minutes", 1, "m"),
    ("hours", 1, "h"),
    ("days", 1, "d"),
    ("weeks", 7, "d"),
    ("months", 31, "d"),
    ("years", 366, "d"),
    ("bytes", 1, "B"),
    ("KiB", 1, "KiB"),
    ("MiB", 1, "MiB"),
    ("GiB", 1, "GiB"),
    ("TiB", 1, "TiB"),
    ("% of the disk", 1, "%"),
];

/// A number with a menu of units.
#[derive(Debug, Clone, Copy)]
pub struct Quantity {
    /// The first is preselected if the value has no unit.
    units: &'static [&'static str],
    pub(crate) is_optional: bool,
    zero: Option<&'static str>,
}

impl Quantity {
    pub const SHORT_TIME: Self = Self::of(&["seconds", "minutes", "hours"]);
    pub const LONG_TIME: Self = Self::of(&["days", "hours", "weeks", "months", "years"]);
    pub const SIZE: Self = Self::of(&["GiB", "MiB", "TiB"]);
    pub const DISK_SPACE: Self = Self::of(&["GiB", "MiB", "TiB", "% of the disk"]);

    const fn of(units: &'static [&'static str]) -> Self {
        Self {
            units,
            is_optional: false,
            zero: None,
        }
    }

    /// The field may be empty.
    #[must_use]
    pub const fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }

    /// The configuration spells zero like this, without a unit.
    #[must_use]
    pub const fn zero(mut self, text: &'static str) -> Self {
        self.zero = Some(text);
        self
    }

    /// Returns the number, and the name of the largest unit that divides it.
    pub(crate) fn split(&self, value: &str) -> (String, &'static str) {
        let value = if Some(value) == self.zero { "0" } else { value };
        let mut fitting = UNITS.iter().filter_map(|(name, factor, suffix)| {
            let number: u64 = value.strip_suffix(suffix)?.parse().ok()?;
            (number.max(1).is_multiple_of(*factor)).then(|| ((number / factor).to_string(), *name))
        });
        fitting
            .next_back()
            .unwrap_or_else(|| (value.to_owned(), self.units[0]))
    }

    /// Returns `30 days` for `30d`; `None` if the value has no unit.
    pub(crate) fn words(&self, value: &str) -> Option<String> {
        let (number, unit) =
            Some(self.split(value)).filter(|(number, _)| number != value && Some(value) != self.zero)?;
        let unit = unit.strip_suffix('s').filter(|_| number == "1").unwrap_or(unit);
        Some(format!("{number} {unit}").replace(" %", "%"))
    }

    /// The inverse of [`Self::split`].
    pub(crate) fn join(&self, number: &str, unit: &str) -> Option<String> {
        if number.is_empty() {
            return self.is_optional.then(String::new);
        }
        let (_, factor, suffix) = UNITS.iter().find(|(name, ..)| *name == unit)?;
        if number.contains('.') {
            // The daemon reads fractions exactly, and knows the units by their names.
            return Some(format!("{number} {unit}"));
        }
        Some(
            match (number.parse::<u64>().ok()?.checked_mul(*factor)?, self.zero) {
                (0, Some(zero)) => zero.to_owned(),
                (amount, _) => format!("{amount}{suffix}"),
            },
        )
    }

    /// Lists the usual units and the chosen one.
    pub(crate) fn options(&self, chosen: &str) -> Markup {
        let offered = UNITS
            .iter()
            .filter(|(name, ..)| *name == chosen || self.units.contains(name));
        html! { @for (name, ..) in offered { option selected[*name == chosen] { (name) } } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untouched_field_keeps_its_value() {
        let quantity = Quantity::DISK_SPACE.optional().zero("off");
        for value in ["", "off", "90m", "30d", "14d", "93d", "1500B", "3KiB", "25%"] {
            let (number, unit) = quantity.split(value);
            assert_eq!(quantity.join(&number, unit).as_deref(), Some(value));
            assert!(quantity.options(unit).0.contains("selected"), "{value}");
        }
    }

    #[test]
    fn a_missing_or_invalid_number_never_means_zero() {
        for number in ["", "-1", "1e3", "18446744073709551615"] {
            assert_eq!(Quantity::LONG_TIME.join(number, "years"), None, "{number}");
        }
    }
}
