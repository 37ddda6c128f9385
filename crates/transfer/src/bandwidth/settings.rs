//! Combines the configured bandwidth limits with the overrides from `syncctl limit`.
//!
//! Overrides are stored in the file `limits` of the state directory. Text: the line `p2p-sync limits 1`, then a line for
//! each rule: `all`, `each` or a device's id, `upload` or `download`, and the rule; and `lan exempt` or `lan limited`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::{Index, IndexMut};

use p2p_sync_core::ids::DeviceId;

use super::rule::{Rule, WeekMinute};

const HEADER: &str = "p2p-sync limits 1";
/// Digits that the beginning of an id must have, as for `syncctl`.
const MIN_DIGITS: usize = 4;
/// Digits of an id.
const ID_DIGITS: usize = 64;

/// Which way bytes go, as seen from here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// To others.
    Upload,
    /// From others.
    Download,
}

impl Direction {
    /// Both.
    pub const BOTH: [Self; 2] = [Self::Upload, Self::Download];

    /// Returns its name in files.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Upload => "upload",
            Self::Download => "download",
        }
    }
}

/// Something for each direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Both<T> {
    /// To others.
    pub upload: T,
    /// From others.
    pub download: T,
}

impl<T> Index<Direction> for Both<T> {
    type Output = T;

    fn index(&self, direction: Direction) -> &T {
        match direction {
            Direction::Upload => &self.upload,
            Direction::Download => &self.download,
        }
    }
}

impl<T> IndexMut<Direction> for Both<T> {
    fn index_mut(&mut self, direction: Direction) -> &mut T {
        match direction {
            Direction::Upload => &mut self.upload,
            Direction::Download => &mut self.download,
        }
    }
}

/// The rule for each direction; `None`: nothing was said.
pub type Rules = Both<Option<Rule>>;

/// What one source says.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Limits {
    /// Of all other devices together.
    pub all: Rules,
    /// Of each other device.
    pub each: Rules,
    /// Of single devices, by the beginnings of their ids in hexadecimal; in place of `each`.
    pub devices: BTreeMap<String, Rules>,
    /// Whether devices on the local network have no limit.
    pub exempt_lan: Option<bool>,
}

impl Limits {
    /// Reads `DEVICE upload RULE` or `DEVICE download RULE`.
    ///
    /// # Errors
    /// What is wrong, for people.
    pub fn add_device(&mut self, text: &str) -> Result<(), String> {
        let mut words = text.trim().splitn(3, ' ');
        let (device, direction) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let is_id =
            (MIN_DIGITS..=ID_DIGITS).contains(&device.len()) && device.bytes().all(|b| b.is_ascii_hexdigit());
        let direction = Direction::BOTH
            .into_iter()
            .find(|known| known.as_str() == direction);
        let (true, Some(direction)) = (is_id, direction) else {
            return Err(format!(
                "expected a device id prefix, direction and rate like \"3f2a0b0c upload 1MB/s\", found \
                 {text:?}; for ids, see: syncctl peers"
            ));
        };
        let rule = Rule::parse(words.next().unwrap_or_default())?;
        let rules = self.devices.entry(device.to_ascii_lowercase()).or_default();
        if rules[direction].replace(rule).is_some() {
            return Err(format!(
                "{text:?} is a second rule for the same device and direction; use one rule and separate \
                 rates with commas"
            ));
        }
        Ok(())
    }

    /// Returns the rules of single devices as [`Limits::add_device`] reads them.
    #[must_use]
    pub fn device_lines(&self) -> Vec<String> {
        let lines = self.devices.iter().flat_map(|(device, rules)| {
            let both = Direction::BOTH.into_iter();
            both.filter_map(move |direction| {
                let rule = rules[direction].as_ref()?;
                Some(format!("{device} {} {rule}", direction.as_str()))
            })
        });
        lines.collect()
    }

    /// Returns the rule for a single device, if there is one of its own.
    pub(super) fn of_device(&self, device: &str, direction: Direction) -> Option<&Rule> {
        let mut named = self
            .devices
            .iter()
            .filter(|(id, _)| device.starts_with(id.as_str()));
        named.find_map(|(_, rules)| rules[direction].as_ref())
    }

    /// Reads the file of the state directory.
    ///
    /// # Errors
    /// What is wrong, for people.
    pub(super) fn from_file(text: &str) -> Result<Self, String> {
        let mut lines = text.lines();
        if lines.next() != Some(HEADER) {
            return Err(format!("its first line is not {HEADER:?}"));
        }
        let mut limits = Self::default();
        for line in lines {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("lan", "exempt") => limits.exempt_lan = Some(true),
                ("lan", "limited") => limits.exempt_lan = Some(false),
                (whom @ ("all" | "each"), rest) => {
                    let rules = if whom == "all" {
                        &mut limits.all
                    } else {
                        &mut limits.each
                    };
                    let (direction, rule) = rest.split_once(' ').unwrap_or((rest, ""));
                    let direction = Direction::BOTH
                        .into_iter()
                        .find(|known| known.as_str() == direction);
                    let direction = direction.ok_or_else(|| format!("invalid rule {line:?}"))?;
                    rules[direction] = Some(Rule::parse(rule)?);
                }
                _ => limits.add_device(line)?,
            }
        }
        Ok(limits)
    }

    /// Writes the file of the state directory.
    pub(super) fn to_file(&self) -> String {
        let mut text = format!("{HEADER}\n");
        for (whom, rules) in [("all", &self.all), ("each", &self.each)] {
            for direction in Direction::BOTH {
                if let Some(rule) = &rules[direction] {
                    let _ = writeln!(text, "{whom} {} {rule}", direction.as_str());
                }
            }
        }
        for line in self.device_lines() {
            let _ = writeln!(text, "{line}");
        }
        if let Some(exempt) = self.exempt_lan {
            let _ = writeln!(text, "lan {}", if exempt { "exempt" } else { "limited" });
        }
        text
    }
}

/// Whom a rule is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Whom {
    /// All other devices together.
    All,
    /// Each other device that has no rule of its own.
    Each,
    /// A single one.
    Device(DeviceId),
}

/// What both sources say; what was chosen by `syncctl limit` goes before the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Sources {
    pub(super) chosen: Limits,
    pub(super) configured: Limits,
}

impl Sources {
    fn both(&self) -> [&Limits; 2] {
        [&self.chosen, &self.configured]
    }

    pub(super) fn merged(&self) -> Limits {
        let (chosen, mut merged) = (&self.chosen, self.configured.clone());
        let apply = |rules: &mut Rules, chosen: &Rules| {
            for direction in Direction::BOTH.into_iter().filter(|it| chosen[*it].is_some()) {
                rules[direction].clone_from(&chosen[direction]);
            }
        };
        apply(&mut merged.all, &chosen.all);
        apply(&mut merged.each, &chosen.each);
        for (device, rules) in &chosen.devices {
            apply(merged.devices.entry(device.clone()).or_default(), rules);
        }
        merged.exempt_lan = chosen.exempt_lan.or(merged.exempt_lan);
        merged
    }

    /// Returns the rule that holds for all together.
    pub(super) fn of_all(&self, direction: Direction) -> Option<&Rule> {
        self.both()
            .into_iter()
            .find_map(|limits| limits.all[direction].as_ref())
    }

    /// Returns the rule that holds for a device alone.
    pub(super) fn of_device(&self, device: &str, direction: Direction) -> Option<&Rule> {
        let own = |limits: &&Limits| limits.of_device(device, direction).is_some();
        match self.both().into_iter().find(own) {
            Some(limits) => limits.of_device(device, direction),
            None => self
                .both()
                .into_iter()
                .find_map(|limits| limits.each[direction].as_ref()),
        }
    }

    /// Returns whether devices on the local network have no limit.
    pub(super) fn exempts_lan(&self) -> bool {
        self.both()
            .into_iter()
            .find_map(|limits| limits.exempt_lan)
            .unwrap_or(false)
    }

    /// Returns whether a single device, or each, has a limit at a time.
    pub(super) fn limits_devices(&self, time: WeekMinute) -> bool {
        let rules = self.both().into_iter().flat_map(|limits| limits.devices.values());
        let own = rules.flat_map(|rules| {
            Direction::BOTH
                .into_iter()
                .filter_map(|direction| rules[direction].as_ref())
        });
        // An id that begins with no digit has no rule of its own.
        let each = Direction::BOTH
            .into_iter()
            .filter_map(|direction| self.of_device("", direction));
        own.chain(each).any(|rule| rule.at(time).is_some())
    }

    /// Returns whether anything may ever be limited in a direction.
    pub(super) fn limits(&self, direction: Direction) -> bool {
        let each = self.both().into_iter().flat_map(|limits| {
            let devices = limits.devices.values();
            devices
                .chain([&limits.all, &limits.each])
                .filter_map(move |rules| rules[direction].as_ref())
        });
        each.into_iter().any(Rule::limits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(text: &str) -> Option<Rule> {
        Some(Rule::parse(text).unwrap())
    }

    #[test]
    fn what_was_chosen_is_read_back_and_a_damaged_file_is_named() {
        let mut limits = Limits {
            exempt_lan: Some(false),
            ..Limits::default()
        };
        assert_eq!(Limits::from_file(&limits.to_file()), Ok(limits.clone()));
        limits.all.upload = rule("1MB/s mon-fri 8-18, 5MB/s");
        limits.each.download = rule("none");
        limits
            .add_device(&format!("{} download 2MB/s", "0a".repeat(32)))
            .unwrap();
        limits.exempt_lan = Some(true);
        assert_eq!(Limits::from_file(&limits.to_file()), Ok(limits));
        for bad in [
            "",
            "p2p-sync limits 2\n",
            "p2p-sync limits 1\nall up 1MB/s\n",
            "p2p-sync limits 1\n\n",
        ] {
            assert!(Limits::from_file(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_choice_goes_before_the_configuration_and_a_devices_own_rule_before_that_for_each() {
        let mut sources = Sources::default();
        assert!(!sources.limits(Direction::Upload));
        sources.configured.all.upload = rule("5MB/s");
        sources.configured.each.upload = rule("2MB/s");
        sources.configured.add_device("3F2A upload 1MB/s").unwrap();
        let of = |sources: &Sources, device| sources.of_device(device, Direction::Upload).cloned();
        assert_eq!(
            [of(&sources, "3f2a0b"), of(&sources, "3f2b0b")],
            [rule("1MB/s"), rule("2MB/s")]
        );
        sources.chosen.each.upload = rule("none");
        assert_eq!(
            [of(&sources, "3f2a0b"), of(&sources, "3f2b0b")],
            [rule("1MB/s"), rule("none")]
        );
        sources.chosen.add_device("3f2a0b upload 3MB/s").unwrap();
        assert_eq!(of(&sources, "3f2a0b"), rule("3MB/s"));
        assert_eq!(sources.of_all(Direction::Upload).cloned(), rule("5MB/s"));
        sources.chosen.all.upload = rule("none");
        assert_eq!(sources.of_all(Direction::Upload).cloned(), rule("none"));
        assert!(sources.limits(Direction::Upload) && !sources.limits(Direction::Download));
    }

    #[test]
    fn a_device_is_named_by_its_id() {
        for bad in [
            "laptop upload 1MB/s",
            "3f2 upload 1MB/s",
            "3f2a up 1MB/s",
            "3f2a upload",
            "3f2a",
            "3f2a upload 1MB/s, 2MB/s",
        ] {
            assert!(Limits::default().add_device(bad).is_err(), "{bad}");
        }
        let mut limits = Limits::default();
        limits.add_device("3f2a upload 1MB/s").unwrap();
        assert!(limits.add_device("3f2a upload 2MB/s").is_err());
    }
}
