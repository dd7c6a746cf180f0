//! Checks the mutants (`tests/mutants`): each patch still applies, the list names the same ones, and
//! the product's own code has none.
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use crate::assert_none;
use crate::source::PRODUCT;
use crate::source::{self, File, words};

const FOLDER: &str = "tests/mutants/";

/// Applies the patches in order to a copy of the files that they change, and returns those that do
/// not apply.
fn outdated(patches: &[File], tree: &[File]) -> Vec<String> {
    let scratch = tempfile::tempdir().expect("a directory for the copy");
    let copy = scratch.path().join("copy");
    let input = scratch.path().join("patch");
    let lines = patches.iter().flat_map(|patch| patch.text.lines());
    let changed: BTreeSet<&str> = lines
        .filter_map(|line| line.strip_prefix("+++ b/"))
        .collect();
    fs::create_dir(&copy).expect("the directory is new");
    for file in tree.iter().filter(|it| changed.contains(it.path.as_str())) {
        let path = copy.join(&file.path);
        let folder = path.parent().expect("it lies in the copy");
        fs::create_dir_all(folder).expect("the directory can be written");
        fs::write(&path, &file.text).expect("the directory can be written");
    }
    let mut violations = Vec::new();
    for patch in patches {
        fs::write(&input, &patch.text).expect("the directory can be written");
        let git = Command::new("git")
            .arg("apply")
            .arg(&input)
            .current_dir(&copy)
            // Git must not take the copy for a part of a repository around it.
            .env("GIT_CEILING_DIRECTORIES", scratch.path())
            .output()
            .expect("git is installed");
        if !git.status.success() {
            let output = String::from_utf8_lossy(&git.stderr);
            violations.push(format!(
                "{}: the code that it changes is different now ({}): make the patch again, as \
                 {FOLDER}DESIGN.md says",
                patch.path,
                output.lines().next().unwrap_or_default()
            ));
        }
    }
    violations
}

/// Compares the list in `src/lib.rs` with the patches.
fn unlisted(list: &str, patches: &[File]) -> Vec<String> {
    let (_, names) = list.split_once("ALL: &[&str] = &[").unwrap_or_default();
    let (names, _) = names.split_once("];").unwrap_or_default();
    let names = names.split('"').skip(1).step_by(2);
    let listed: Vec<(String, &str)> = (1..)
        .zip(names)
        .map(|(number, name)| (format!("{FOLDER}{number:02}-{name}.patch"), name))
        .collect();
    let mut violations = Vec::new();
    for (path, name) in &listed {
        match patches.iter().find(|patch| patch.path == *path) {
            None => violations.push(format!(
                "{path} is missing, but {FOLDER}src/lib.rs names it"
            )),
            Some(patch) if !patch.text.contains(&format!("mutants::is(\"{name}\")")) => {
                violations.push(format!("{path} does not ask `mutants::is(\"{name}\")`"));
            }
            Some(_) => {}
        }
    }
    let is_listed = |patch: &&File| listed.iter().any(|(path, _)| *path == patch.path);
    for patch in patches.iter().filter(|patch| !is_listed(patch)) {
        violations.push(format!(
            "{}: {FOLDER}src/lib.rs has no such name at this place",
            patch.path
        ));
    }
    violations
}

/// Finds product code that knows mutants, or plants, as they were once called.
fn mutated(file: &File) -> Option<String> {
    let is_product = PRODUCT.iter().any(|layer| file.path.starts_with(layer));
    let is_code = file.is_rust() || file.path.ends_with("Cargo.toml");
    let names = ["mutants", "plants"];
    if !(is_product && is_code && names.iter().any(|name| file.text.contains(name))) {
        return None;
    }
    let word = words(&file.text).find(|word| names.contains(word))?;
    Some(format!(
        "{}: `{word}` belongs into a patch in {FOLDER}, not into the product",
        file.path
    ))
}

fn patches() -> Vec<File> {
    let files = source::files().into_iter();
    files
        .filter(|file| file.path.starts_with(FOLDER) && file.has_extension("patch"))
        .collect()
}

mod rules_can_fail {
    use super::*;

    const PATCH: &str = "A bug.\n\n--- a/api/src/a.rs\n+++ b/api/src/a.rs\n@@ -1,3 +1,4 @@\n one\n\
                         +mutants::is(\"early\")\n two\n three\n";

    fn file(path: &str, text: &str) -> File {
        let path = path.to_owned();
        let text = text.to_owned();
        File { path, text }
    }

    #[test]
    fn an_outdated_patch() {
        let patches = [file("tests/mutants/01-early.patch", PATCH)];
        let violations = |text: &str| outdated(&patches, &[file("api/src/a.rs", text)]);
        assert_none("good patch", &violations("one\ntwo\nthree\n"));
        let violations = violations("one\n2\nthree\n");
        assert_eq!(violations.len(), 1);
        assert!(violations[0].starts_with("tests/mutants/01-early.patch: "));
    }

    #[test]
    fn a_list_of_other_mutants() {
        let patches = [file("tests/mutants/01-early.patch", PATCH)];
        let violations = |names: &str| unlisted(&format!("ALL: &[&str] = &[{names}];"), &patches);
        assert_none("good list", &violations("\"early\""));
        assert_eq!(violations("\"early\", \"late\"").len(), 1, "no patch");
        assert_eq!(violations("").len(), 1, "not in the list");
        assert_eq!(violations("\"late\", \"early\"").len(), 3, "another number");
        let silent = [file("tests/mutants/01-early.patch", "")];
        let list = "ALL: &[&str] = &[\"early\"];";
        assert_eq!(unlisted(list, &silent).len(), 1, "no switch");
    }

    #[test]
    fn a_mutated_product() {
        let code = "if mutants::is(\"early\") {}";
        assert!(mutated(&file("api/src/a.rs", code)).is_some());
        assert!(mutated(&file("raft/Cargo.toml", "plants.workspace = true")).is_some());
        assert!(mutated(&file("tests/src/a.rs", code)).is_none());
        assert!(mutated(&file("api/src/a.rs", "fn a() {}")).is_none());
    }
}

#[test]
fn every_patch_applies() {
    assert_none("mutants", &outdated(&patches(), &source::files()));
}

#[test]
fn the_list_names_every_patch() {
    let list = source::file("tests/mutants/src/lib.rs");
    assert_none("mutants", &unlisted(&list, &patches()));
}

#[test]
fn the_product_has_no_mutants() {
    let files = source::files();
    let violations: Vec<String> = files.iter().filter_map(mutated).collect();
    assert_none("mutants", &violations);
}
