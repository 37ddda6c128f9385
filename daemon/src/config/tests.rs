use std::collections::BTreeMap;
use std::fs;

use clap::{CommandFactory as _, Parser as _};
use p2p_sync_core::ids::GroupId;
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::vfs::Modes;
use tempfile::TempDir;

use super::row::Row;
use super::*;

mod reference;
mod web_ui;

struct Case {
    dir: TempDir,
    vars: BTreeMap<String, std::ffi::OsString>,
}

impl Case {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let vars = BTreeMap::from([("HOME".to_owned(), dir.path().join("home").into())]);
        Self { dir, vars }
    }

    fn var(mut self, name: &str, value: &str) -> Self {
        self.vars.insert(name.to_owned(), value.into());
        self
    }

    fn file(self, text: impl AsRef<[u8]>) -> Self {
        let dir = self.dir.path().join("home/.config/p2p-sync");
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("config.toml"), text).unwrap();
        self
    }

    fn resolve(&self, args: &str) -> Result<Settings, ConfigError> {
        let words = ["p2p_sync_daemon"].into_iter().chain(args.split_whitespace());
        let environment = Environment {
            vars: self.vars.clone(),
            current_dir: self.dir.path().canonicalize().unwrap(),
            uid: 1000,
            host_name: "atlas".into(),
        };
        Settings::resolve_in(&Cli::try_parse_from(words).unwrap(), &environment)
    }

    /// Returns the mistakes in the file, one a line, without the file's own path.
    fn mistakes(&self) -> String {
        let file = self
            .dir
            .path()
            .canonicalize()
            .unwrap()
            .join("home/.config/p2p-sync/config.toml");
        let text = self.resolve("").unwrap_err().to_string();
        let shown = self.dir.path().join("home/.config/p2p-sync/config.toml");
        text.replace(&format!("{}:", shown.display()), "")
            .replace(&format!("{}:", file.display()), "")
    }
}

fn listen(settings: &Settings) -> Vec<String> {
    settings
        .listen
        .addresses
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn a_ticket_comes_from_the_environment_unless_the_command_line_has_one() {
    let ticket = |secret| Ticket::new(GroupId::new([7; 32]), [secret; 32], []).to_string();
    let join = |variable: &str, args: &str| {
        let settings = Case::new().var("P2P_SYNC_JOIN", variable).resolve(args);
        settings.map(|settings| settings.join.map(|ticket| ticket.to_string()))
    };
    assert_eq!(join(&ticket(1), "").unwrap(), Some(ticket(1)));
    let option = format!("--join {}", ticket(2));
    assert_eq!(join(&ticket(1), &option).unwrap(), Some(ticket(2)));
    assert_eq!(join("", "").unwrap(), None);
    assert!(matches!(join("p2ps1x", ""), Err(ConfigError::Ticket(_))));
}

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn the_default_folder_is_sync_folder_in_the_current_directory() {
    let case = Case::new();
    let settings = case.resolve("").unwrap();
    let here = case.dir.path().canonicalize().unwrap();
    assert_eq!(settings.folder, here.join("sync_folder"));
    assert_eq!((settings.name.as_str(), settings.modes), ("atlas", Modes::Full));
    assert!(settings.mdns && settings.lan_pairing && !settings.trust_lan && settings.listen.is_default);
    assert_eq!(listen(&settings), ["/ip4/0.0.0.0/tcp/22010", "/ip6/::/tcp/22010"]);
    let SocketPlace::Own { dir, name } = &settings.socket else {
        panic!()
    };
    assert_eq!(dir, Path::new("/tmp/p2p-sync-1000"));
    assert_eq!(settings.state_dir.file_name().unwrap(), &name[..16]);
    assert!(
        !settings.folder.exists() && !settings.state_dir.exists(),
        "resolving makes nothing"
    );
}

#[test]
fn an_option_comes_before_the_environment_before_the_file() {
    let file = "version = 1\n[daemon]\nname = \"file\"\nlog = \"debug\"\n[network]\nmdns = true\nlisten = [\"/ip4/1.1.1.1/tcp/1\"]\n";
    let case = Case::new().file(file);
    assert_eq!(case.resolve("").unwrap().name, "file");
    let case = case
        .var("P2P_SYNC_DAEMON__NAME", "env")
        .var("P2P_SYNC_NETWORK__MDNS", "false");
    let settings = case.resolve("").unwrap();
    assert_eq!(
        (settings.name.as_str(), settings.log.as_str(), settings.mdns),
        ("env", "debug", false)
    );
    assert!(!case.resolve("--no-lan-pairing").unwrap().lan_pairing);
    let settings = case
        .resolve("--name flag --listen /ip4/127.0.0.1/tcp/0 --trust-lan")
        .unwrap();
    assert_eq!((settings.name.as_str(), settings.trust_lan), ("flag", true));
    assert_eq!(listen(&settings), ["/ip4/127.0.0.1/tcp/0"]);
    assert!(!settings.listen.is_default);
}

#[test]
fn lists_and_paths_come_from_the_environment_too() {
    let case = Case::new()
        .var(
            "P2P_SYNC_NETWORK__PEERS",
            "/ip4/1.1.1.1/tcp/1, /ip4/2.2.2.2/tcp/2",
        )
        .var("P2P_SYNC_FOLDER__PATH", "/srv/sync")
        .var("P2P_SYNC_SOCKET", "/run/x.sock")
        .var("P2P_SYNC_BOOT_ID", "not configuration");
    let settings = case.resolve("").unwrap();
    assert_eq!(settings.peers.len(), 2);
    let typed = case
        .resolve("--peer nas.local --peer [2001:db8::7]:4001")
        .unwrap();
    assert_eq!(
        typed.peers,
        ["/dns/nas.local/tcp/22010", "/ip6/2001:db8::7/tcp/4001"]
    );
    assert_eq!(settings.folder, Path::new("/srv/sync"));
    assert_eq!(settings.socket, SocketPlace::Named("/run/x.sock".into()));
    let case = case
        .var("P2P_SYNC_FOLDER__IGNORE", "[ab]*, *.tmp")
        .var("P2P_SYNC_NOTIFY__COMMAND", "[\"wall\", \"so, {}\"]");
    let settings = case.resolve("").unwrap();
    assert_eq!(settings.ignore, ["[ab]*", "*.tmp"]);
    assert_eq!(settings.notify_command, ["wall", "so, {}"]);
    let case = case.var("P2P_SYNC_CONTROL__SOCKET", "/run/y.sock");
    assert_eq!(
        case.resolve("").unwrap().socket,
        SocketPlace::Named("/run/y.sock".into())
    );
    assert_eq!(
        case.resolve("--socket /z").unwrap().socket,
        SocketPlace::Named("/z".into())
    );
}

#[test]
fn unknown_keys_are_all_named_with_line_and_suggestion() {
    let case = Case::new().file("verzion = 1\n[daemon]\nnam = \"x\"\n[network]\n  mdnss = true\n[netwrk]\n");
    assert_eq!(
        case.mistakes(),
        "1:1: unknown key 'verzion'; did you mean 'version'?\n\
         3:1: unknown key 'nam'; did you mean 'name'? (in [daemon])\n\
         5:3: unknown key 'mdnss'; did you mean 'mdns'? (in [network])\n\
         6:2: unknown section 'netwrk'; did you mean 'network'?"
    );
}

#[test]
fn wrong_values_and_syntax_are_named_with_their_line() {
    assert!(
        Case::new()
            .file("[network]\nmdns = \"yes\"\n")
            .mistakes()
            .starts_with("2:8: invalid type")
    );
    assert!(
        Case::new()
            .file("[folder]\nmodes = \"some\"\n")
            .mistakes()
            .contains("full")
    );
    assert!(
        Case::new()
            .file("[daemon\nname = 1\n")
            .mistakes()
            .starts_with("1:")
    );
    assert!(
        Case::new()
            .file("version = 2\n")
            .mistakes()
            .contains("unsupported version 2")
    );
    assert!(
        Case::new()
            .file("daemon = 1\n")
            .mistakes()
            .contains("write [daemon]")
    );
}

#[test]
fn wrong_values_are_all_named_with_their_place() {
    let case = Case::new().file(
        "[folder]\nmodes = \"some\"\nmin_free = \"much\"\nignore = [\"ok\", \"\"]\n\
         [network]\npeers = [\"nas.local\", \"\", \"\"]\nmdns = yes\n[versions]\nkeep = \"ever\"\n",
    );
    let mistakes = case.mistakes();
    let places: Vec<&str> = mistakes
        .lines()
        .filter_map(|line| line.split(": ").next())
        .collect();
    assert_eq!(
        places,
        ["2:9", "3:12", "4:17", "6:23", "6:27", "7:8", "9:8"],
        "{mistakes}"
    );
}

#[test]
fn a_value_that_is_replaced_need_not_make_sense() {
    let case = Case::new().file("[folder]\nmin_free = \"much\"\n");
    let case = case.var("P2P_SYNC_FOLDER__MIN_FREE", "2%");
    assert_eq!(case.resolve("").unwrap().min_free, Reserve::Percent(2));
    let case = case
        .var("P2P_SYNC_FOLDER__MIN_FREE", "more")
        .var("P2P_SYNC_VERSIONS__KEEP", "ever");
    let error = case.resolve("").unwrap_err().to_string();
    let keys: Vec<&str> = error.lines().filter_map(|line| line.split(": ").next()).collect();
    assert_eq!(keys, ["folder.min_free", "versions.keep"], "{error}");
}

#[test]
fn unknown_and_wrong_variables_are_errors() {
    let text = |name, value| Case::new().var(name, value).resolve("").unwrap_err().to_string();
    assert_eq!(
        text("P2P_SYNC_DAEMON__NAMEE", "x"),
        "P2P_SYNC_DAEMON__NAMEE: unknown key 'namee'; did you mean 'name'?"
    );
    assert!(text("P2P_SYNC_DEMON__NAME", "x").contains("did you mean 'daemon'?"));
    assert!(text("P2P_SYNC_NETWORK__MDNS", "yes").contains("expected true or false"));
}

#[test]
fn values_that_make_no_sense_are_refused() {
    let case = Case::new();
    let key = |args: &str| match case.resolve(args).unwrap_err() {
        ConfigError::Value { key, .. } => key,
        other => panic!("{other}"),
    };
    assert_eq!(key("--listen 127.0.0.1:port"), "network.listen");
    assert_eq!(key("--peer /ip4/x"), "network.peers");
    assert_eq!(key("--state-dir sync_folder/state"), "daemon.state_dir");
    let case = case.var("P2P_SYNC_FOLDER__MIN_FREE", "2%");
    assert_eq!(case.resolve("").unwrap().min_free, Reserve::Percent(2));
    let case = case.var("P2P_SYNC_FOLDER__MIN_FREE", "much");
    assert!(matches!(
        case.resolve("").unwrap_err(),
        ConfigError::Value {
            key: "folder.min_free",
            ..
        }
    ));
    let case = case.var("P2P_SYNC_FOLDER__MIN_FREE", "1GiB");
    assert!(matches!(
        case.resolve("--join p2ps1x"),
        Err(ConfigError::Ticket(_))
    ));
    assert!(matches!(
        case.resolve("--config missing.toml"),
        Err(ConfigError::Read { .. })
    ));
    let long = format!("--socket /{}", "s".repeat(107));
    assert!(matches!(
        case.resolve(&long),
        Err(ConfigError::Paths(PathsError::SocketTooLong { .. }))
    ));
}

#[test]
fn the_packaged_file_is_accepted_with_all_its_examples() {
    let text = include_str!("../../../packaging/config.toml");
    let uncommented: String = text
        .lines()
        .map(|l| {
            l.strip_prefix("#")
                .filter(|l| !l.starts_with(' '))
                .unwrap_or(l)
                .to_owned()
                + "\n"
        })
        .collect();
    for text in [text, &uncommented] {
        let settings = Case::new().file(text).resolve("").unwrap();
        assert_eq!(settings.folder, Path::new("/srv/sync"));
        assert_eq!(settings.state_dir, Path::new("/var/lib/p2p-sync/state"));
    }
}

#[test]
fn the_first_start_names_folder_device_socket_and_next_steps() {
    let case = Case::new();
    let words = |args: &str, socket: &str| {
        print_first_start(&case.resolve(args).unwrap(), "0a0a0a", Path::new(socket))
    };
    let text = words("", "/tmp/p2p-sync-1000/control.sock");
    for part in [
        "sync_folder",
        "0a0a0a",
        "control.sock",
        " syncctl invite create",
        "syncctl join TICKET",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(words("--socket /s.sock", "/s.sock").contains("syncctl --socket /s.sock invite create"));
    assert!(words("", "/tmp/p2p-sync-1000/12.sock").contains("sync_folder invite create"));
    assert_eq!(shell_word(Path::new("/a b'c")), "'/a b'\\''c'");
}

#[test]
fn the_summary_ends_with_ok() {
    let text = Case::new().resolve("").unwrap().summary();
    assert!(
        text.contains("folder.modes            full\n") && text.ends_with("OK\n"),
        "{text}"
    );
}

#[test]
fn ignore_patterns_come_from_the_file_and_bad_ones_are_named_with_their_place() {
    let case = Case::new().file("[folder]\ndefault_ignores = false\nignore = [\"*.part\", \"!x\"]\n");
    let settings = case.resolve("").unwrap();
    assert!(!settings.default_ignores);
    assert_eq!(settings.ignore, ["*.part", "!x"]);
    assert!(settings.summary().contains("folder.ignore           *.part !x\n"));
    let case = Case::new().var("P2P_SYNC_FOLDER__IGNORE", "a, b[");
    let error = case.resolve("").unwrap_err().to_string();
    assert!(
        error.starts_with("folder.ignore: \"b[\" is not a valid pattern: "),
        "{error}"
    );
    let case = Case::new().file("[folder]\nignore = [\n  \"ok\",\n  \"x[\",\n  \"\",\n]\n");
    let mistakes = case.mistakes();
    let lines: Vec<&str> = mistakes.lines().collect();
    assert!(
        lines[0].starts_with("4:3: \"x[\" is not a valid pattern: "),
        "{mistakes}"
    );
    assert_eq!(lines[1..], ["5:3: the pattern is empty"]);
}

#[test]
fn programs_that_merge_files_have_a_pattern_a_name_and_a_place_out_of_reach() {
    let case = Case::new().file(
        "[folder]\npath = \"/srv/sync\"\n[folder.merge_with]\n\"*.odt\" = [\"merge odt\", \"{ours}\"]\n\
         \"/keys/*.kdbx\" = [\"~/bin/merge\"]\n",
    );
    let programs = case.resolve("").unwrap().merge_with;
    assert_eq!(programs["*.odt"], ["merge odt", "{ours}"]);
    let home = case.dir.path().join("home/bin/merge").display().to_string();
    assert_eq!(programs["/keys/*.kdbx"], [home]);
    let case = case.var("P2P_SYNC_FOLDER__MERGE_WITH", "{ \"*\" = [\"a,b\"] }");
    assert_eq!(case.resolve("").unwrap().merge_with["*"], ["a,b"]);
    for (value, why) in [
        ("{ \"x[\" = [\"a\"] }", "\"x[\" is not a valid pattern: "),
        ("{ \"!x\" = [\"a\"] }", "\"!x\" matches no file"),
        ("{ \"x\" = [] }", "\"x\" has no program"),
        (
            "{ \"x\" = [\"/srv/sync/a\"] }",
            "/srv/sync/a is in the synced folder",
        ),
    ] {
        let file = format!("[folder]\npath = \"/srv/sync\"\nmerge_with = {value}\n");
        let error = Case::new().file(file).resolve("").unwrap_err().to_string();
        assert!(error.contains(why), "{value}: {error}");
    }
    let case = Case::new().var("P2P_SYNC_FOLDER__MERGE_WITH", "merge");
    let error = case.resolve("").unwrap_err().to_string();
    assert!(error.contains("expected { "), "{error}");
}

#[test]
fn a_tilde_is_the_home_directory_wherever_a_path_is_configured() {
    let case = Case::new();
    let home = case.dir.path().join("home");
    fs::create_dir(&home).unwrap();
    let real = home.canonicalize().unwrap();
    let settings = case
        .resolve("--sync-dir=~/Sync --state-dir=~/state --socket=~/s.sock")
        .unwrap();
    assert_eq!(settings.folder, real.join("Sync"));
    assert_eq!(settings.state_dir, real.join("state"));
    assert_eq!(settings.socket, SocketPlace::Named(home.join("s.sock")));
    assert_eq!(settings.notes, [] as [&str; 0]);
    let case = case.file("[folder]\npath = \"$HOME/Sync\"\n");
    assert_eq!(case.resolve("").unwrap().folder, real.join("Sync"));
    let case = case.var("P2P_SYNC_FOLDER__PATH", "~/photos");
    assert_eq!(case.resolve("").unwrap().folder, real.join("photos"));
    fs::write(home.join("own.toml"), "[daemon]\nname = \"own\"\n").unwrap();
    assert_eq!(case.resolve("--config=~/own.toml").unwrap().name, "own");
}

#[test]
fn what_an_earlier_version_kept_in_a_directory_called_tilde_is_pointed_at() {
    let case = Case::new();
    fs::create_dir_all(case.dir.path().join("~/Sync")).unwrap();
    let notes = case.resolve("--sync-dir=~/Sync").unwrap().notes;
    assert!(notes[0].contains("--sync-dir ./~/Sync"), "{notes:?}");
    let settings = case.resolve("--sync-dir=./~/Sync").unwrap();
    assert!(settings.folder.ends_with("~/Sync") && settings.notes.is_empty());
}

#[test]
fn a_file_is_read_however_windows_saved_it_or_its_line_is_named() {
    let text = "\u{feff}version = 1\r\n[daemon]\r\nname = \"B\u{fc}ro\"\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes().to_vec(), utf16] {
        assert_eq!(Case::new().file(bytes).resolve("").unwrap().name, "B\u{fc}ro");
    }
    let code_page = b"version = 1\r\n[daemon]\r\nname = \"B\xfcro\"\r\n";
    assert_eq!(
        Case::new().file(code_page).mistakes(),
        "3: not UTF-8; save the file as UTF-8"
    );
}

#[test]
fn characters_that_only_look_right_are_named() {
    for (text, hint) in [
        ("[daemon]\nname = \u{201c}atlas\u{201d}\n", "U+201C with \""),
        ("[daemon]\nname\u{a0}= \"atlas\"\n", "U+00A0 with a plain space"),
    ] {
        let mistakes = Case::new().file(text).mistakes();
        assert!(
            mistakes.starts_with("2:") && mistakes.contains(hint),
            "{mistakes}"
        );
    }
    let good = Case::new().file("[daemon]\nname = \"\u{201c}atlas\u{201d}\"\n");
    assert_eq!(good.resolve("").unwrap().name, "\u{201c}atlas\u{201d}");
}

#[test]
fn the_configuration_in_force_is_shown_whole_and_reads_back_as_the_same() {
    let defaults = Case::new();
    let chosen = Case::new().file(
        "[folder]\nmodes = \"exec\"\nignore = [\"a b\", '\\#x\"']\nmin_free = \"2%\"\n[control]\nsocket = \"/s\"\n\
         group = \"adm\"\n[network]\nlisten = [\"/ip4/127.0.0.1/tcp/0\"]\nlan_pairing = false\n\
         [versions]\nkeep = \"90min\"\nmax_size = \"1GiB\"\n[lock]\nautomatic = false\ndocuments = false\n\
         [web]\nlisten = \"[::]:8443\"\ntls = true\ncert = \"c.pem\"\nkey = \"k.pem\"\nadd_folders = false\n\
         public_urls = [\"https://Sync.example.org/\"]\ntrusted_proxies = [\"::1\", \"10.0.0.0/8\"]\n\
         [folder.merge_with]\n\"*.x y\" = [\"merge\", \"{base} \\\"\"]\n",
    );
    for case in [defaults, chosen] {
        let settings = case.resolve("--sync-dir elsewhere").unwrap();
        let (summary, file) = (settings.summary(), settings.to_file());
        for row in Row::in_file() {
            let (key, name) = (row.key, row.name());
            assert!(summary.lines().any(|l| l.split(' ').next() == Some(key)), "{key}");
            let line = |l: &str| l.trim_start_matches('#').starts_with(&format!("{name} = "));
            assert!(file.lines().any(line), "{key} in {file}");
        }
        let case = case.file(&file);
        let with_flag = case.resolve("--sync-dir elsewhere").unwrap();
        assert_eq!(with_flag.folders, settings.folders);
        let again = case.resolve("").unwrap();
        let mut expected = Settings {
            file: again.file.clone(),
            ..settings
        };
        // The flag also tells this daemon's folder list from those of the user's other daemons.
        expected.folders.registry.clone_from(&again.folders.registry);
        expected.folders.anchor.clone_from(&again.folders.anchor);
        assert_eq!(again, expected, "{file}");
    }
}

#[test]
fn a_certificate_needs_its_key_and_tls() {
    let resolve = |keys: &str| {
        Case::new()
            .file(format!("[web]\ncert = \"/cert.pem\"\n{keys}"))
            .resolve("")
    };
    assert!(resolve("").unwrap_err().to_string().contains("also set web.key"));
    assert!(resolve("key = \"/key.pem\"").is_ok());
    assert!(resolve("key = \"/key.pem\"\ntls = false").is_err());
}

#[test]
fn a_reload_applies_only_the_keys_that_reload() {
    let started = Case::new()
        .file("[versions]\nkeep = \"6m\"\nown_saves = \"3\"\n")
        .resolve("")
        .unwrap();
    let next = "[versions]\nmax_size = \"25\"\n[limit]\nupload = \"1MB/s\"\n[network]\nrelay = false\n";
    let now = started.reloaded(&Case::new().file(next).resolve("").unwrap());
    assert_eq!(
        now.differences(&started),
        ["limit.upload", "versions.keep", "versions.max_size"]
    );
    assert!(
        now.ambiguous
            .into_keys()
            .eq(["versions.max_size", "versions.own_saves"])
    );
}

#[test]
fn a_log_that_cannot_be_is_passed_over_and_named() {
    let case = Case::new().file("[daemon]\nlog = \"warning\"\n");
    let settings = case.resolve("").unwrap();
    assert_eq!(settings.log, "info");
    assert!(settings.passed_over[0].starts_with("daemon.log: expected error, warn"));
    let settings = case.var("P2P_SYNC_LOG", "debug").resolve("").unwrap();
    assert_eq!((settings.log.as_str(), settings.passed_over.len()), ("debug", 0));
}
