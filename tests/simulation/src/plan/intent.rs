//! Draws the schedules of `simulate --intent`: everyday work in an established group, with restarts and offline devices.

use p2p_sync_core::access::Role;

use super::{Happening, MINUTE_MS, Plan};
use crate::disk::Habits;
use crate::rng::Rng;
use crate::world::group_file::POPULATE_RULES;
use crate::world::intent::{ACTIONS, POPULATE, SEQUELS};
use crate::world::merging::POPULATE_TEXTS;
use crate::world::on_demand::PARTIAL_ACTIONS;

/// The time that devices get to join and fetch the initial tree.
const SETUP_MS: u64 = 30_000;
const MAX_ACTIONS: u64 = 40;
const PRIVACY_ACTIONS: [&str; 6] = [
    "add-group-rule",
    "drop-group-rules",
    "save-by-group-rule",
    "save-key",
    "purge",
    "edit",
];

impl Plan {
    /// Draws the intent schedule of a seed.
    #[must_use]
    pub fn intent(seed: u64) -> Self {
        let rng = &mut Rng::new(seed);
        let mut plan = Self {
            seed,
            lan: true,
            automatic_locks: rng.percent(50),
            faults_from_ms: SETUP_MS,
            span_ms: SETUP_MS + rng.between(1, 4) * MINUTE_MS,
            loss: [0, 0, 5][rng.index(3)],
            missed_hints: [0, 0, 10][rng.index(3)],
            delay_max_ms: [20, 300, 1_500][rng.index(3)],
            report_delay_max_ms: [0, 20, 500][rng.index(3)],
            commit_max_ms: [5, 100][rng.index(2)],
            ..Self::quiet(rng.between(2, 5))
        };
        plan.happenings.push(Happening::Do {
            at: 0,
            device: 0,
            action: POPULATE,
            seed: rng.bits(),
        });
        if rng.percent(40) {
            draw_roles(&mut plan, rng);
        }
        draw_actions(&mut plan, rng);
        if plan.has_action("edit-text") {
            plan.happenings.push(Happening::Do {
                at: 0,
                device: 0,
                action: POPULATE_TEXTS,
                seed: 0,
            });
        }
        draw_outages(&mut plan, rng);
        if !plan.changes_roles() && rng.percent(30) {
            let mover = rng.index(plan.devices.len());
            plan.happenings.retain(|one| suits_one_mover(one, mover));
        }
        for device in &mut plan.devices {
            device.disk = Habits::of(Habits::INODES[rng.index(Habits::INODES.len())]).unwrap_or_default();
        }
        plan.happenings.sort_by_key(Happening::at);
        plan
    }

    /// Draws an intent schedule with the group's ignore file, own saves and purges. Some devices join late, with files.
    #[must_use]
    pub fn privacy(seed: u64) -> Self {
        let (mut plan, rng) = (Self::intent(seed), &mut Rng::new(!seed));
        // These stand in for the file.
        (plan.happenings).retain(|one| !matches!(one.verb(), Some("save-private" | "lose-rules")));
        let mut add = |at, device, action, seed| {
            plan.happenings.push(Happening::Do {
                at,
                device,
                action,
                seed,
            });
        };
        add(0, 0, POPULATE_RULES, 0);
        for _ in 0..rng.between(3, MAX_ACTIONS / 2) {
            let (at, device) = (rng.between(SETUP_MS, plan.span_ms), rng.index(plan.devices.len()));
            add(
                at,
                device,
                PRIVACY_ACTIONS[rng.index(PRIVACY_ACTIONS.len())],
                rng.bits(),
            );
        }
        for (index, device) in plan.devices.iter_mut().enumerate().skip(1) {
            if rng.percent(30) {
                let at = rng.between(SETUP_MS, plan.span_ms);
                add(rng.below(at), index, "save-key", rng.bits());
                device.join_ms = Some(at);
            }
        }
        plan.happenings.sort_by_key(Happening::at);
        plan
    }

    /// Draws an intent schedule in which some devices take only a part of the folder.
    #[must_use]
    pub fn partial(seed: u64) -> Self {
        let (mut plan, rng) = (Self::intent(seed), &mut Rng::new(seed.rotate_left(32) ^ 1));
        let laptops = rng.between(1, 3).min(plan.devices.len() as u64) as usize;
        let first = plan.devices.len() - laptops;
        let starts = (first..plan.devices.len()).map(|device| (SETUP_MS, device, "take-part"));
        let mut actions: Vec<_> = starts.collect();
        for _ in 0..rng.between(5, MAX_ACTIONS) {
            let (at, (action, ..)) = (
                rng.between(SETUP_MS, plan.span_ms),
                PARTIAL_ACTIONS[rng.index(PARTIAL_ACTIONS.len())],
            );
            actions.push((at, first + rng.index(laptops), action));
        }
        plan.happenings
            .extend(actions.into_iter().map(|(at, device, action)| Happening::Do {
                at,
                device,
                action,
                seed: rng.bits(),
            }));
        plan.happenings.sort_by_key(Happening::at);
        plan
    }

    /// Returns whether the devices apply the group's ignore file, and keep own saves.
    pub(crate) fn has_group_file(&self) -> bool {
        self.has_action(POPULATE_RULES) || self.has_action("group-file")
    }

    /// Returns whether one device renames directories, and users otherwise only edit and create files.
    #[must_use]
    pub fn has_one_mover(&self) -> bool {
        let is_mover = |mover| self.happenings.iter().all(|one| suits_one_mover(one, mover));
        !self.changes_roles() && (0..self.devices.len()).any(is_mover)
    }

    /// Returns whether the plan contains the named action, or a step that begins with this word.
    #[must_use]
    pub fn has_action(&self, name: &str) -> bool {
        self.happenings.iter().any(|one| one.verb() == Some(name))
    }
}

fn suits_one_mover(happening: &Happening, mover: usize) -> bool {
    match happening.verb() {
        Some("rename-dir" | "mvdir") => happening.devices().contains(&mover),
        Some(verb) => [POPULATE, "edit", "create", "write"].contains(&verb),
        None => matches!(
            happening,
            Happening::Cut { .. } | Happening::Crash { power: false, .. }
        ),
    }
}

fn draw_roles(plan: &mut Plan, rng: &mut Rng) {
    for device in &mut plan.devices[1..] {
        device.role = [Role::Viewer, Role::Editor, Role::Admin][rng.index(3)];
    }
    for _ in 0..rng.below(5) {
        let (at, seed) = (rng.between(SETUP_MS, plan.span_ms), rng.bits());
        plan.happenings.push(Happening::Admin { at, device: 0, seed });
    }
}

/// Each schedule omits some kinds of action, so that the others meet more often. Half of the actions come in bursts.
fn draw_actions(plan: &mut Plan, rng: &mut Rng) {
    let enabled = ACTIONS.iter().filter(|_| rng.percent(75));
    let weighted: Vec<&str> = enabled
        .flat_map(|(name, weight, _)| (0..*weight).map(|_| *name))
        .collect();
    let mut at = SETUP_MS;
    for _ in 0..rng.between(5, MAX_ACTIONS + 1) {
        at = if rng.percent(50) {
            (at + rng.below(2_000)).min(plan.span_ms)
        } else {
            rng.between(SETUP_MS, plan.span_ms)
        };
        let (device, seed) = (rng.index(plan.devices.len()), rng.bits());
        let Some(action) = rng.pick(&weighted) else {
            continue;
        };
        plan.happenings.push(Happening::Do {
            at,
            device,
            action,
            seed,
        });
        for (_, action, count, longest) in SEQUELS.iter().filter(|(first, ..)| first == action) {
            let mut at = at;
            for _ in 0..*count {
                at = (at + rng.below(*longest)).min(plan.span_ms);
                let seed = rng.bits();
                plan.happenings.push(Happening::Do {
                    at,
                    device,
                    action,
                    seed,
                });
            }
        }
    }
}

/// A device loses all its connections, or its daemon stops, possibly during an install. Its user keeps working.
fn draw_outages(plan: &mut Plan, rng: &mut Rng) {
    for _ in 0..rng.below(6) {
        let (at, device) = (rng.between(SETUP_MS, plan.span_ms), rng.index(plan.devices.len()));
        let longest = [2_000, 2 * MINUTE_MS][rng.index(2)];
        let until = at + rng.below(longest);
        if rng.percent(50) {
            let others = (0..plan.devices.len()).filter(|other| *other != device);
            plan.happenings.extend(others.map(|b| Happening::Cut {
                at,
                until,
                a: device,
                b,
            }));
        } else {
            plan.happenings.push(Happening::Crash {
                at,
                until,
                device,
                steps: if rng.percent(30) { rng.between(1, 24) } else { 0 },
                power: rng.percent(20),
            });
        }
    }
}
