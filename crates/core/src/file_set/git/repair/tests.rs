use super::*;

const MAIN: &str = "refs/heads/main";

/// Commits 1 to 7 as a binary tree: the parent of `n` is `n / 2`. An index is the id of the commit that it was made for.
struct Tree;

fn id(commit: u8) -> String {
    commit.to_string().repeat(40)
}

impl Objects for Tree {
    fn is_ancestor(&self, old: &str, new: &str) -> Result<bool, RepairError> {
        Ok((0..3).any(|up| id((new.as_bytes()[0] - b'0') >> up) == old))
    }

    fn staged(&self, index: &[u8], commit: &str) -> Result<FileStates, RepairError> {
        Ok((index != commit.as_bytes())
            .then(|| (Vec::new(), index.to_vec()))
            .into_iter()
            .collect())
    }

    fn history(&self, _: &[&str]) -> Result<FileStates, RepairError> {
        Ok((1..8)
            .map(|commit| (Vec::new(), id(commit).into_bytes()))
            .collect())
    }

    fn index_of(&self, commit: &str) -> Result<Vec<u8>, RepairError> {
        Ok(commit.into())
    }
}

impl FileHistory for Repository {
    fn existed(&self, name: &str) -> bool {
        self.files.contains_key(name)
    }

    fn raced_with_table(&self, _: &str) -> bool {
        true
    }
}

/// Returns a repository on `main` with these versions, each file's winner first.
fn repository(files: impl IntoIterator<Item = (&'static str, String)>) -> Repository {
    let mut repository = Repository::default();
    for (name, text) in files.into_iter().chain([(HEAD, format!("ref: {MAIN}\n"))]) {
        let versions = repository.files.entry(name.to_owned()).or_default();
        match versions.current {
            None => versions.current = Some(text.into()),
            Some(_) => versions.losers.push(text.into()),
        }
    }
    repository
}

fn repaired(mut repository: Repository) -> Repository {
    for (name, bytes) in repository.repair(&Tree, &repository).unwrap() {
        repository.files.entry(name).or_default().current = Some(bytes);
    }
    repository
        .files
        .values_mut()
        .for_each(|versions| versions.losers.clear());
    repository
}

#[test]
fn any_three_tips_loose_or_packed_stay_reachable_and_the_index_matches_the_branch() {
    for case in 0..14_u32.pow(3) {
        let sides = [1, 14, 196]
            .map(|digit| (case / digit % 14) as u8)
            .map(|side| (id(side / 2 + 1), side % 2 == 0));
        let after = repaired(repository(sides.iter().flat_map(|(tip, is_packed)| {
            let branch = if *is_packed {
                (PACKED_REFS, format!("{tip} {MAIN}\n"))
            } else {
                (MAIN, format!("{tip}\n"))
            };
            [branch, (INDEX, tip.clone())]
        })));
        let mut visible = BTreeMap::new();
        for (name, id) in after.refs() {
            visible.entry(name).or_insert(id);
        }
        for (tip, _) in &sides {
            assert!(
                visible.values().any(|id| Tree.is_ancestor(tip, id).unwrap()),
                "{sides:?}"
            );
        }
        assert_eq!(after.current(INDEX), Some(visible[MAIN].as_bytes()), "{sides:?}");
        assert_eq!(after.rescue_refs().len(), visible.len() - 1);
        assert_eq!(after.repair(&Tree, &after), Ok(Vec::new()), "{sides:?}");
    }
}

#[test]
fn staged_work_beats_a_refreshed_index() {
    let after = repaired(repository([
        (MAIN, id(2)),
        (INDEX, id(2)),
        (INDEX, "new work".to_owned()),
    ]));
    assert_eq!(after.current(INDEX), Some(&b"new work"[..]));
}

#[test]
fn a_malformed_version_is_left_to_the_user() {
    for name in [MAIN, PACKED_REFS] {
        let broken = repository([
            (name, String::new()),
            (name, format!("{} hooks/pre-commit\n", id(1))),
        ]);
        assert_eq!(
            broken.repair(&Tree, &broken),
            Err(RepairError::Malformed(name.to_owned()))
        );
    }
}

#[test]
fn a_packed_branch_does_not_stay_above_or_below_another() {
    let (outer, inner) = ("refs/heads/x", "refs/heads/x/y");
    let packed = |name: &str, commit| (PACKED_REFS, format!("{} {name}\n", id(commit)));
    for (files, stays, rescued) in [
        ([packed(outer, 2), packed(inner, 3)], inner, 2),
        ([packed(outer, 2), (inner, id(3))], inner, 2),
        ([(outer, id(2)), packed(inner, 3)], outer, 3),
    ] {
        let after = repaired(repository(files));
        let rescue = format!("{outer}-conflict-{}", &id(rescued)[..8]);
        let names: BTreeSet<&str> = after.refs().map(|(name, _)| name).collect();
        assert_eq!(names, [stays, &rescue].into());
        assert_eq!(after.repair(&Tree, &after), Ok(Vec::new()));
    }
}

#[test]
fn the_index_of_a_checkout_that_lost_is_replaced() {
    let mut repository = repository([(MAIN, id(2)), ("refs/heads/x", id(3)), (INDEX, id(3))]);
    let head = repository.files.get_mut(HEAD).unwrap();
    head.losers.push(b"ref: refs/heads/x\n".to_vec());
    assert_eq!(repaired(repository).current(INDEX), Some(id(2).as_bytes()));
}

#[test]
fn head_follows_a_branch_that_lost_its_name() {
    let inner = "refs/heads/main/x";
    let packed = |name: &str, commit| (PACKED_REFS, format!("{} {name}\n", id(commit)));
    let mut displaced = repository([(inner, id(3)), (INDEX, id(3))]);
    displaced
        .files
        .entry(MAIN.to_owned())
        .or_default()
        .losers
        .push(id(2).into());
    for before in [
        displaced,
        repository([packed(MAIN, 2), (inner, id(3)), (INDEX, id(3))]),
    ] {
        let after = repaired(before);
        assert_eq!(after.target(HEAD), "refs/heads/main-conflict-22222222");
        assert_eq!(after.current(INDEX), Some(id(2).as_bytes()));
        assert_eq!(after.repair(&Tree, &after), Ok(Vec::new()));
    }
}
