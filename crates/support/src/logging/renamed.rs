//! Keeps log filters working that name a module by its path in an earlier release.

const CRATE: &str = "p2p_sync_daemon::";

/// The former and current paths of the modules that log.
const RENAMED: [(&str, &str); 11] = [
    ("configured", "program::reload"),
    ("event_loop", "sync::event_loop"),
    ("history", "sync::history"),
    ("install_task", "sync::tasks::install"),
    ("metrics", "control::metrics"),
    ("open_documents", "sync::documents"),
    ("scan_task", "sync::tasks::scan"),
    ("service_manager", "support::systemd"),
    ("speed_limits", "transfer::bandwidth"),
    ("user_program", "support::user_program"),
    ("versions_task", "sync::tasks::versions"),
];

/// The modules that are crates now. Their names start with the daemon's, so a filter for the whole daemon matches them too.
const CRATES: [&str; 4] = ["network", "store", "support", "transfer"];

/// Returns a filter with current module paths.
pub(super) fn update(filter: &str) -> String {
    let directives: Vec<String> = filter.split(',').map(with_web).collect();
    let filter = RENAMED.iter().fold(directives.join(","), |filter, (old, new)| {
        filter.replace(&format!("{CRATE}{old}"), &format!("{CRATE}{new}"))
    });
    CRATES.iter().fold(filter, |filter, name| {
        filter.replace(&format!("{CRATE}{name}"), &format!("p2p_sync_daemon_{name}"))
    })
}

/// The web UI was `control::page`, so a directive for `control` applies to it too.
fn with_web(directive: &str) -> String {
    const WEB: &str = "p2p_sync_daemon_web";
    match directive.strip_prefix(&format!("{CRATE}control")) {
        Some(level) if level.is_empty() || level.starts_with('=') => format!("{WEB}{level},{directive}"),
        _ => directive.replace(&format!("{CRATE}control::page"), WEB),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn former_paths_are_replaced_and_current_ones_kept() {
        let current = "warn,p2p_sync_daemon::sync::tasks::scan::full=debug,p2p_sync_daemon_network=trace";
        assert_eq!(
            update("warn,p2p_sync_daemon::scan_task::full=debug,p2p_sync_daemon::network=trace"),
            current
        );
        assert_eq!(update(current), current);
    }

    #[test]
    fn filters_for_the_control_service_still_select_the_web_ui() {
        assert_eq!(
            update("p2p_sync_daemon::control=info,p2p_sync_daemon::control::page::login=debug"),
            "p2p_sync_daemon_web=info,p2p_sync_daemon::control=info,p2p_sync_daemon_web::login=debug"
        );
    }

    #[test]
    fn every_current_path_is_a_module() {
        for (_, new) in RENAMED {
            let module = match new.split_once("::") {
                Some((name, rest)) if CRATES.contains(&name) => format!("crates/{name}/src/{rest}"),
                _ => format!("daemon/src/{new}"),
            };
            let file = format!(
                "{}/../../{}.rs",
                env!("CARGO_MANIFEST_DIR"),
                module.replace("::", "/")
            );
            assert!(Path::new(&file).exists(), "{file}");
        }
    }
}
