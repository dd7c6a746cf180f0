//! The fault file of `jepsen run`: the nodes, and the commands that inject and heal faults.
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use checkers::availability::timeline::CLIENTS;
use serde::Deserialize;

use crate::nemesis::{self, Class};
use crate::schedule::{self, Planned};
use crate::selection::Selection;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FaultFile {
    pub(super) nodes: Vec<Node>,
    #[serde(default)]
    pub(super) faults: BTreeMap<String, Fault>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Node {
    /// Names the node in the report. Commands get it as `$NODE`.
    pub(super) name: String,
    pub(super) url: String,
    #[serde(default)]
    pub(super) learner: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Fault {
    pub(super) class: Class,
    pub(super) inject: String,
    pub(super) heal: String,
    /// The affected node is not exempt, for example because only one of its links is cut.
    #[serde(default)]
    pub(super) must_serve: bool,
    /// The time between the two commands.
    #[serde(default = "number::<10>")]
    seconds: u64,
    /// The time limit of each command, and of the recovery.
    #[serde(default = "number::<120>")]
    pub(super) timeout_seconds: u64,
}

impl FaultFile {
    /// Reads and validates the file, without running any of its commands.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let text =
            std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?;
        Self::parse(&text).with_context(|| format!("{} is not a valid fault file", path.display()))
    }

    /// Describes a cluster without faults.
    pub(super) fn of_urls(urls: &[String]) -> Result<Self> {
        let mut file = Self::default();
        file.nodes
            .extend(urls.iter().zip(1..).map(|(url, number)| Node {
                name: format!("n{number}"),
                url: url.clone(),
                learner: false,
            }));
        file.validated()
    }

    /// Returns the schedule of the selected faults. Each affects the node `roll`, modulo their number.
    pub(super) fn plan(&self, selection: &Selection) -> Result<Vec<Planned>> {
        let mut classes = Vec::new();
        for profile in &selection.profile {
            classes.extend(nemesis::classes(profile)?);
        }
        let is_all = selection.profile.iter().any(|it| it == "all");
        let mut choices = Vec::new();
        for (name, fault) in &self.faults {
            let is_in_profile =
                selection.nemesis.is_empty() && (is_all || classes.contains(&fault.class));
            if is_in_profile || selection.nemesis.contains(name) {
                choices.push((name.as_str(), fault.seconds * 1_000));
            }
        }
        let planned = selection
            .schedule(|| schedule::one_by_one(selection.seed, selection.seconds, &choices))?;
        let known: Vec<_> = self.faults.keys().collect();
        for name in planned.iter().map(|it| &it.fault).chain(&selection.nemesis) {
            ensure!(
                known.contains(&name),
                "unknown fault {name}; the fault file has {known:?}"
            );
        }
        ensure!(
            !planned.is_empty() || is_all || classes.is_empty(),
            "no fault belongs to this profile; the fault file has {known:?}"
        );
        for (name, _) in choices {
            let count = planned.iter().filter(|it| it.fault == name).count();
            let nodes = self.nodes.len();
            if count < nodes {
                println!(
                    "note: {name} affects only {count} of {nodes} nodes; raise --seconds to test each"
                );
            }
        }
        Ok(planned)
    }

    fn parse(text: &str) -> Result<Self> {
        toml::from_str::<Self>(text)?.validated()
    }

    fn validated(self) -> Result<Self> {
        ensure!(
            self.nodes.iter().any(|it| !it.learner),
            "`nodes` must list the voters"
        );
        for (index, Node { name, url, .. }) in self.nodes.iter().enumerate() {
            validate_name(name)?;
            let is_http =
                reqwest::Url::parse(url).is_ok_and(|it| ["http", "https"].contains(&it.scheme()));
            ensure!(
                is_http,
                "the URL of node {name} must look like http://HOST:PORT"
            );
            let is_repeated = self.nodes[..index]
                .iter()
                .any(|it| it.name == *name || it.url == *url);
            ensure!(
                !is_repeated,
                "node {name} needs a name and a URL of its own"
            );
        }
        for (name, fault) in &self.faults {
            validate_name(name)?;
            for (field, seconds) in [
                ("seconds", fault.seconds),
                ("timeout_seconds", fault.timeout_seconds),
            ] {
                ensure!(
                    (1..=3_600).contains(&seconds),
                    "faults.{name}.{field} must be 1 to 3600"
                );
            }
            for (field, script) in [("inject", &fault.inject), ("heal", &fault.heal)] {
                ensure!(
                    !script.trim().is_empty(),
                    "faults.{name}.{field} needs a command"
                );
                let mut syntax = Command::new("sh");
                syntax.args(["-nc", script]);
                harness::process::run(syntax)
                    .with_context(|| format!("faults.{name}.{field} has a syntax error"))?;
            }
        }
        Ok(self)
    }
}

fn validate_name(name: &str) -> Result<()> {
    let is_plain = name
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "-_.@:".contains(it));
    ensure!(
        is_plain && !["", CLIENTS].contains(&name),
        "{name:?} cannot be a name: choose another, of letters, digits and -_.@:"
    );
    Ok(())
}

fn number<const N: u64>() -> u64 {
    N
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_examples_are_valid() {
        for name in ["demo", "ssh", "compose", "kubernetes"] {
            FaultFile::read(format!("examples/{name}.toml").as_ref()).unwrap();
        }
    }

    #[test]
    fn each_mistake_is_named() {
        for (right, wrong, message) in [
            ("heal =", "# heal =", "missing field `heal`"),
            ("heal =", "heal = ' ' #", "heal needs a command"),
            ("heal =", "heal = 'if' #", "heal has a syntax error"),
            ("heal =", "second = 3\nheal =", "unknown field `second`"),
            ("heal =", "seconds = 0\nheal =", "must be 1 to 3600"),
            ("\"kill\"", "'crash'", "expected one of `kill`"),
            ("http://", "", "must look like"),
            ("8081", "8080", "of its own"),
            ("node2", "a; b", "cannot be a name"),
        ] {
            let text = include_str!("../../examples/demo.toml").replace(right, wrong);
            let error = format!("{:#}", FaultFile::parse(&text).unwrap_err());
            assert!(error.contains(message), "{error}");
        }
    }
}
