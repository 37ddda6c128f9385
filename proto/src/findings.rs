//! Classifies, orders and counts findings. `status`, `doctor`, the web UI and the metrics all use these functions, so that
//! "problem" means the same everywhere.

mod codes;

use std::cmp::Reverse;

pub use self::codes::{Code, Entry, TABLE};
use crate::v1::{Finding, Severity, Status, Warning};

/// The code of a folder that has accepted an offer, and waits for its sender.
pub const JOIN_QUEUED: &str = Code::JOIN_QUEUED.name();

/// Pairs of a code and another that covers it, so that one cause is one problem.
const COVERED_BY: &[(Code, Code)] = &[
    (Code::DISK_UNAVAILABLE, Code::FOLDER_FAILED),
    (Code::PATH_STUCK, Code::FOLDER_FAILED),
    (Code::LOCKS_UNAVAILABLE, Code::ALL_PEERS_OFFLINE),
    (Code::LOCKS_UNAVAILABLE, Code::LOCKS_BLOCKED),
];
/// The start of the fix for a warning that names no command.
const SEE_MANUAL: &str = "look up ";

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

/// Converts a status warning. The fix begins with the clause that names the first command.
#[must_use]
pub fn of_warning(Warning { code, message }: &Warning) -> Finding {
    let before_command = message.find(": syncctl ").map_or("", |at| &message[..at]);
    let (message, fix) = match before_command.rfind(". ").max(before_command.rfind("; ")) {
        Some(at) => (&message[..at], message[at + 2..].to_owned()),
        None if *code == Code::PATH_STUCK => (
            &message[..],
            "list the paths and causes: syncctl status".to_owned(),
        ),
        None => (
            &message[..],
            format!("{SEE_MANUAL}{code} in the manual (troubleshooting.md)"),
        ),
    };
    Finding {
        check: "status".to_owned(),
        severity: Entry::of(code).severity.into(),
        code: code.clone(),
        message: message.to_owned(),
        fix,
    }
}

/// Returns the message with its fix, unless that only refers to the manual.
#[must_use]
pub fn sentence(Finding { message, fix, .. }: &Finding) -> String {
    if fix.is_empty() || fix.starts_with(SEE_MANUAL) {
        return message.clone();
    }
    let mark = if fix.starts_with(char::is_uppercase) {
        '.'
    } else {
        ';'
    };
    format!("{message}{mark} {fix}")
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
                message: String::new(),
            })
        });
        sort(&mut findings);
        assert_eq!(Kind::Problem.count(&findings), 3);
        assert!(findings.iter().map(|it| &it.code).eq(codes.iter().rev()));
    }
}
