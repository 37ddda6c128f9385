//! The layers of the engine: each is implemented in one directory, and names and imports only those below it.

mod driving;
mod imports;
mod types;

use anyhow::Result;

use crate::source::{self, none};

/// The types that the engine consists of, from the lowest layer to the highest; those of one layer do not know each other.
const LAYERS: [&[&str]; 8] = [
    &["Store"],
    &["Context"],
    &["Replica"],
    &["GlobalState"],
    &["Folder"],
    &["Peers"],
    &["Joining", "Holding", "Election", "Voting"],
    &["Parts"],
];

pub(crate) const ENGINE: &str = "crates/core/src/engine";

/// The engine's top-level modules from the lowest to the highest; those of one rank do not import each other.
const MODULES: [&[&str]; 11] = [
    &["io", "codec", "timers"],
    &["context"],
    &["replica"],
    &["lineage"],
    &["merging", "rewind"],
    &["global"],
    &["folder"],
    &["peers"],
    &["membership", "locks"],
    &["coordinator"],
    &["api"],
];

/// The module that contains the definition and all `impl` blocks of a type. `SyncEngine` is defined in `engine.rs`.
const HOMES: [(&str, &str); 12] = [
    ("Store", "context"),
    ("Context", "context"),
    ("Replica", "replica"),
    ("GlobalState", "global"),
    ("Folder", "folder"),
    ("Peers", "peers"),
    ("Joining", "membership"),
    ("Holding", "locks"),
    ("Election", "locks"),
    ("Voting", "locks"),
    ("Parts", "coordinator"),
    ("SyncEngine", "api"),
];

#[test]
fn each_layer_is_implemented_in_its_directory() -> Result<()> {
    none("Move these to their layer's directory", &check(misplaced)?)
}

#[test]
fn imports_between_directories_point_down() -> Result<()> {
    none(
        "An engine module imports only from lower modules, by their own paths",
        &check(upward_imports)?,
    )
}

#[test]
fn the_coordinator_has_no_limits_timers_or_error_texts() -> Result<()> {
    none(
        "Move these decisions to the layer that owns them",
        &check(decisions)?,
    )
}

#[test]
fn a_decision_in_the_coordinator_is_found() {
    for line in [
        "const MAX_DIAL: usize = 64;",
        "self.peers.round = Some(cx.now.boot.after(ROUND));",
        "if cx.now.boot >= attempt.until {",
        "let jitter = cx.random.below(10);",
        "return Err(CommandError::Invalid(text));",
    ] {
        assert_eq!(decisions(&["coordinator", "locks"], line).len(), 1, "{line}");
        assert_eq!(decisions(&["peers", "exchange"], line), [], "{line}");
    }
    assert_eq!(decisions(&["coordinator"], "self.peers.meet(cx.now.boot);"), []);
}

#[test]
fn timers_encodings_and_unknown_values_each_have_one_module() -> Result<()> {
    none("Use the module that is named", &check(scattered)?)
}

#[test]
fn a_timer_encoding_or_sentinel_elsewhere_is_found() {
    for line in [
        "now.after(Duration::from_secs(2))",
        "infallible(e.u64(1));",
        "row.fingerprint.ino == 0",
    ] {
        assert_eq!(scattered(&["folder"], line).len(), 1, "{line}");
    }
    assert_eq!(scattered(&["folder"], "Duration::from_millis(left)"), []);
}

#[test]
fn a_misplaced_impl_is_found() {
    for line in [
        "impl Folder {",
        "impl super::Folder {",
        "impl<'a> Default for Store<'a> {",
        "pub(super) struct Parts {",
    ] {
        assert_eq!(misplaced(&["peers", "fetch"], line).len(), 1, "{line}");
    }
    for line in [
        "impl Peers {",
        "impl From<Folder> for Peer {",
        "impl FolderMode {",
    ] {
        assert_eq!(misplaced(&["peers", "fetch"], line), [], "{line}");
    }
}

#[test]
fn an_upward_import_is_found() {
    for line in [
        "use crate::engine::coordinator::Parts;",
        "use crate::engine::membership::Joining;",
        "use crate::engine::{Context, io::Output};",
        "use crate::engine::SyncEngine;",
        "use crate::engine::{codec, coordinator};",
        "    super::super::api::recovery::step();",
    ] {
        assert_eq!(upward_imports(&["locks", "voting"], line).len(), 1, "{line}");
    }
    for line in [
        "use crate::engine::peers::Peers;",
        "use super::holding::Holding;",
        "use crate::engine::{codec, timers};",
        "pub(in crate::engine) fn vote() {} // See crate::engine::api.",
    ] {
        assert_eq!(upward_imports(&["locks", "voting"], line), [], "{line}");
    }
    assert_eq!(upward_imports(&["locks"], "use super::api::recovery;").len(), 1);
    assert_eq!(upward_imports(&["unlisted"], "").len(), 1);
}

#[test]
fn parts_of_the_engine_name_only_those_below_them() -> Result<()> {
    none(
        "Calls between the layers of the engine go one way",
        &check(|_, text| upward(text))?,
    )
}

#[test]
fn a_call_upward_is_found_and_one_downward_is_not() {
    let folder = |line: &str| format!("impl Folder {{\n    {line}\n}}\nimpl Parts {{\n    {line}\n}}\n");
    assert_eq!(upward(&folder("fn f(global: &GlobalState) {}")), []);
    assert_eq!(
        upward(&folder("fn f(peers: &Peers) {}")),
        [(2, "Folder names Peers".to_owned())]
    );
    assert_eq!(
        upward("pub(super) struct Holding {\n    voting: Voting,\n}\n"),
        [(2, "Holding names Voting".to_owned())]
    );
}

/// A line number, and what is wrong there.
type Finding = (usize, String);

/// Applies a rule to the module path and the text of every file of the engine.
fn check(mut rule: impl FnMut(&[&str], &str) -> Vec<Finding>) -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for path in source::rust_files(ENGINE)? {
        let module = path.strip_prefix(ENGINE)?.with_extension("");
        let module: Vec<&str> = module.iter().filter_map(|part| part.to_str()).collect();
        for (line, what) in rule(&module, &source::read(&path)?) {
            findings.push(format!("{}:{line}: {what}", path.display()));
        }
    }
    Ok(findings)
}

/// Returns the definitions and `impl` blocks of layers that belong in another directory.
fn misplaced(module: &[&str], text: &str) -> Vec<Finding> {
    let lines = source::without_tests(text).into_iter();
    let found = lines.filter_map(|(number, line)| {
        let name = begun(line)?;
        let (_, home) = HOMES.iter().find(|(layer, _)| *layer == name)?;
        (*home != module[0]).then(|| (number, format!("{name} belongs in {home}")))
    });
    found.collect()
}

/// Returns the lines of the coordinator that set a limit, compute with time, draw a random number or word a refusal.
fn decisions(module: &[&str], text: &str) -> Vec<Finding> {
    const SIGNS: [&str; 10] = [
        "timers::",
        "const ",
        "Duration::from",
        ".after(",
        "now.boot <",
        "now.boot >",
        "<= cx.now",
        "> cx.now",
        "cx.random",
        "CommandError::Invalid",
    ];
    if module[0] != "coordinator" {
        return Vec::new();
    }
    let lines = source::without_tests(text).into_iter();
    let found = lines.filter(|(_, line)| SIGNS.iter().any(|sign| source::code(line).contains(sign)));
    found
        .map(|(number, line)| (number, line.trim().to_owned()))
        .collect()
}

/// Returns the lines with a fixed duration, hand-written CBOR, or a zero that stands for an unknown part of a fingerprint.
fn scattered(module: &[&str], text: &str) -> Vec<Finding> {
    let home = |code: &str| {
        let mut arguments = code
            .split("Duration::from_")
            .skip(1)
            .filter_map(|rest| rest.split_once('('));
        let is_zero = |field| {
            [" == 0", " != 0", " = 0;", ": 0,"]
                .iter()
                .any(|zero| code.contains(&format!("{field}{zero}")))
        };
        if arguments.any(|(_, value)| value.starts_with(|c: char| c.is_ascii_digit())) {
            Some("timers")
        } else if code.contains("infallible(") || code.contains("Decoder") {
            Some("codec")
        } else {
            ["ino", "mode", "ctime_ns"]
                .into_iter()
                .any(is_zero)
                .then_some("tree::stat")
        }
    };
    if module.ends_with(&["tests"]) {
        return Vec::new();
    }
    let lines = source::without_tests(text).into_iter();
    let found = lines.filter_map(|(number, line)| Some((number, home(source::code(line))?.to_owned())));
    found.filter(|(_, home)| home != module[0]).collect()
}

/// Returns the paths that lead to a module of the same or a higher rank, or to a re-export in `engine.rs`, which could hide one.
fn upward_imports(module: &[&str], text: &str) -> Vec<Finding> {
    let rank = |name: &str| MODULES.iter().position(|modules| modules.contains(&name));
    let own = module[0];
    let Some(own_rank) = rank(own) else {
        return vec![(1, format!("{own} is not listed in MODULES"))];
    };
    let is_allowed = |target: &str| {
        target == own
            || (own, target) == ("api", "SyncEngine")
            || rank(target).is_some_and(|other| other < own_rank)
    };
    let roots = ["engine::".to_owned(), "super::".repeat(module.len())];
    let mut findings = Vec::new();
    for (number, line) in source::without_tests(text) {
        let paths = roots
            .iter()
            .flat_map(|root| source::code(line).split(root.as_str()).skip(1));
        let are_allowed = |path: &str| match path.strip_prefix('{') {
            Some(names) => names.split(", ").map(first_word).all(is_allowed),
            None => is_allowed(first_word(path)),
        };
        for path in paths.filter(|path| !are_allowed(path)) {
            findings.push((number, format!("{own} imports engine::{path}")));
        }
    }
    findings
}

/// Returns where a struct, or its methods, name a type of its own layer or of one above.
fn upward(text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut inside = None;
    for (number, line) in source::without_tests(text) {
        if line.starts_with('}') {
            inside = None;
        } else if let Some(name) = begun(line) {
            inside = rank(name).map(|rank| (name, rank));
        } else if let Some((name, layer)) = inside {
            let words = source::code(line).split(|c: char| !c.is_alphanumeric() && c != '_');
            let above = words.filter(|word| *word != name && rank(word).is_some_and(|other| other >= layer));
            findings.extend(above.map(|other| (number, format!("{name} names {other}"))));
        }
    }
    findings
}

fn rank(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&name))
}

/// Returns the type whose fields or methods begin on a line.
fn begun(line: &str) -> Option<&str> {
    let head = source::code(line).strip_suffix(" {")?;
    let path = if head.starts_with("impl ") || head.starts_with("impl<") {
        let after = |separator| head.split_once(separator).map(|(_, rest)| rest);
        after(" for ")
            .or_else(|| head.strip_prefix("impl "))
            .or_else(|| after("> "))?
    } else {
        head.split_once("struct ")?.1
    };
    path.split('<').next()?.rsplit("::").next()
}

fn first_word(text: &str) -> &str {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.next().unwrap_or_default()
}
