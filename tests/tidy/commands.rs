//! Checks that the commands of `syncctl` are independent.

use anyhow::Result;

use crate::source::{self, none};

#[test]
fn only_the_dispatcher_uses_a_command() -> Result<()> {
    let mut findings = Vec::new();
    for path in source::rust_files("cli/src")? {
        if path.ends_with("cli/src/main.rs") {
            continue;
        }
        let module = path.with_extension("");
        let inside: Vec<_> = module
            .strip_prefix("cli/src/cmds")
            .into_iter()
            .flatten()
            .collect();
        let text = source::read(&path)?;
        for (number, line) in source::without_tests(&text) {
            let code = source::code(line);
            let is_own = |rest: &str| {
                let name = rest.split(|c: char| !c.is_alphanumeric() && c != '_').next();
                name == inside.first().and_then(|own| own.to_str())
            };
            let leaves = !inside.is_empty() && code.contains(&"super::".repeat(inside.len()));
            if leaves || !code.split("cmds::").skip(1).all(is_own) {
                findings.push(format!("{}:{number}", path.display()));
            }
        }
    }
    none("Move what commands share out of cli/src/cmds", &findings)
}
