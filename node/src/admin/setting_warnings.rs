//! Finds cluster settings that have no effect, or only a partial one, on some node. `yin status` and `yin config`
//! warn about them.
//!
//! Each node checks its own options, because only it knows its files and limits. A setting that depends on
//! another, or that can be capped or overridden, needs a rule in [`obstacle`].
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Result;
use api_common::options::WordAction;
use model::cluster::setting;
use model::engine::record::Setting;
use model::id::NodeId;
use serde::{Deserialize, Serialize};

use crate::admin::context::NodeLimits;
use crate::config::cluster_options::ClusterOptions;
use crate::config::cluster_settings::SETTINGS;
use crate::telemetry;

/// The leader's circuit breaker waits for at least this many heartbeats, regardless of its setting.
const SLOW_HEARTBEATS_MIN: u64 = 4;

/// What one node reports about its settings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SettingsReport {
    /// Pairs of a setting and the reason why it has no effect, or only a partial one.
    findings: Vec<(String, String)>,
    /// Path and checksum of the word file in use, if the cluster names it.
    word_file: Option<(String, [u8; 32])>,
}

/// Checks the options that this node uses.
pub(crate) async fn on_this_node(
    used: Arc<ClusterOptions>,
    limits: NodeLimits,
) -> Result<SettingsReport> {
    // This reads the word file.
    Ok(tokio::task::spawn_blocking(move || report(&used, limits)).await?)
}

fn report(used: &ClusterOptions, limits: NodeLimits) -> SettingsReport {
    let mut report = SettingsReport::default();
    for (name, reason) in &used.problems {
        let finding = format!("the value is not in use: {reason}");
        report.findings.push((name.clone(), finding));
    }
    for row in &SETTINGS {
        let name = row.spec.name;
        if let Some(value) = used.cluster_values.get(name) {
            let reasons = obstacle(name, value, used, limits).into_iter();
            let is_overridden = used.own_limits.contains_key(name) && used.value(row) != *value;
            let reasons = reasons.chain(is_overridden.then(|| {
                let own = used.value(row);
                format!(
                    "`yin limits --set` overrides it with {own}: run `yin limits --reset` on that node"
                )
            }));
            let findings = reasons.map(|reason| (name.to_owned(), reason));
            report.findings.extend(findings);
        }
    }
    // The words of this node's own configuration.
    for (name, finding) in [
        ("api.words.list", &used.words.of_list),
        ("api.words.file", &used.words.of_file),
    ] {
        if let Some(finding) = finding
            .clone()
            .filter(|_| !used.cluster_values.contains_key(name))
        {
            report.findings.push((name.to_owned(), finding));
        }
    }
    let path = used.cluster_values.get("api.words.file").cloned();
    report.word_file = path.zip(used.words.file_checksum);
    report
}

/// Reports why the cluster's `value` of a setting has no effect, or only a partial one, beside the other options.
fn obstacle(name: &str, value: &str, used: &ClusterOptions, limits: NodeLimits) -> Option<String> {
    let api = &used.api;
    let request_ms = api.request_timeout_ms;
    let slow_ms_min = SLOW_HEARTBEATS_MIN * limits.heartbeat_ms;
    let exceeds = |most: u64| value.parse::<u64>().is_ok_and(|number| number > most);
    match name {
        "api.read_timeout_ms" | "api.write_timeout_ms" if exceeds(request_ms) => Some(format!(
            "requests time out after {request_ms} ms: raise api.request_timeout_ms in the node's configuration"
        )),
        "api.connections_max" if api.connections_max > limits.connections => Some(format!(
            "the node accepts {} connections at most: raise its open file limit (`LimitNOFILE=`)",
            limits.connections
        )),
        "api.limits.per_route" => of_routes(value),
        "log.filter" => telemetry::unused_reason(value),
        _ if name.starts_with("api.limits.") => of_rate(value).map(str::to_owned),
        _ if name.starts_with("api.words.") => of_words(name, value, used),
        "breaker.leader.slow_ms" if used.breakers.leader.slow_ms < slow_ms_min => Some(format!(
            "{slow_ms_min} ms is used instead, which is {SLOW_HEARTBEATS_MIN} heartbeats"
        )),
        _ => None,
    }
}

fn of_rate(limit: &str) -> Option<&'static str> {
    let (rate, burst) = limit.split_once('/')?;
    match (rate.parse::<u32>().ok()?, burst.parse::<u32>().ok()?) {
        (0, 1..) => Some("a rate of 0 means no limit, so the burst has no effect"),
        (1.., 0) => Some("a burst of 0 has the same effect as a burst of 1"),
        _ => None,
    }
}

fn of_routes(limits: &str) -> Option<String> {
    let mut seen = BTreeSet::new();
    let reasons = limits.split_whitespace().filter_map(|limit| {
        let (path, rate) = limit.split_once('=')?;
        let reason = if seen.insert(path.trim_end_matches('/')) {
            of_rate(rate)?
        } else {
            "only the first limit of a route applies"
        };
        Some(format!("{limit}: {reason}"))
    });
    Some(reasons.collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
}

fn of_words(name: &str, value: &str, used: &ClusterOptions) -> Option<String> {
    let words = &used.api.words;
    let actions = [words.names, words.titles, words.comments, words.messages];
    match name {
        "api.words.list" | "api.words.file" if actions == [WordAction::Pass; 4] => Some(
            "it has no effect while names, titles, comments and messages are all set to pass"
                .to_owned(),
        ),
        "api.words.list" => used.words.of_list.clone(),
        // That is reported as a problem already.
        "api.words.file" if used.awaited_file.is_some() => None,
        "api.words.file" => match api_common::words::file_checksum(value) {
            Err(reason) => Some(format!(
                "its words will be lost at the next restart: {reason}"
            )),
            Ok(checksum) if Some(checksum) != used.words.file_checksum => Some(format!(
                "{value} was changed after it was read, and the change has no effect: rename the file, and set \
                 the new name"
            )),
            Ok(_) => used.words.of_file.clone(),
        },
        _ => (value != "pass" && words.list.is_none() && words.file.is_none()).then(|| {
            "it has no effect without words: set api.words.list or api.words.file".to_owned()
        }),
    }
}

/// Turns the nodes' reports into warnings. Nodes with the same finding share one.
pub(super) fn merge(reports: impl Iterator<Item = (NodeId, SettingsReport)>) -> Vec<String> {
    let mut findings: BTreeMap<(String, String), Vec<NodeId>> = BTreeMap::new();
    let mut files: BTreeMap<String, BTreeMap<[u8; 32], Vec<NodeId>>> = BTreeMap::new();
    for (node, report) in reports {
        for finding in report.findings {
            findings.entry(finding).or_default().push(node);
        }
        if let Some((path, checksum)) = report.word_file {
            let versions = files.entry(path).or_default();
            versions.entry(checksum).or_default().push(node);
        }
    }
    let named = |nodes: &Vec<NodeId>| {
        let nodes: Vec<String> = nodes.iter().map(|node| format!("node {node}")).collect();
        nodes.join(", ")
    };
    let findings = findings.iter();
    let findings =
        findings.map(|((name, reason), on)| format!("{name} on {}: {reason}", named(on)));
    let differing = files.iter().filter(|(_, versions)| versions.len() > 1);
    let differing = differing.map(|(path, versions)| {
        let groups: Vec<String> = versions.values().map(named).collect();
        format!(
            "api.words.file: {path} has different contents on {}. Copy one version to all nodes under a new name, \
             and set that name",
            groups.join(" than on ")
        )
    });
    findings.chain(differing).collect()
}

/// Checks the `stored` values that depend on the members.
pub(super) fn of_membership(
    stored: &BTreeMap<String, Setting>,
    members: &BTreeSet<NodeId>,
    voters: usize,
) -> Vec<String> {
    let warning = |(stored_name, setting): (&String, &Setting)| match setting::split_node(
        stored_name,
    ) {
        (name, Some(node)) if !members.contains(&node) => Some(format!(
            "{name} has a value for node {node}, which is not a member: remove it with `yin config \
                 set {name} --default --canary {node}`"
        )),
        ("cluster.voters", None) if setting.value != voters.to_string() => Some(format!(
            "cluster.voters is {}, but the number of voters is {voters}: the change needs enough running nodes \
             that may become voters",
            setting.value
        )),
        _ => None,
    };
    stored.iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use api_common::words::WordReview;

    use super::*;
    use crate::config::cluster_options::tests::read;

    const LIMITS: NodeLimits = NodeLimits {
        connections: 1_000,
        heartbeat_ms: 50,
    };

    fn options(values: &[(&str, &str)]) -> ClusterOptions {
        let mut options = read(values);
        options.words = WordReview::new(&options.api.words).unwrap();
        options
    }

    fn warned(nodes: &[&ClusterOptions]) -> String {
        let reports = nodes.iter().map(|options| report(options, LIMITS));
        merge((1..).map(NodeId).zip(reports)).join("\n")
    }

    #[test]
    fn values_and_parts_without_effect_are_named() {
        // Settings, and what the warning about the first one says. Empty: there is no warning.
        for (values, expected) in [
            ("api.write_timeout_ms 30000", ""),
            ("api.write_timeout_ms 30001", "time out after 30000 ms"),
            ("api.lists_max@2 9", "set api.lists_max --default"),
            ("api.connections_max 1000", ""),
            ("api.connections_max 1001", "1000 connections"),
            ("api.limits.requests 0/0", ""),
            ("api.limits.requests 0/5", "no limit"),
            ("api.limits.requests 5/0", "burst of 0"),
            ("api.limits.per_route /douyin/feed=1/2", ""),
            (
                "api.limits.per_route /douyin/feed=1/2 /douyin/feed/=3/4",
                "=3/4: only the first",
            ),
            ("api.words.titles pass", ""),
            ("api.words.titles mask", "without words"),
            ("api.words.list spam,敏感词,+敏感词典,$pam,", ""),
            ("api.words.list spam,🍆", "1 of 2 entries"),
            ("api.words.list spam,#ad", "\"#ad\" is a comment"),
            ("api.words.list spam,+ham", "\"+ham\" allows no"),
            ("api.words.list spam,+spam", "\"spam\" is allowed"),
            ("api.words.list spam|ham", "one phrase"),
            ("api.words.list \"spam,ham\"", "ends at a comma"),
            ("api.words.file /dev/null", "no words"),
            ("breaker.bucket.slow_ms 10", ""),
            ("breaker.leader.slow_ms 10", "200 ms is used"),
            ("log.filter info,audit=off", "audit=off"),
            (
                "log.filter api_common::words=debug,yin=warn,acess=debug",
                "acess=debug",
            ),
            ("log.filter access=debug,node=debug", "node=debug"),
            ("later.setting 1", "does not know it"),
        ] {
            let values: Vec<_> = values.lines().filter_map(|it| it.split_once(' ')).collect();
            let warned = warned(&[&options(&values)]);
            let start = format!("{} on node 1: ", values[0].0);
            let is_right = match expected {
                "" => warned.is_empty(),
                _ => warned.starts_with(&start) && warned.contains(expected),
            };
            assert!(is_right, "{values:?}: {warned}");
            assert!(warned.lines().count() <= 1, "{warned}");
        }
    }

    #[test]
    fn a_word_file_that_changed_differs_or_is_gone_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("words.txt");
        let values = [("api.words.file", file.to_str().unwrap())];
        std::fs::write(&file, "# a comment\n\nspam\n").unwrap();
        let first = options(&values);
        assert_eq!(warned(&[&first, &first]), "");
        std::fs::write(&file, "spam\nham\n").unwrap();
        let text = warned(&[&first, &options(&values)]);
        assert!(
            text.contains("on node 1: /") && text.contains("was changed"),
            "{text}"
        );
        assert!(text.contains("has different contents on"), "{text}");
        std::fs::remove_file(&file).unwrap();
        let text = warned(&[&first, &first]);
        assert!(
            text.contains("node 1, node 2: its words will be lost"),
            "{text}"
        );
    }

    #[test]
    fn a_local_limit_is_named_only_where_it_overrides_the_cluster() {
        let name = "api.limits.requests";
        for (own, is_named) in [("5/5", true), ("50/50", false)] {
            let mut used = options(&[(name, "10/10")]);
            used.tighten(&[(name.to_owned(), own.to_owned())].into());
            assert_eq!(warned(&[&used]).contains("overrides it"), is_named);
        }
    }

    #[test]
    fn values_that_need_other_members_are_named() {
        let stored = [("api.requests_max@3", "50"), ("cluster.voters", "3")];
        let stored = stored.map(|(name, value)| {
            let value = value.to_owned();
            let revision = 1;
            (name.to_owned(), Setting { value, revision })
        });
        let stored = stored.into();
        let of = |count| of_membership(&stored, &(1..=count).map(NodeId).collect(), 2);
        assert!(of(2)[0].contains("--canary 3"), "{:?}", of(2));
        assert!(of(3)[0].contains("number of voters is 2"), "{:?}", of(3));
        let all = (1..=3).map(NodeId).collect();
        assert_eq!(of_membership(&stored, &all, 3), [""; 0]);
    }
}
