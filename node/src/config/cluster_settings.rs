//! The table of the settings of the whole cluster that say how nodes behave.
//!
//! To add one, add a row to [`SETTINGS`]. [`ClusterOptions`](super::cluster_options::ClusterOptions) has the
//! values that a node uses.
use model::setting::{APPLIED, SettingKind, SettingSpec};

/// One setting, and how it takes effect.
pub(crate) struct SettingRow {
    pub(crate) spec: SettingSpec,
    pub(crate) effect: Effect,
}

/// How a setting takes effect on a node, without a restart.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// It replaces the option of the API with the same name. Only for options that each request reads: see
    /// [`api::Tuner::set`].
    ApiOption,
    /// It replaces the field of [`BackupOptions`](crate::config::backups::BackupOptions) with the same name.
    Backup,
    /// It replaces the rule of a circuit breaker with the same name.
    BreakerRule,
    /// It replaces `YIN_LOG`.
    LogFilter,
}

const RATE: SettingKind = SettingKind::Rate { max: 1_000_000 };
/// What happens to a text with a sensitive word.
const WORD_ACTION: SettingKind = SettingKind::Word(&["pass", "mask", "refuse"]);

const fn number(min: u64, max: u64) -> SettingKind {
    SettingKind::Number { min, max }
}

const fn api_option(
    name: &'static str,
    kind: SettingKind,
    unit: &'static str,
    purpose: &'static str,
) -> SettingRow {
    SettingRow {
        spec: SettingSpec {
            name,
            kind,
            unit,
            default: None,
            purpose,
        },
        effect: Effect::ApiOption,
    }
}

const fn backup_option(
    name: &'static str,
    kind: SettingKind,
    unit: &'static str,
    purpose: &'static str,
) -> SettingRow {
    SettingRow {
        effect: Effect::Backup,
        ..api_option(name, kind, unit, purpose)
    }
}

const fn breaker_rule(
    name: &'static str,
    kind: SettingKind,
    unit: &'static str,
    purpose: &'static str,
) -> SettingRow {
    SettingRow {
        effect: Effect::BreakerRule,
        ..api_option(name, kind, unit, purpose)
    }
}

/// All of them, by name.
pub(crate) static SETTINGS: [SettingRow; 51] = [
    api_option(
        "api.cdn_url",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "Where clients fetch videos, covers and pictures: a CDN in front of the nodes.",
    ),
    api_option(
        "api.chat_messages_max",
        number(1, 10_000),
        "messages",
        "The most messages in one answer.",
    ),
    api_option(
        "api.chat_poll_includes_own",
        SettingKind::Switch,
        "",
        "A chat poll also returns the user's own messages.",
    ),
    api_option(
        "api.chat_wait_ms_max",
        number(0, 60_000),
        "ms",
        "The longest wait of a chat poll.",
    ),
    api_option(
        "api.chat_waiting_max",
        number(0, 1_000_000),
        "polls",
        "Chat polls that may wait on one node at the same time.",
    ),
    api_option(
        "api.connections_max",
        number(16, 1_000_000),
        "connections",
        "Client connections of one node; never more than its limit of open files allows.",
    ),
    api_option(
        "api.friends_max",
        number(1, 100_000),
        "users",
        "The most friends in one list.",
    ),
    api_option(
        "api.limits.cluster_wide",
        SettingKind::Switch,
        "",
        "These limits hold for all nodes together: each allows its share.",
    ),
    api_option(
        "api.limits.login_per_address",
        RATE,
        "logins",
        "Logins from one client address, on each node.",
    ),
    api_option(
        "api.limits.per_route",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "Limits for all clients together: `/douyin/comment/list=50/200`.",
    ),
    api_option(
        "api.limits.read_per_address",
        RATE,
        "reads",
        "Reads from one client address, on each node.",
    ),
    api_option(
        "api.limits.read_per_user",
        RATE,
        "reads",
        "Reads of one user, on each node.",
    ),
    api_option(
        "api.limits.register_per_address",
        RATE,
        "users",
        "New users from one client address, on each node.",
    ),
    api_option(
        "api.limits.requests",
        RATE,
        "requests",
        "All requests to one node, without files.",
    ),
    api_option(
        "api.limits.upload_per_address",
        RATE,
        "uploads",
        "Uploads from one client address, on each node.",
    ),
    api_option(
        "api.limits.upload_per_user",
        RATE,
        "uploads",
        "Uploads of one user, on each node.",
    ),
    api_option(
        "api.limits.write_per_address",
        RATE,
        "writes",
        "Writes from one client address, on each node.",
    ),
    api_option(
        "api.limits.write_per_user",
        RATE,
        "writes",
        "Writes of one user, on each node.",
    ),
    api_option(
        "api.list_items_max",
        number(1, 10_000_000),
        "items",
        "The most elements of one list when the client names no limit.",
    ),
    api_option(
        "api.lists_max",
        number(1, 100_000),
        "lists",
        "Lists with more than 100 elements that one node sends at the same time.",
    ),
    api_option(
        "api.overload_wait_ms",
        number(0, 60_000),
        "ms",
        "Writes are refused when requests wait this long for a thread. 0: none is.",
    ),
    api_option(
        "api.read_timeout_ms",
        number(100, 60_000),
        "ms",
        "How long a read may wait for the freshness that it needs.",
    ),
    api_option(
        "api.redirect_to_nearest",
        SettingKind::Switch,
        "",
        "Browsers and players are sent on to a clearly nearer node.",
    ),
    api_option(
        "api.requests_max",
        number(16, 1_000_000),
        "requests",
        "Requests that one node handles at the same time.",
    ),
    api_option(
        "api.upload.bytes_max",
        number(1 << 20, 1 << 40),
        "bytes",
        "The largest video.",
    ),
    api_option(
        "api.words.comments",
        WORD_ACTION,
        "",
        "What happens to comments with sensitive words.",
    ),
    api_option(
        "api.words.file",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "A file on each node with sensitive words, one a line. Give a changed file a new name.",
    ),
    api_option(
        "api.words.list",
        SettingKind::Text {
            bytes_max: 16 << 10,
        },
        "",
        "Sensitive words, separated by commas.",
    ),
    api_option(
        "api.words.messages",
        WORD_ACTION,
        "",
        "What happens to messages with sensitive words.",
    ),
    api_option(
        "api.words.names",
        SettingKind::Word(&["pass", "refuse"]),
        "",
        "What happens to new users whose names have sensitive words.",
    ),
    api_option(
        "api.words.titles",
        WORD_ACTION,
        "",
        "What happens to titles with sensitive words.",
    ),
    api_option(
        "api.write_timeout_ms",
        number(100, 60_000),
        "ms",
        "How long a write may wait for its commit.",
    ),
    backup_option(
        "backup.drill_every_d",
        number(1, 365),
        "days",
        "How often a node restores the latest backup beside itself, to prove that it can be restored.",
    ),
    backup_option(
        "backup.every_h",
        number(1, 8_760),
        "hours",
        "How often a backup is made, once `backup.to` is set.",
    ),
    backup_option(
        "backup.keep",
        number(1, 10_000),
        "backups",
        "How many scheduled backups are retained. Other backups stay as long as an older scheduled one does.",
    ),
    backup_option(
        "backup.log_every_s",
        number(10, 86_400),
        "s",
        "How often the log is archived. A disaster loses the writes since then.",
    ),
    backup_option(
        "backup.mib_per_s",
        number(1, 100_000),
        "MiB/s",
        "How fast a backup reads, so that it does not slow down the node.",
    ),
    backup_option(
        "backup.node",
        number(1, 1_000_000),
        "",
        "The node that makes the backups. Without a value, or while it is down: a living voter.",
    ),
    backup_option(
        "backup.to",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "The backup location: a directory on the node that makes them, or s3://BUCKET/FOLDER.",
    ),
    backup_option(
        "backup.with_blobs",
        SettingKind::Switch,
        "",
        "Backups have copies of the videos and covers, too.",
    ),
    breaker_rule(
        "breaker.bucket.calls_min",
        number(0, 1_000_000),
        "requests",
        "With fewer in the window, requests to the bucket always pass; 0: they always do.",
    ),
    breaker_rule(
        "breaker.bucket.recovery_ms",
        number(100, 600_000),
        "ms",
        "How long requests to a slow bucket fail at once, before one tries.",
    ),
    breaker_rule(
        "breaker.bucket.slow_ms",
        number(10, 600_000),
        "ms",
        "The bucket is slow when its answer begins later than this.",
    ),
    breaker_rule(
        "breaker.bucket.slow_percent",
        number(1, 100),
        "%",
        "So many slow requests make those to the bucket fail at once.",
    ),
    breaker_rule(
        "breaker.bucket.window_ms",
        number(100, 600_000),
        "ms",
        "The time for which requests to the bucket are counted.",
    ),
    breaker_rule(
        "breaker.leader.calls_min",
        number(0, 1_000_000),
        "requests",
        "With fewer in the window, requests that need the leader always pass; 0: they always do.",
    ),
    breaker_rule(
        "breaker.leader.recovery_ms",
        number(100, 600_000),
        "ms",
        "How long requests that need a slow leader fail at once, before one tries.",
    ),
    breaker_rule(
        "breaker.leader.slow_ms",
        number(10, 600_000),
        "ms",
        "The leader is slow when its answer to another node takes longer than this.",
    ),
    breaker_rule(
        "breaker.leader.slow_percent",
        number(1, 100),
        "%",
        "So many slow requests make those that need the leader fail at once.",
    ),
    breaker_rule(
        "breaker.leader.window_ms",
        number(100, 600_000),
        "ms",
        "The time for which requests that need the leader are counted.",
    ),
    SettingRow {
        spec: SettingSpec {
            name: "log.filter",
            kind: SettingKind::Text { bytes_max: 1_000 },
            unit: "",
            default: None,
            purpose: "What the nodes log, as in YIN_LOG: `info,access=debug`.",
        },
        effect: Effect::LogFilter,
    },
];

/// Returns all settings of the cluster, also those that commands read.
pub(crate) fn specs() -> impl Iterator<Item = &'static SettingSpec> {
    APPLIED.iter().chain(SETTINGS.iter().map(|row| &row.spec))
}

/// Says that there is no such setting.
pub(crate) fn unknown(name: &str) -> String {
    format!("{name} is no setting of the cluster: `yin config list` shows all")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_sorted_and_each_is_there_once() {
        let names: Vec<_> = SETTINGS.iter().map(|row| row.spec.name).collect();
        assert!(names.is_sorted_by(|one, next| one < next), "{names:?}");
    }
}
