//! Reports the bandwidth limits for display.

use p2p_sync_core::ids::DeviceId;

use super::rule::{Rule, WeekMinute};
use super::settings::{Both, Direction, Limits, Sources};
use super::speed::Speed;

/// A rule as it holds at a moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Held {
    /// All of it.
    pub rule: Rule,
    /// The speed at that moment.
    pub now: Option<Speed>,
    /// Whether it was chosen by `syncctl limit`, and not configured.
    pub is_chosen: bool,
}

/// A device that has rules of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Named {
    /// A member.
    Member(DeviceId),
    /// The beginning of an id that no member has.
    Nobody(String),
}

/// All limits at a moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// Of all other devices together.
    pub all: Both<Option<Held>>,
    /// Of each other device that has no rule of its own.
    pub each: Both<Option<Held>>,
    /// Of single devices.
    pub devices: Vec<(Named, Both<Option<Held>>)>,
    /// Whether devices on the local network have no limit.
    pub exempts_lan: bool,
}

impl Report {
    pub(super) fn new(sources: &Sources, members: &[DeviceId], time: WeekMinute) -> Self {
        let ids: Vec<(DeviceId, String)> = members.iter().map(|member| (*member, member.to_hex())).collect();
        let of_members = ids.iter().filter_map(|(member, id)| {
            let own = held(sources, time, |limits, direction| limits.of_device(id, direction));
            (own != Both::default()).then_some((Named::Member(*member), own))
        });
        let nobodys = sources.configured.devices.keys();
        let nobodys = nobodys.filter(|id| !ids.iter().any(|(_, member)| member.starts_with(id.as_str())));
        let of_nobody = nobodys.map(|id| {
            let own = held(sources, time, |limits, direction| {
                limits.devices.get(id)?[direction].as_ref()
            });
            (Named::Nobody(id.clone()), own)
        });
        Self {
            all: held(sources, time, |limits, direction| limits.all[direction].as_ref()),
            each: held(sources, time, |limits, direction| limits.each[direction].as_ref()),
            devices: of_members.chain(of_nobody).collect(),
            exempts_lan: sources.exempts_lan(),
        }
    }
}

/// Returns the rules that go before others, each with its source.
fn held(
    sources: &Sources,
    time: WeekMinute,
    find: impl Fn(&Limits, Direction) -> Option<&Rule>,
) -> Both<Option<Held>> {
    let first = |direction| {
        let both = [(&sources.chosen, true), (&sources.configured, false)];
        both.into_iter().find_map(|(limits, is_chosen)| {
            let rule = find(limits, direction)?.clone();
            Some(Held {
                now: rule.at(time),
                rule,
                is_chosen,
            })
        })
    };
    Both {
        upload: first(Direction::Upload),
        download: first(Direction::Download),
    }
}

/// The speeds in force at a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LimitsNow {
    /// With all other devices together.
    pub all: Both<Option<Speed>>,
    /// Whether there are others for each device, or for single ones.
    pub of_devices: bool,
}

impl LimitsNow {
    pub(super) fn new(sources: &Sources, time: WeekMinute) -> Self {
        let all = |direction| sources.of_all(direction).and_then(|rule| rule.at(time));
        Self {
            all: Both {
                upload: all(Direction::Upload),
                download: all(Direction::Download),
            },
            of_devices: sources.limits_devices(time),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rule_is_shown_once_with_its_source_and_what_holds_now() {
        let noon = WeekMinute { day: 0, minute: 720 };
        let rule = |text| Rule::parse(text).unwrap();
        let mut sources = Sources::default();
        assert_eq!(LimitsNow::new(&sources, noon), LimitsNow::default());
        sources.configured.all.upload = Some(rule("1MB/s 8-18, 5MB/s"));
        sources.configured.add_device("0101 upload 2MB/s").unwrap();
        sources.configured.add_device("0101 download 2MB/s").unwrap();
        sources.configured.add_device("0909 upload 3MB/s").unwrap();
        let [one, other] = [1, 2].map(|byte| DeviceId::new([byte; 32]));
        sources.chosen.add_device(&format!("{one} upload none")).unwrap();
        let report = Report::new(&sources, &[one, other], noon);
        let all = report.all.upload.unwrap();
        assert_eq!((all.now, all.is_chosen), (Some(Speed(1_000_000)), false));
        assert_eq!(report.each, Both::default());
        let devices: Vec<_> = report
            .devices
            .iter()
            .map(|(device, own)| {
                let shown =
                    |held: &Option<Held>| held.as_ref().map(|held| (held.rule.to_string(), held.is_chosen));
                (device.clone(), shown(&own.upload), shown(&own.download))
            })
            .collect();
        let shown = |text: &str, is_chosen| Some((text.to_owned(), is_chosen));
        assert_eq!(
            devices,
            [
                (Named::Member(one), shown("none", true), shown("2MB/s", false)),
                (Named::Nobody("0909".into()), shown("3MB/s", false), None),
            ]
        );
        let now = LimitsNow::new(&sources, noon);
        assert!(now.of_devices && now.all.upload == Some(Speed(1_000_000)) && now.all.download.is_none());
    }
}
