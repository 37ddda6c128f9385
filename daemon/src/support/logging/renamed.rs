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

/// Returns a filter with current module paths.
pub(super) fn update(filter: &str) -> String {
    RENAMED.iter().fold(filter.to_owned(), |filter, (old, new)| {
        filter.replace(&format!("{CRATE}{old}"), &format!("{CRATE}{new}"))
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn former_paths_are_replaced_and_current_ones_kept() {
        let current = "warn,p2p_sync_daemon::sync::tasks::scan::full=debug,p2p_sync_daemon::network=trace";
        assert_eq!(
            update("warn,p2p_sync_daemon::scan_task::full=debug,p2p_sync_daemon::network=trace"),
            current
        );
        assert_eq!(update(current), current);
    }

    #[test]
    fn every_current_path_is_a_module() {
        for (_, new) in RENAMED {
            let file = format!("{}/src/{}.rs", env!("CARGO_MANIFEST_DIR"), new.replace("::", "/"));
            assert!(Path::new(&file).exists(), "{file}");
        }
    }
}
