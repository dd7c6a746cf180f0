//! Cluster settings: their allowed values, their changes, and their history.
//!
//! Commands read the few settings in [`APPLIED`]. All replicas must agree on them, so they are
//! validated here, when a change is applied. The other settings only control node behaviour. Their
//! table is in the `yin` package, and the proposing node validates them. A new setting of that
//! kind needs no feature level, because an older build simply stores it.
//!
//! A value can be limited to one node, as a canary. It is stored under the name `NAME@NODE`.
use std::collections::BTreeMap;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::cluster::{access, site};
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key::{self, Newest};
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::record;
use crate::engine::transaction::{RuleResult, Transaction};
use crate::engine::view::View;
use crate::error::{Fault, Rejection};
use crate::id::NodeId;
use crate::page::Page;
use crate::video::viewing;

/// The longest value of a setting.
pub const VALUE_BYTES_MAX: usize = 64 << 10;
/// The most that one change may store in all.
const CHANGE_BYTES_MAX: usize = 1 << 20;

/// Begins the reason of a change that gives a site its [`starting_values`]. It is stored: never change it.
pub const PRESET_REASON: &str = "the preset for public sites";

/// Changes several settings atomically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSettings {
    pub edits: Vec<SettingEdit>,
    /// The operator, as far as the node knows.
    pub author: String,
    /// May be empty.
    pub reason: String,
}

/// The new value of one setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingEdit {
    pub name: String,
    /// Empty: reset to the default.
    pub value: String,
    /// The revision that the author last saw; 0 if there was none. The change is rejected unless it
    /// is still the latest, so concurrent changes cannot overwrite each other.
    pub seen: u64,
}

/// The type and range of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingKind {
    /// `true` or `false`.
    Switch,
    /// An integer in this inclusive range.
    Number { min: u64, max: u64 },
    /// One of these numbers.
    Choice(&'static [u64]),
    /// A rate per second and a burst, for example `200/4000`. Neither is above this limit.
    Rate { max: u32 },
    /// One line of text, at most this long.
    Text { bytes_max: usize },
    /// One of these words.
    Word(&'static [&'static str]),
    /// An RGB colour, for example `#1a73e8`.
    Color,
}

/// One row of a table of settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettingSpec {
    pub name: &'static str,
    pub kind: SettingKind,
    /// For example `ms`; empty for a number without one.
    pub unit: &'static str,
    /// `None`: the node's own configuration gives the default.
    pub default: Option<&'static str>,
    /// What the setting does, in one sentence.
    pub purpose: &'static str,
}

pub(crate) const CHAT_FRIENDS_ONLY: SettingSpec = SettingSpec {
    name: "chat.friends_only",
    kind: SettingKind::Switch,
    unit: "",
    default: Some("false"),
    purpose: "Allow direct messages only between users who follow each other.",
};
pub(crate) const VOTERS: SettingSpec = SettingSpec {
    name: "cluster.voters",
    kind: SettingKind::Choice(&[1, 3, 5]),
    unit: "",
    default: Some("3"),
    purpose: "The number of voters, if enough nodes are available. Nodes with `cluster.extra_voter` raise the default to 5.",
};
pub(crate) const TOKEN_LIFETIME_DAYS: SettingSpec = SettingSpec {
    name: "token.lifetime_days",
    kind: SettingKind::Number { min: 1, max: 3650 },
    unit: "days",
    default: Some("90"),
    purpose: "The fixed lifetime of new sessions. While this is not set, the default counts from a session's last use.",
};

/// The settings that commands or the leader's plan read from the state. They are the same on every
/// node. Their ranges and defaults affect how the log is applied, so a new row or a changed range
/// needs a feature level.
pub static APPLIED: [SettingSpec; 6] = [
    CHAT_FRIENDS_ONLY,
    VOTERS,
    TOKEN_LIFETIME_DAYS,
    crate::privacy::erasure::DEADLINE,
    crate::moderation::REVIEW,
    viewing::STORED_MAX,
];

impl SettingKind {
    /// Returns the standard spelling of a value; `None` if it is not allowed.
    #[must_use]
    pub fn check(self, value: &str) -> Option<String> {
        let value = value.trim();
        match self {
            Self::Switch => matches!(value, "true" | "false").then(|| value.to_owned()),
            Self::Number { min, max } => {
                let number = value.parse::<u64>().ok();
                let fitting = number.filter(|number| (min..=max).contains(number));
                fitting.map(|number| number.to_string())
            }
            Self::Choice(choices) => {
                let number = value.parse::<u64>().ok();
                let fitting = number.filter(|number| choices.contains(number));
                fitting.map(|number| number.to_string())
            }
            Self::Rate { max } => {
                let (rate, burst) = value.split_once('/')?;
                let number = |text: &str| text.trim().parse::<u32>().ok().filter(|it| *it <= max);
                Some(format!("{}/{}", number(rate)?, number(burst)?))
            }
            Self::Text { bytes_max } => {
                let is_line = !value.is_empty() && !value.contains(char::is_control);
                (is_line && value.len() <= bytes_max).then(|| value.to_owned())
            }
            // The spelling of release 0.9.0.
            Self::Word(_) if value == "refuse" => self.check("reject"),
            Self::Word(words) => words.contains(&value).then(|| value.to_owned()),
            Self::Color => {
                let digits = value.strip_prefix('#')?;
                let is_color = digits.len() == 6 && digits.bytes().all(|it| it.is_ascii_hexdigit());
                is_color.then(|| value.to_ascii_lowercase())
            }
        }
    }

    /// Describes the allowed values, for example `1 to 3650`. Stored replies contain this text, so
    /// it must never change for the kinds that [`APPLIED`] uses.
    #[must_use]
    pub fn range(self) -> String {
        match self {
            Self::Switch => "true or false".to_owned(),
            Self::Color => "a colour such as #1a73e8".to_owned(),
            Self::Number { min, max } => format!("{min} to {max}"),
            Self::Choice(choices) => {
                let texts: Vec<String> = choices.iter().map(u64::to_string).collect();
                either(&texts)
            }
            Self::Rate { max } => format!(
                "RATE/BURST: the rate per second and the burst size, each 0 to {max}; rate 0 disables the \
                 limit"
            ),
            Self::Text { bytes_max } => format!("one line of 1 to {bytes_max} bytes"),
            Self::Word(words) => {
                let texts: Vec<String> = words.iter().copied().map(str::to_owned).collect();
                either(&texts)
            }
        }
    }
}

/// Joins texts, for example `1, 3 or 5`.
fn either(texts: &[String]) -> String {
    match texts.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} or {last}", rest.join(", ")),
        _ => texts.concat(),
    }
}

/// Returns the name under which the value for one node is stored.
#[must_use]
pub fn on_node(name: &str, node: NodeId) -> String {
    format!("{name}@{node}")
}

/// Splits a stored name into the setting and the only node for which the value holds.
#[must_use]
pub fn split_node(name: &str) -> (&str, Option<NodeId>) {
    let parts = name.rsplit_once('@');
    let parts = parts.and_then(|(name, node)| Some((name, node.parse::<u64>().ok()?)));
    parts.map_or((name, None), |(name, node)| (name, Some(NodeId(node))))
}

/// Returns how often settings were changed. Each change has the next number as its revision.
pub fn revision(view: &impl View) -> Result<u64, Fault> {
    let totals = view.read(&key::Watermarks {})?;
    Ok(totals.unwrap_or_default().revision)
}

/// Returns every setting that was ever changed, by its stored name. An empty value is the default.
pub fn stored(view: &impl View) -> Result<BTreeMap<String, record::Setting>, Fault> {
    let listed = view.list::<key::Configured>((), None);
    listed
        .map(|entry| entry.map(|(key, setting)| (key.name, setting)))
        .collect()
}

/// Returns whether the setting `name` has a value for the whole cluster.
pub fn is_set(view: &impl View, name: &str) -> Result<bool, Fault> {
    let stored = view.read(&key::Configured { name: name.into() })?;
    Ok(stored.is_some_and(|it| !it.value.is_empty()))
}

/// Returns the revision of the latest change of the setting `name`; 0 if there was none.
pub fn revision_of(view: &impl View, name: &str) -> Result<u64, Fault> {
    let stored = view.read(&key::Configured { name: name.into() })?;
    Ok(stored.map_or(0, |it| it.revision))
}

/// Returns the values that were set when `revision` was the latest, by their stored names.
pub fn as_of(view: &impl View, revision: u64) -> Result<BTreeMap<String, String>, Fault> {
    let mut values = BTreeMap::new();
    for entry in view.list::<key::ConfiguredAt>((), None) {
        let (key, change) = entry?;
        if key.revision.0 <= revision {
            // The latest change comes first.
            values.entry(change.name).or_insert(change.new);
        }
    }
    values.retain(|_, value| !value.is_empty());
    Ok(values)
}

/// Returns the values that a preset has set, by name. They take the place of the defaults when a setting is reset.
pub fn starting_values(view: &impl View) -> Result<BTreeMap<String, String>, Fault> {
    let mut values = BTreeMap::new();
    for entry in view.list::<key::ConfiguredAt>((), None) {
        let (_, change) = entry?;
        if change.reason.starts_with(PRESET_REASON) && !change.new.is_empty() {
            values.entry(change.name).or_insert(change.new);
        }
    }
    Ok(values)
}

/// Returns the latest value of a setting, by its stored name, that passes `test`.
pub fn latest_that(
    view: &impl View,
    name: &str,
    mut test: impl FnMut(&str) -> bool,
) -> Result<Option<String>, Fault> {
    for entry in view.list::<key::ConfiguredAt>((), None) {
        let (_, change) = entry?;
        if change.name == name && test(&change.new) {
            return Ok(Some(change.new));
        }
    }
    Ok(None)
}

/// Returns the changes of the settings that `is_shown` accepts by their stored names, latest first. The sort key is
/// the revision, which comes with each change.
pub fn changes(
    view: &impl View,
    is_shown: impl Fn(&str) -> bool,
    after: Option<u64>,
    limit: usize,
) -> Result<Page<(u64, record::SettingChange)>, Fault> {
    let after = after.map(|it| key::ConfiguredAt {
        revision: Newest(it),
    });
    let listed = view.list((), after.as_ref());
    let entries = listed.map(|entry| entry.map(|(key, it)| (key.revision.0, (key.revision.0, it))));
    Page::collect(entries, limit, |mut batch| {
        batch.retain(|(_, change)| is_shown(&change.name));
        Ok(batch)
    })
}

/// Reads one of the settings in [`APPLIED`].
pub(crate) fn applied<T: FromStr>(view: &impl View, spec: &SettingSpec) -> Result<T, Fault> {
    let name = spec.name.to_owned();
    let stored = view.read(&key::Configured { name })?;
    let set = stored.and_then(|setting| spec.kind.check(&setting.value));
    let value = set.as_deref().or(spec.default).unwrap_or_default();
    let fault = |_| Fault(format!("the setting {} cannot be {value}", spec.name));
    value.parse().map_err(fault)
}

/// Changes a setting on behalf of `yin restore`, without validating it.
pub(crate) fn restrict(
    tx: &mut Transaction<'_, impl View>,
    name: &str,
    new: &str,
) -> Result<(), Fault> {
    let stored = tx.db.read(&key::Configured { name: name.into() })?;
    let old = stored.map(|it| it.value).filter(|it| !it.is_empty());
    if old.as_deref().unwrap_or_default() != new {
        let change = record::SettingChange {
            name: name.to_owned(),
            old,
            new: new.to_owned(),
            changed: tx.stamp,
            author: "yin restore".to_owned(),
            reason: String::new(),
        };
        store(tx, change);
    }
    Ok(())
}

/// Stores a changed value. The record is kept even after a reset to the default, to preserve its
/// revision.
pub(crate) fn store(tx: &mut Transaction<'_, impl View>, change: record::SettingChange) {
    if change.name == site::PROVIDER_ONLY.name && tx.has_v0_11() {
        tx.totals.provider_only_since = (change.new == "true").then_some(tx.now);
    }
    tx.totals.revision += 1;
    let revision = tx.totals.revision;
    let name = change.name.clone();
    let value = change.new.clone();
    tx.db.put(
        &key::Configured { name },
        &record::Setting { value, revision },
    );
    let revision = Newest(revision);
    tx.db.put(&key::ConfiguredAt { revision }, &change);
}

impl ChangeSettings {
    /// Returns a change of one setting, without an author or a reason.
    #[must_use]
    pub fn one(name: &str, value: &str, seen: u64) -> Self {
        let name = name.to_owned();
        let value = value.to_owned();
        Self {
            edits: vec![SettingEdit { name, value, seen }],
            author: String::new(),
            reason: String::new(),
        }
    }

    pub(crate) fn level(&self) -> u32 {
        let edits = self.edits.iter();
        let levels = edits.map(|it| access::level(&it.name, &it.value));
        levels.max().unwrap_or_default()
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_, impl View>) -> RuleResult {
        // Author and reason are stored with each edit.
        let with_each = self.author.len() + self.reason.len();
        let bytes = |edit: &SettingEdit| edit.name.len() + edit.value.len() + with_each;
        if self.edits.iter().map(bytes).sum::<usize>() > CHANGE_BYTES_MAX {
            let cause = "a change of settings is too long".to_owned();
            return Err(Rejection::InvalidSetting(cause).into());
        }

        let before = tx.totals.revision;
        for SettingEdit { name, value, seen } in self.edits {
            let new = check(&name, &value, tx.totals.level)?;
            if tx.has_v0_11() {
                crate::federation::policy::check_setting(&name, &new)?;
            }
            let stored = tx.db.read(&key::Configured { name: name.clone() })?;
            let latest = stored.as_ref().map_or(0, |setting| setting.revision);
            if latest != seen {
                let cause = format!("{name} was changed meanwhile");
                return Err(Rejection::InvalidSetting(cause).into());
            }
            let old = stored.map(|setting| setting.value);
            let old = old.filter(|value| !value.is_empty());
            if new == old.as_deref().unwrap_or_default() {
                continue;
            }
            let is_closing = access::closes(&name, &new);
            if is_closing || access::opens(&tx.db, &name, &new)? {
                access::announce(tx, is_closing)?;
            }
            let change = record::SettingChange {
                name,
                old,
                new,
                changed: tx.stamp,
                author: self.author.clone(),
                reason: self.reason.clone(),
            };
            store(tx, change);
        }
        if tx.totals.revision > before {
            tx.emit(Event::SettingsChanged);
        }
        Ok(Reply::Done)
    }
}

/// Returns the rows of [`APPLIED`] that a feature level checks. It stores any value under the other names.
pub(crate) fn applied_at(level: u32) -> &'static [SettingSpec] {
    match level {
        level::V0_13.. => &APPLIED,
        level::COMMUNITY.. => &APPLIED[..5],
        _ => &APPLIED[..3],
    }
}

/// Checks an edit as far as all replicas must agree on it, and returns the canonical value. The texts of
/// rejections are stored in replies: never change them.
fn check(name: &str, value: &str, level: u32) -> Result<String, Rejection> {
    let reject = |rule: &str| Rejection::InvalidSetting(format!("{name} {rule}"));
    if value.len() > VALUE_BYTES_MAX {
        return Err(reject("is too long"));
    }
    let (setting, node) = split_node(name);
    let Some(spec) = applied_at(level).iter().find(|spec| spec.name == setting) else {
        return Ok(value.to_owned());
    };
    if node.is_some() {
        return Err(reject("cannot differ on one node: commands read it"));
    }
    if value.is_empty() {
        return Ok(String::new());
    }
    let checked = spec.kind.check(value);
    checked.ok_or_else(|| reject(&format!("is {}", spec.kind.range())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_one_spelling() {
        let rate = SettingKind::Rate { max: 1_000 };
        let text = SettingKind::Text { bytes_max: 5 };
        for (kind, value, expected) in [
            (SettingKind::Switch, " true ", Some("true")),
            (SettingKind::Switch, "yes", None),
            (SettingKind::Number { min: 2, max: 9 }, "07", Some("7")),
            (SettingKind::Number { min: 2, max: 9 }, "1", None),
            (SettingKind::Choice(&[1, 3]), "3", Some("3")),
            (SettingKind::Choice(&[1, 3]), "2", None),
            (rate, "20 / 0200", Some("20/200")),
            (rate, "20", None),
            (rate, "20/1001", None),
            (text, " warn ", Some("warn")),
            (text, "a\nb", None),
            (text, "longer", None),
            (text, "", None),
            (SettingKind::Color, "#1A73e8", Some("#1a73e8")),
            (SettingKind::Color, "#fff;}a", None),
            (SettingKind::Word(&["pass", "mask"]), " mask ", Some("mask")),
            (SettingKind::Word(&["pass", "mask"]), "hide", None),
        ] {
            let checked = kind.check(value);
            assert_eq!(checked.as_deref(), expected, "{kind:?} {value:?}");
        }
    }

    #[test]
    fn ranges_are_described_as_text() {
        assert_eq!(VOTERS.kind.range(), "1, 3 or 5");
        assert_eq!(SettingKind::Choice(&[7]).range(), "7");
        let words = SettingKind::Word(&["pass", "mask", "reject"]);
        assert_eq!(words.range(), "pass, mask or reject");
    }

    #[test]
    fn defaults_are_allowed_values() {
        for spec in APPLIED {
            let default = spec.default.expect("commands need a default");
            assert_eq!(spec.kind.check(default).as_deref(), Some(default));
        }
    }

    #[test]
    fn a_name_may_end_in_a_node() {
        let name = on_node("log.filter", NodeId(3));
        assert_eq!(split_node(&name), ("log.filter", Some(NodeId(3))));
        assert_eq!(split_node("log.filter"), ("log.filter", None));
        assert_eq!(split_node("log@home"), ("log@home", None));
    }
}
