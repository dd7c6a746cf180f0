//! Checks the layers of ARCHITECTURE.md: a manifest may only name packages below it.
use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value;

use crate::assert_none;
use crate::layers::{LAYERS, LIBRARY_USERS, TEST_DEPENDENCIES};
use crate::source::{self};

/// One dependency in a manifest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Dependency {
    from: String,
    to: String,
    /// Only the tests of `from` use it.
    is_for_tests: bool,
}

fn forbidden_dependencies(
    packages: &BTreeMap<String, String>,
    dependencies: &BTreeSet<Dependency>,
) -> Vec<String> {
    let mut violations = Vec::new();
    for (package, folder) in packages {
        match LAYERS.iter().find(|(name, ..)| name == package) {
            None => violations.push(format!(
                "{folder}: the package `{package}` is not in the table"
            )),
            Some((_, expected, _)) if expected != folder => {
                violations.push(format!("{package}: lies in {folder}, not in {expected}"));
            }
            Some(_) => {}
        }
    }
    for (name, folder, _) in LAYERS {
        if !packages.contains_key(name) {
            violations.push(format!(
                "{folder}: the package `{name}` is in the table, but not there"
            ));
        }
    }
    for Dependency {
        from,
        to,
        is_for_tests,
    } in dependencies
    {
        if packages.contains_key(to) {
            let is_below = may(
                LAYERS.iter().map(|(name, _, below)| (*name, *below)),
                from,
                to,
            );
            let is_granted = *is_for_tests && may(TEST_DEPENDENCIES.into_iter(), from, to);
            if !is_below && !is_granted {
                violations.push(format!("{from} -> {to}: this arrow is not in the table"));
            }
        } else if !is_for_tests
            && let Some((_, users)) = LIBRARY_USERS.iter().find(|(library, _)| library == to)
            && !users.contains(&from.as_str())
            && from != "tests"
        {
            violations.push(format!(
                "{from} -> {to}: only {} may know it",
                users.join(", ")
            ));
        }
    }
    violations
}

fn may<'a>(
    mut table: impl Iterator<Item = (&'a str, &'a [&'a str])>,
    from: &str,
    to: &str,
) -> bool {
    table.any(|(name, below)| name == from && below.contains(&to))
}

/// Versions must be in the workspace's table, and packages must use its settings.
fn unshared_settings(path: &str, manifest: &str) -> Vec<String> {
    let mut violations = Vec::new();
    for setting in ["edition", "rust-version", "license", "publish", "version"] {
        if !manifest.contains(&format!("\n{setting}.workspace = true\n")) {
            violations.push(format!("{path}: `{setting}` is not the workspace's"));
        }
    }
    if !manifest.contains("\n[lints]\nworkspace = true\n") {
        violations.push(format!("{path}: the lints are not the workspace's"));
    }
    let mut is_dependency = false;
    for line in manifest.lines() {
        if line.starts_with('[') {
            is_dependency = line.ends_with("dependencies]");
        } else if is_dependency && line.contains('=') && !line.starts_with('#') {
            let is_shared = line.contains("workspace = true");
            if !is_shared {
                violations.push(format!(
                    "{path}: a version outside the workspace's table: {line}"
                ));
            }
        }
    }
    violations
}

/// What cargo reads in the manifests: packages with their folders, and direct dependencies.
fn manifests() -> (BTreeMap<String, String>, BTreeSet<Dependency>) {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args([
            "metadata",
            "--no-deps",
            "--offline",
            "--format-version",
            "1",
        ])
        .current_dir(source::root())
        .output()
        .expect("cargo can be run");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("cargo prints JSON");
    let text = |value: &Value, name: &str| value[name].as_str().unwrap_or_default().to_owned();
    let root = text(&metadata, "workspace_root");
    let mut packages = BTreeMap::new();
    let mut dependencies = BTreeSet::new();
    for package in metadata["packages"]
        .as_array()
        .expect("cargo lists packages")
    {
        let name = text(package, "name");
        let manifest = text(package, "manifest_path");
        let folder = manifest
            .strip_prefix(&root)
            .and_then(|path| path.trim_start_matches('/').strip_suffix("/Cargo.toml"))
            .expect("packages lie below the root");
        packages.insert(name.clone(), folder.to_owned());
        for dependency in package["dependencies"]
            .as_array()
            .expect("cargo lists dependencies")
        {
            let is_for_tests = dependency["kind"] == "dev";
            dependencies.insert(Dependency {
                from: name.clone(),
                to: text(dependency, "name"),
                is_for_tests,
            });
        }
    }
    (packages, dependencies)
}

#[test]
fn a_forbidden_dependency_is_detected() {
    let dependency = |from: &str, to: &str, is_for_tests| Dependency {
        from: from.to_owned(),
        to: to.to_owned(),
        is_for_tests,
    };
    let packages: BTreeMap<String, String> = LAYERS
        .iter()
        .map(|(name, folder, _)| ((*name).to_owned(), (*folder).to_owned()))
        .collect();
    let violations = |dependencies: &[Dependency]| {
        forbidden_dependencies(&packages, &dependencies.iter().cloned().collect())
    };
    assert_none(
        "good arrows",
        &violations(&[
            dependency("raft", "storage", false),
            dependency("api", "transport", true),
            dependency("storage", "rocksdb", false),
            dependency("tests", "quinn", false),
            dependency("api", "serde", false),
        ]),
    );
    for bad in [
        dependency("model", "storage", false),
        dependency("api", "transport", false),
        dependency("gossip", "storage", true),
        dependency("demo", "model", false),
        dependency("api", "rocksdb", false),
    ] {
        assert_eq!(violations(std::slice::from_ref(&bad)).len(), 1, "{bad:?}");
    }
    let mut moved = packages.clone();
    moved.insert("model".to_owned(), "model".to_owned());
    moved.insert("extra".to_owned(), "extra".to_owned());
    moved.remove("gossip");
    assert_eq!(forbidden_dependencies(&moved, &BTreeSet::new()).len(), 3);
}

#[test]
fn a_package_with_its_own_settings_is_detected() {
    let good = "[package]\nname = \"a\"\nversion.workspace = true\nedition.workspace = true\n\
                rust-version.workspace = true\nlicense.workspace = true\npublish.workspace = true\n\
                \n[lints]\nworkspace = true\n\n[dependencies]\nserde.workspace = true\n\
                # why = this\nrustix = { workspace = true, features = [\"event\"] }\n";
    assert_none("good manifest", &unshared_settings("a", good));
    let own_version = good.replace("serde.workspace = true", "serde = \"1\"");
    assert_eq!(unshared_settings("a", &own_version).len(), 1);
    let own_lints = good.replace("[lints]\nworkspace = true\n", "");
    assert_eq!(unshared_settings("a", &own_lints).len(), 1);
    assert_eq!(
        unshared_settings(
            "a",
            &good.replace("edition.workspace = true", "edition = \"2021\"")
        )
        .len(),
        1
    );
}

#[test]
fn manifests_respect_the_layers() {
    let (packages, dependencies) = manifests();
    assert!(dependencies.len() > 50, "the manifests were not read");
    assert_none("arrows", &forbidden_dependencies(&packages, &dependencies));
}

#[test]
fn manifests_use_the_workspace_settings() {
    let violations: Vec<String> = source::files()
        .iter()
        .filter(|file| file.path.ends_with("/Cargo.toml"))
        // Outside the workspace, so they cannot use its table.
        .filter(|file| !file.path.starts_with("tests/bench/peers/"))
        .flat_map(|file| unshared_settings(&file.path, &file.text))
        .collect();
    assert_none("manifests", &violations);
}
