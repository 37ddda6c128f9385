//! Classifies, orders and counts findings. `status`, `doctor`, the web UI and the metrics all use these functions, so that
//! "problem" means the same everywhere.

mod codes;

use std::cmp::Reverse;

pub use self::codes::{Code, Entry, TABLE};
use crate::action;
use crate::v1::{Explanation, Finding, Progress, Severity, Status, Warning};

/// The code of a folder that has accepted an offer, and waits for its sender.
pub const JOIN_QUEUED: &str = Code::JOIN_QUEUED.name();

/// Pairs of a code and another that covers it, so that one cause is one problem.
const COVERED_BY: &[(Code, Code)] = &[
    (Code::DISK_UNAVAILABLE, Code::FOLDER_FAILED),
    (Code::PATH_STUCK, Code::FOLDER_FAILED),
    (Code::LOCKS_UNAVAILABLE, Code::ALL_PEERS_OFFLINE),
    (Code::LOCKS_UNAVAILABLE, Code::LOCKS_BLOCKED),
];

/// What a finding asks of the user, in order of urgency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Something does not work, or awaits a decision.
    Problem,
    /// Something to do when convenient.
    Recommendation,
    /// Nothing.
    Information,
}

impl Kind {
    /// Classifies a finding. An unknown code is a problem.
    #[must_use]
    pub fn of(finding: &Finding) -> Self {
        match finding.severity() < Severity::Warning {
            true => Self::Information,
            false => Entry::of(&finding.code).kind,
        }
    }

    /// Classifies one of a folder's findings. A consequence of another problem is not counted again.
    #[must_use]
    pub fn among(finding: &Finding, all: &[Finding]) -> Self {
        let mut causes = COVERED_BY.iter().filter(|(code, _)| finding.code == *code);
        if causes.any(|(_, cause)| all.iter().any(|it| it.code == *cause)) {
            return Self::Information;
        }
        Self::of(finding)
    }

    /// Returns the findings of this kind.
    pub fn select(self, findings: &[Finding]) -> impl Iterator<Item = &Finding> {
        findings
            .iter()
            .filter(move |finding| Self::among(finding, findings) == self)
    }

    /// Counts the findings of this kind.
    #[must_use]
    pub fn count(self, findings: &[Finding]) -> u64 {
        self.select(findings).count() as u64
    }

    /// Returns the kind as JSON and the metrics spell it.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Problem => "problem",
            Self::Recommendation => "recommendation",
            Self::Information => "information",
        }
    }
}

impl Status {
    /// Returns the first warning with this code.
    #[must_use]
    pub fn warning(&self, code: Code) -> Option<&Warning> {
        self.warnings.iter().find(|it| it.code == code)
    }

    /// Returns whether there is a warning with this code.
    #[must_use]
    pub fn has_warning(&self, code: Code) -> bool {
        self.warning(code).is_some()
    }
}

/// Returns whether a finding may only mean that other devices are switched off.
#[must_use]
pub fn is_about_absence(finding: &Finding) -> bool {
    let codes = [
        Code::ALL_PEERS_OFFLINE,
        Code::LOCKS_UNAVAILABLE,
        Code::JOIN_QUEUED,
    ];
    codes.into_iter().any(|code| finding.code == code)
}

/// Puts the most urgent findings first.
pub fn sort(findings: &mut [Finding]) {
    findings.sort_by_key(urgency);
}

/// Returns the key of [`sort`].
#[must_use]
pub fn urgency(finding: &Finding) -> impl Ord + use<> {
    (
        Kind::of(finding),
        is_about_absence(finding),
        Reverse(finding.severity),
    )
}

impl Warning {
    /// Returns the message in its parts.
    #[must_use]
    pub fn parts(&self) -> Explanation {
        let parts = self.explanation.clone();
        parts.unwrap_or_else(|| Explanation::plain(&self.message))
    }
}

impl Progress {
    /// Returns the warning about files that stay on this device in its parts.
    #[must_use]
    pub fn local_only_parts(&self) -> Explanation {
        let parts = self.local_only_explanation.clone();
        parts.unwrap_or_else(|| Explanation::plain(&self.local_only))
    }
}

/// Converts a status warning.
#[must_use]
pub fn of_warning(warning: &Warning) -> Finding {
    let (code, Explanation { sentence, actions }) = (warning.code.clone(), warning.parts());
    Finding {
        check: "status".to_owned(),
        severity: Entry::of(&code).severity.into(),
        message: sentence,
        fix: match actions.is_empty() {
            true => format!("look up {code} in the manual (troubleshooting.md)"),
            false => action::text("", &actions, None),
        },
        code,
        actions,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_changes_come_first_and_recommendations_last() {
        let codes = ["LONE_OWNER", "ALL_PEERS_OFFLINE", "NEW_CODE", "MASS_CHANGES"];
        let mut findings = codes.map(|code| {
            of_warning(&Warning {
                code: code.to_owned(),
                ..Warning::default()
            })
        });
        sort(&mut findings);
        assert_eq!(Kind::Problem.count(&findings), 3);
        assert!(findings.iter().map(|it| &it.code).eq(codes.iter().rev()));
    }
}
