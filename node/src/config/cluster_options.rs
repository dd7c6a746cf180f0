//! The effective options of a node: its own configuration, overridden by cluster settings of the same name.
use std::collections::BTreeMap;

use api_common::options::Options;
use api_common::words::WordReview;
use model::cluster::setting::{self, SettingKind, SettingSpec};
use model::engine::view::View;
use model::error::Fault;
use model::id::NodeId;
use yin_backup::options::{BackupOptions, WithBlobs};

use crate::config::breakers::BreakerOptions;
use crate::config::cluster_settings::{Effect, SETTINGS, SettingRow, specs, unknown};
use crate::config::{log_filter, named_option};

/// Limits of a single node, such as `20/2000`, by the name of their setting.
pub(crate) type OwnLimits = BTreeMap<String, String>;

/// The prefix of the rate limit settings.
const LIMITS: &str = "api.limits.";
const WORDS_FILE: &str = "api.words.file";
/// The log filter if `YIN_LOG` is not set.
const USUAL_LOG_FILTER: &str = "info";

/// The options in use.
#[derive(Clone, Debug)]
pub(crate) struct ClusterOptions {
    /// The revision of the cluster settings; `None` until the node has read them.
    pub(crate) revision: Option<u64>,
    pub(crate) api: Options,
    pub(crate) backup: BackupOptions,
    pub(crate) breakers: BreakerOptions,
    /// `None`: the process's own filter.
    pub(crate) log_filter: Option<String>,
    /// The limits from `yin limits --set` on this node.
    pub(crate) own_limits: OwnLimits,
    /// Why this node cannot use a stored value, by name. It uses the latest usable value instead.
    pub(crate) problems: BTreeMap<String, String>,
    /// The stored file with sensitive words, if this node cannot read it.
    pub(crate) awaited_file: Option<String>,
    /// The values of the cluster that this node accepted, by setting.
    pub(crate) cluster_values: BTreeMap<&'static str, String>,
    /// What was found in the sensitive words when they were read.
    pub(crate) words: WordReview,
}

impl ClusterOptions {
    /// Returns the options without any cluster settings.
    pub(crate) fn new(own: Options) -> Self {
        Self {
            revision: None,
            api: own,
            backup: BackupOptions::default(),
            breakers: BreakerOptions::default(),
            log_filter: None,
            own_limits: OwnLimits::new(),
            problems: BTreeMap::new(),
            awaited_file: None,
            cluster_values: BTreeMap::new(),
            words: WordReview::default(),
        }
    }

    /// Returns the built-in defaults.
    pub(crate) fn of_program() -> Self {
        Self {
            log_filter: Some(USUAL_LOG_FILTER.to_owned()),
            ..Self::new(Options::default())
        }
    }

    /// Returns what node `me` uses with the settings in `view`.
    pub(crate) fn read(own: &Options, me: NodeId, view: &impl View) -> Result<Self, Fault> {
        let mut options = Self::new(own.clone());
        options.revision = Some(setting::revision(view)?);
        if model::cluster::backup::awaits_upgrade(view)? {
            options.backup.with_blobs = Some(WithBlobs::Local);
        }
        let mut stored = setting::stored(view)?;
        stored.retain(|_, setting| !setting.value.is_empty());
        for row in &SETTINGS {
            let name = row.spec.name;
            for name in [setting::on_node(name, me), name.to_owned()] {
                if let Some(setting) = stored.get(&name)
                    && options.take(row, &name, &setting.value, view)?
                {
                    break;
                }
            }
        }
        for name in stored.into_keys() {
            let (setting, _) = setting::split_node(&name);
            if specs().all(|spec| spec.name != setting) {
                let reason = format!(
                    "this build does not know it, and `yin config set {setting} --default` deletes it"
                );
                options.problems.insert(name, reason);
            }
        }
        Ok(options)
    }

    /// Tightens rate limits: the lower rate and the lower burst apply.
    pub(crate) fn tighten(&mut self, own_limits: &OwnLimits) {
        for row in &SETTINGS {
            let name = row.spec.name;
            let Some(limit) = own_limits.get(name) else {
                continue;
            };
            let limit = stricter(&self.value(row), limit);
            if let Err(reason) = self.set(row, &limit) {
                self.problems.insert(name.to_owned(), reason);
            }
        }
        self.own_limits.clone_from(own_limits);
    }

    /// Returns the value in use, as text; empty if there is none.
    pub(crate) fn value(&self, row: &SettingRow) -> String {
        match row.effect {
            Effect::ApiOption => named_option::get(&self.api, path(row)),
            Effect::Backup => named_option::get(&self.backup, path(row)),
            Effect::BreakerRule => named_option::get(&self.breakers, path(row)),
            Effect::LogFilter => {
                let set = self.log_filter.clone();
                set.unwrap_or_else(own_log_filter)
            }
        }
    }

    /// Uses a stored value, or else the latest one before it that this build can use. Returns false if there
    /// is none.
    fn take(
        &mut self,
        row: &SettingRow,
        name: &str,
        value: &str,
        view: &impl View,
    ) -> Result<bool, Fault> {
        let Err(reason) = self.set(row, value) else {
            self.cluster_values.insert(row.spec.name, value.to_owned());
            return Ok(true);
        };
        self.problems.insert(name.to_owned(), reason);
        if row.spec.name == WORDS_FILE {
            self.awaited_file.get_or_insert_with(|| value.to_owned());
        }
        // An empty value was a reset to the default, so earlier values do not apply.
        let is_usable = |value: &str| value.is_empty() || self.clone().set(row, value).is_ok();
        let usable = setting::latest_that(view, name, is_usable)?;
        Ok(usable.is_some_and(|value| self.set(row, &value).is_ok()))
    }

    fn set(&mut self, row: &SettingRow, value: &str) -> Result<(), String> {
        let kind = row.spec.kind;
        let checked = kind.check(value);
        let value = checked.ok_or_else(|| format!("it must be {}", kind.range()))?;
        if row.spec.name == WORDS_FILE {
            api_common::words::check_file(&value)?;
        }
        match row.effect {
            Effect::ApiOption => {
                let changed = named_option::with(&self.api, path(row), kind, value)?;
                api::check_options(&changed).map_err(|error| error.to_string())?;
                self.api = changed;
            }
            Effect::Backup => {
                let changed = named_option::with(&self.backup, path(row), kind, value)?;
                changed.check()?;
                self.backup = changed;
            }
            Effect::BreakerRule => {
                self.breakers = named_option::with(&self.breakers, path(row), kind, value)?;
            }
            Effect::LogFilter => {
                log_filter::parse_filter(&value).map_err(|error| format!("{error:#}"))?;
                self.log_filter = Some(value);
            }
        }
        Ok(())
    }
}

/// Validates a new value before it is proposed. Returns its canonical form.
pub(crate) fn check(name: &str, value: &str) -> Result<String, String> {
    let known = specs().find(|spec| spec.name == name);
    let kind = known.ok_or_else(|| unknown(name))?.kind;
    let Some(normal) = kind.check(value) else {
        return Err(format!("{name} must be {}", kind.range()));
    };
    if let Some(row) = SETTINGS.iter().find(|row| row.spec.name == name) {
        let tried = ClusterOptions::new(Options::default()).set(row, &normal);
        tried.map_err(|reason| format!("{name} cannot have this value: {reason}"))?;
    }
    Ok(normal)
}

/// Like [`check`], for a value that a person has just entered. It also rejects a doubtful word file, and a spelling
/// that only stored values have.
pub(crate) fn check_entered(name: &str, value: &str) -> Result<String, String> {
    let normal = check(name, value)?;
    if let Some(SettingSpec { kind, .. }) = specs().find(|spec| spec.name == name)
        && matches!(kind, SettingKind::Word(_))
        && normal != value.trim()
    {
        return Err(format!("{name} must be {}", kind.range()));
    }
    if name == WORDS_FILE {
        api_common::words::check_new_file(&normal)?;
    }
    Ok(normal)
}

/// Checks limits for a single node, whose names may lack `api.limits.`.
pub(crate) fn check_own_limits(requested: OwnLimits) -> Result<OwnLimits, String> {
    let checked = requested.into_iter().map(|(name, limit)| {
        let name = format!("{LIMITS}{}", name.strip_prefix(LIMITS).unwrap_or(&name));
        let is_limit = |row: &SettingRow| matches!(row.spec.kind, SettingKind::Rate { .. });
        let mut rows = SETTINGS.iter().filter(|row| is_limit(row));
        if !rows.any(|row| row.spec.name == name) {
            return Err(unknown(&name));
        }
        let limit = check(&name, &limit)?;
        Ok((name, limit))
    });
    checked.collect()
}

/// Returns the stricter of two limits, such as `20/2000`. A rate of 0 is no limit.
fn stricter(one: &str, other: &str) -> String {
    let parts = |limit: &str| -> Option<(u32, u32)> {
        let (rate, burst) = limit.split_once('/')?;
        Some((rate.parse().ok()?, burst.parse().ok()?))
    };
    let [one, other] = [one, other].map(|limit| parts(limit).filter(|(rate, _)| *rate > 0));
    let (rate, burst) = match (one, other) {
        (Some(one), Some(other)) => (one.0.min(other.0), one.1.min(other.1)),
        (only, None) | (None, only) => only.unwrap_or_default(),
    };
    format!("{rate}/{burst}")
}

/// Returns the filter of this process's own environment.
fn own_log_filter() -> String {
    let text = std::env::var("YIN_LOG").ok();
    let text = text.filter(|text| !text.trim().is_empty());
    text.unwrap_or_else(|| USUAL_LOG_FILTER.to_owned())
}

/// Returns an option's path within its struct: its name without the first component.
fn path(row: &SettingRow) -> &'static str {
    let name = row.spec.name;
    name.split_once('.').map_or(name, |(_, path)| path)
}

#[cfg(test)]
pub(crate) mod tests {
    use api_common::options::WordAction;
    use model::cluster::setting::{ChangeSettings, SettingEdit};
    use model::engine::command::{Command, Operation, Reply, RequestId};
    use model::engine::level;
    use model::engine::memory::Memory;
    use model::time::Timestamp;

    use super::*;

    /// Stores settings under their stored names, without the checks of a node.
    fn state(values: &[(&str, &str)]) -> Memory {
        let mut memory = Memory::default();
        let mut now = 0_u8;
        let mut apply = |operation: Operation| {
            let view = memory.clone();
            now += 1;
            let command = Command {
                request: RequestId([now; 16]),
                issued: Timestamp(now.into()),
                stamp: Timestamp(now.into()),
                actor: None,
                operation,
            };
            let outcome = model::engine::apply::apply(&view, command).unwrap();
            assert_eq!(outcome.reply, Reply::Done);
            memory.commit(outcome.changes);
        };
        apply(level::raise(level::LATEST));
        let mut seen = BTreeMap::new();
        for (revision, (name, value)) in (1..).zip(values) {
            let edit = SettingEdit {
                name: (*name).to_owned(),
                value: (*value).to_owned(),
                seen: seen.insert(*name, revision).unwrap_or(0),
            };
            apply(Operation::ChangeSettings(ChangeSettings {
                edits: vec![edit],
                author: String::new(),
                reason: (*value).to_owned(),
            }));
        }
        memory
    }

    pub(crate) fn read(values: &[(&str, &str)]) -> ClusterOptions {
        let own = Options::default();
        ClusterOptions::read(&own, NodeId(2), &state(values)).unwrap()
    }

    #[test]
    fn each_row_changes_what_it_names() {
        for row in &SETTINGS {
            let value = match row.spec.kind {
                SettingKind::Switch => "true".to_owned(),
                SettingKind::Number { min, .. } => min.to_string(),
                SettingKind::Choice(choices) => choices[0].to_string(),
                SettingKind::Rate { .. } => "7/77".to_owned(),
                SettingKind::Color => "#000000".to_owned(),
                SettingKind::Word(words) => words[0].to_owned(),
                SettingKind::Text { .. } => match row.spec.name {
                    "api.cdn_url" => "https://cdn.example".to_owned(),
                    "api.limits.per_route" => "/douyin/feed=7/77".to_owned(),
                    "api.words.file" => "/dev/null".to_owned(),
                    "api.words.list" => "spam".to_owned(),
                    "backup.to" => "/backups".to_owned(),
                    _ => "warn".to_owned(),
                },
            };
            let mut options = ClusterOptions::new(Options::default());
            assert_ne!(options.value(row), value, "{}", row.spec.name);
            options.set(row, &value).unwrap();
            assert_eq!(options.value(row), value, "{}", row.spec.name);
            assert_eq!(check(row.spec.name, &value), Ok(value));
        }
    }

    #[test]
    fn a_rejection_names_the_range() {
        for (name, value, expected) in [
            ("api.requests_max", "0", "16 to 1000000"),
            ("api.list_items_max", "5", "not a cluster setting"),
            ("api.words.Names", "x", "api.words.Names is not"),
            ("Registration=Secret", "x", "Registration is not"),
            ("my.Secret", "x", "*** is not"),
            ("cluster.voters", "4", "1, 3 or 5"),
            ("api.limits.write_per_user", "7", "RATE/BURST"),
            ("api.cdn_url", "cdn.example", "https"),
            ("log.filter", "loud", "neither a level"),
            ("api.words.titles", "hide", "pass, mask or reject"),
            ("api.words.names", "mask", "pass or reject"),
            ("api.words.file", "/no/such/file", "cannot be read"),
            ("backup.to", "backups", "s3://BUCKET"),
            ("api.colour", "red", "yin config list"),
        ] {
            let reason = check(name, value).unwrap_err();
            assert!(reason.contains(expected), "{reason}");
        }
    }

    #[test]
    fn an_operator_can_only_make_limits_of_one_node_stricter() {
        let mut options = read(&[
            ("api.limits.write_per_user", "10/500"),
            ("api.limits.requests", "100/300"),
        ]);
        let requested = [
            ("write_per_user", "20/40"),
            ("api.limits.read_per_user", "5/6"),
            ("requests", "0/0"),
        ];
        let requested = requested.map(|(name, limit)| (name.to_owned(), limit.to_owned()));
        options.tighten(&check_own_limits(requested.into()).unwrap());
        let limits = &options.api.limits;
        let used = [limits.write_per_user, limits.read_per_user, limits.requests];
        let used = used.map(|rate| (rate.per_second, rate.burst));
        assert_eq!(used, [(10, 40), (5, 6), (100, 300)]);
        for (name, limit) in [("requests", "5"), ("per_route", "5/6"), ("colour", "5/6")] {
            let requested = OwnLimits::from([(name.to_owned(), limit.to_owned())]);
            assert!(check_own_limits(requested).is_err(), "{name}");
        }
    }

    #[test]
    fn the_value_for_this_node_wins_over_the_one_for_all() {
        let options = read(&[
            ("api.requests_max", "50"),
            ("api.requests_max@2", "60"),
            ("api.requests_max@3", "70"),
            ("api.overload_wait_ms", "10"),
        ]);
        let used = (options.api.requests_max, options.api.overload_wait_ms);
        assert_eq!(used, (60, 10));
        assert_eq!((options.revision, options.problems.len()), (Some(4), 0));
    }

    #[test]
    fn the_last_value_that_a_node_can_use_stays() {
        let name = "api.requests_max";
        let options = read(&[(name, "50"), (name, "many"), (name, "none")]);
        assert_eq!(options.api.requests_max, 50);
        assert_eq!(options.problems.len(), 1);
        let options = read(&[(name, "50"), (name, ""), (name, "many")]);
        assert_eq!(options.api, Options::default());
    }

    #[test]
    fn what_earlier_releases_stored_is_reported_with_the_command_that_deletes_it() {
        let mut stored = vec![
            ("api.limits.per_route", "/gone=1/2"),
            ("log.filter", "loud"),
        ];
        let removed = [
            "api.chat_messages_max",
            "api.chat_wait_ms_max",
            "api.chat_waiting_max",
            "api.friends_max",
            "api.list_items_max",
            "api.lists_max",
            "breaker.bucket.calls_min",
            "breaker.bucket.recovery_ms",
            "breaker.bucket.slow_percent",
            "breaker.bucket.window_ms",
            "breaker.leader.calls_min",
            "breaker.leader.recovery_ms",
            "breaker.leader.slow_percent",
            "breaker.leader.window_ms",
            "feed.half_life_long_s",
            "feed.half_life_medium_s",
            "feed.half_life_short_s",
            "feed.half_life_similar_s",
            "feed.trend_weight",
            "feed.watched_ms_min",
        ];
        stored.extend(removed.map(|name| (name, "100")));
        let options = read(&stored);
        assert_eq!(options.api, Options::default());
        assert_eq!(options.problems.len(), stored.len());
        for name in removed {
            let advice = format!("`yin config set {name} --default`");
            assert!(options.problems[name].contains(&advice), "{name}");
        }
    }

    #[test]
    fn refuse_applies_if_it_is_stored_but_cannot_be_entered() {
        let name = "api.words.comments";
        let options = read(&[(name, "refuse")]);
        assert_eq!(options.api.words.comments, WordAction::Reject);
        assert!(options.problems.is_empty());
        let reason = check_entered(name, "refuse").unwrap_err();
        assert!(reason.contains("pass, mask or reject"), "{reason}");
        assert_eq!(check_entered(name, " reject"), Ok("reject".to_owned()));
    }

    #[test]
    fn an_unusable_value_changes_nothing_and_is_reported() {
        let options = read(&[
            ("api.requests_max", "many"),
            ("api.overload_wait_ms", "10"),
            ("api.overload_wait_ms@2", "few"),
            ("later.setting", "1"),
            ("api.friends_max", "5"),
        ]);
        let expected = Options {
            overload_wait_ms: 10,
            ..Options::default()
        };
        assert_eq!(options.api, expected);
        let names: Vec<_> = options.problems.keys().map(String::as_str).collect();
        assert_eq!(
            names,
            [
                "api.friends_max",
                "api.overload_wait_ms@2",
                "api.requests_max",
                "later.setting"
            ]
        );
    }
}
