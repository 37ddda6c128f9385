//! Checks the commits that changed the limits.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::figures::Figures;

/// Describes the commits that raise a limit in `file`, and either change other files or have no body. A source archive has no
/// history to check.
pub(super) fn unexplained_raises(repository: &Path, file: &str) -> Result<Vec<String>> {
    let git = |args: &[&str]| git(repository, args);
    let mut findings = Vec::new();
    if git(&["rev-parse", "HEAD"]).is_err() {
        return Ok(findings);
    }
    let limits = |commit: &str| {
        let text = git(&["cat-file", "blob", &format!("{commit}:{file}")]).ok();
        text.map(|text| text.parse::<Figures>()).transpose()
    };
    for commit in git(&["rev-list", "--full-history", "HEAD", "--", file])?.lines() {
        // Each limit of a merge may come from another parent.
        let mut old = Figures::default();
        for parent in git(&["rev-parse", &format!("{commit}^@")])?.lines() {
            for (key, figure) in limits(parent)?.unwrap_or_default().0 {
                let limit = old.0.entry(key).or_default();
                *limit = figure.max(*limit);
            }
        }
        let raised = limits(commit)?.unwrap_or_default().raised_from(&old);
        if raised.is_empty() {
            continue;
        }
        let changed = git(&[
            "diff-tree",
            "-r",
            "--root",
            "--no-commit-id",
            "--name-only",
            commit,
        ])?;
        let message = git(&["rev-list", "-1", "--no-commit-header", "--format=%B", commit])?;
        // The first commit of a shallow clone seems to add every file.
        let is_first = git(&["rev-parse", &format!("{commit}^")]).is_err();
        if !is_first && (changed.trim() != file || !message.trim().contains("\n\n")) {
            findings.push(format!("{commit}: {}", raised.join(", ")));
        }
    }
    Ok(findings)
}

fn git(repository: &Path, args: &[&str]) -> Result<String> {
    // A source archive may be unpacked inside an unrelated repository.
    let output = Command::new("git")
        .current_dir(repository)
        .args(["--git-dir=.git", "--work-tree=."])
        .args(args)
        .output()
        .context("Running git")?;
    ensure!(output.status.success(), "git {args:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn a_raise_among_other_changes_or_without_a_reason_is_found() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let dir = dir.path();
    assert_eq!(unexplained_raises(dir, "limits")?, [""; 0]);
    if git(dir, &["--version"]).is_err() {
        println!("Skipped: there is no git");
        return Ok(());
    }
    git(dir, &["init"])?;
    let settings = "[user]\nname = test\nemail = test@example.org\n[commit]\ngpgSign = false\n[core]\nhooksPath = none\n";
    fs::write(dir.join(".git/config"), settings)?;
    for (limit, code, message, findings) in [
        (10, "a", "Begin", 0),
        (9, "b", "Lower with the code", 0),
        (11, "b", "Raise\n\nThe reason.", 0),
        (12, "b", "Raise without a reason", 1),
        (13, "c", "Raise with the code\n\nThe reason.", 2),
    ] {
        fs::write(dir.join("limits"), format!("crate a {limit}\n"))?;
        fs::write(dir.join("code"), code)?;
        git(dir, &["add", "--force", "limits", "code"])?;
        git(dir, &["commit", "-m", message])?;
        assert_eq!(unexplained_raises(dir, "limits")?.len(), findings, "{message}");
    }
    Ok(())
}
