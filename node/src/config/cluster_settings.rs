//! The table of the cluster settings that control node behaviour.
//!
//! To add one, add a row to [`SETTINGS`]. [`ClusterOptions`](super::cluster_options::ClusterOptions) has the
//! values that a node uses.
use api::operator::SettingGroup;
use api_common::limits::rate_limit::PUBLIC_WRITE_LIMIT;
use model::cluster::setting::{APPLIED, SettingKind, SettingSpec};
use model::cluster::site;

/// The values that `yin config preset public` and `yin up` set.
pub(crate) const PUBLIC_PRESET: [(&str, &str); 11] = [
    (site::REGISTRATION.name, "invite"),
    (site::CONFUSABLE_NAMES.name, "all"),
    (site::STORED_BYTES.name, "5000000000"),
    (site::UPLOADS.name, "20"),
    (site::IMPORTS.name, "1000"),
    (site::COMMENTS.name, "200"),
    (site::IDENTICAL_COMMENTS.name, "10"),
    (site::CONVERSATIONS.name, "20"),
    (site::NEW_ACCOUNT_ACTIONS.name, "60"),
    ("api.limits.register_per_address", "1/100"),
    ("api.limits.write_per_user", PUBLIC_WRITE_LIMIT),
];

/// The settings that admins may read and change in the browser, by section of the form. All others need `yin config`.
///
/// An admin is not an operator: never list a secret, or a setting that names a path, a program or an address. Every
/// value of a listed setting's kind must be usable.
#[rustfmt::skip]
pub(crate) const COMMUNITY: [(SettingGroup, &[&str]); 6] = [
    (SettingGroup::Identity, &["site.name", "site.description", "site.color"]),
    (SettingGroup::Texts, &["site.rules", "site.privacy", "site.contact"]),
    (SettingGroup::Access, &[
        "site.access", "registration", "review", "login.staff_second_factor", "chat.friends_only", "site.reach",
        "names.reserved", "names.confusable",
    ]),
    (SettingGroup::Quotas, &[
        "quota.stored_bytes", "api.upload.bytes_max", "api.upload.duration_s_max", "quota.uploads_per_day",
        "quota.imports_per_day", "quota.comments_per_day", "quota.identical_comments_per_day",
        "quota.conversations_per_day", "quota.new_account_actions_per_day",
    ]),
    (SettingGroup::Words, &["api.words.list", "api.words.titles", "api.words.comments", "api.words.messages", "api.words.names"]),
    (SettingGroup::Federation, &["federation.mode", "federation.allowed_domains", "federation.blocked_domains"]),
];

/// One setting, and how it takes effect.
pub(crate) struct SettingRow {
    pub(crate) spec: SettingSpec,
    pub(crate) effect: Effect,
}

/// How a setting takes effect on a node, without a restart.
#[derive(Clone, Copy)]
pub(crate) enum Effect {
    /// It replaces the option of the API with the same name. Only for options that each request reads: see
    /// [`api::App::set_options`].
    ApiOption,
    /// It replaces the field of [`BackupOptions`](yin_backup::options::BackupOptions) with the same name.
    Backup,
    /// It replaces the rule of a circuit breaker with the same name.
    BreakerRule,
    /// It replaces `YIN_LOG`.
    LogFilter,
}

const RATE: SettingKind = SettingKind::Rate { max: 1_000_000 };
/// What happens to a text with a sensitive word.
const WORD_ACTION: SettingKind = SettingKind::Word(&["pass", "mask", "reject"]);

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
pub(crate) static SETTINGS: [SettingRow; 41] = [
    api_option(
        "api.cdn_url",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "Base URL of a CDN in front of the nodes, from which clients fetch videos, covers and images.",
    ),
    api_option(
        "api.chat_poll_includes_own",
        SettingKind::Switch,
        "",
        "Whether a chat poll also returns the user's own messages.",
    ),
    api_option(
        "api.connections_max",
        number(16, 1_000_000),
        "connections",
        "Maximum number of client connections per node. By default, only its open file limit and its memory apply.",
    ),
    api_option(
        "api.limits.cluster_wide",
        SettingKind::Switch,
        "",
        "Rate limits that apply to the cluster as a whole. Each node allows its share.",
    ),
    api_option(
        "api.limits.list_per_address",
        RATE,
        "hundreds of elements",
        "Rate limit per client address and node for Douyin lists of 200 or more elements, and for the following \
         feed beyond 2,000 follows, where ten follows count as one element.",
    ),
    api_option(
        "api.limits.login_per_address",
        RATE,
        "logins",
        "Rate limit for logins per client address and node.",
    ),
    api_option(
        "api.limits.per_route",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "Rate limits per route, shared by all clients: `/douyin/comment/list=50/200`.",
    ),
    api_option(
        "api.limits.read_per_address",
        RATE,
        "reads",
        "Rate limit for reads per client address and node.",
    ),
    api_option(
        "api.limits.read_per_user",
        RATE,
        "reads",
        "Rate limit for reads per user and node.",
    ),
    api_option(
        "api.limits.register_per_address",
        RATE,
        "users",
        "Rate limit for registrations per client address and node.",
    ),
    api_option(
        "api.limits.requests",
        RATE,
        "requests",
        "Rate limit for all requests to one node, except for files.",
    ),
    api_option(
        "api.limits.upload_per_address",
        RATE,
        "uploads",
        "Rate limit for uploads per client address and node.",
    ),
    api_option(
        "api.limits.upload_per_user",
        RATE,
        "uploads",
        "Rate limit for uploads per user and node.",
    ),
    api_option(
        "api.limits.write_per_address",
        RATE,
        "writes",
        "Rate limit for writes per client address and node.",
    ),
    api_option(
        "api.limits.write_per_user",
        RATE,
        "writes",
        "Rate limit for writes per user and node. A write counts once more for every 256 bytes that it logs or stores.",
    ),
    api_option(
        "api.media_stale_s_max",
        number(60, 604_800),
        "s",
        "How long a node that is cut off from the leader keeps serving public videos and images.",
    ),
    api_option(
        "api.overload_wait_ms",
        number(0, 60_000),
        "ms",
        "Writes are rejected when requests wait this long for a thread. 0 disables this load shedding.",
    ),
    api_option(
        "api.read_timeout_ms",
        number(100, 60_000),
        "ms",
        "How long a read may wait for the node to catch up.",
    ),
    api_option(
        "api.redirect_to_nearest",
        SettingKind::Switch,
        "",
        "Whether browsers and players are redirected to a significantly closer node.",
    ),
    api_option(
        "api.requests_max",
        number(16, 1_000_000),
        "requests",
        "Maximum number of concurrent requests per node.",
    ),
    api_option(
        "api.upload.bytes_max",
        number(1 << 20, 1 << 40),
        "bytes",
        "Maximum size of an uploaded video.",
    ),
    api_option(
        "api.upload.duration_s_max",
        number(0, 86_400),
        "s",
        "Maximum duration of an uploaded video. 0 disables the limit, and is set when an older cluster is upgraded.",
    ),
    api_option(
        "api.upload.rendition_height_max",
        SettingKind::Choice(&[480, 720, 1_080]),
        "pixels",
        "The shorter side of the largest rendition of new videos.",
    ),
    api_option(
        "api.words.comments",
        WORD_ACTION,
        "",
        "Action for comments that contain sensitive words.",
    ),
    api_option(
        "api.words.file",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "Path of a file on each node with one sensitive word per line. Rename the file when you change it.",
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
        "Action for messages that contain sensitive words.",
    ),
    api_option(
        "api.words.names",
        SettingKind::Word(&["pass", "reject"]),
        "",
        "Action for new user names that contain sensitive words.",
    ),
    api_option(
        "api.words.titles",
        WORD_ACTION,
        "",
        "Action for titles, descriptions and captions that contain sensitive words.",
    ),
    api_option(
        "api.write_timeout_ms",
        number(100, 60_000),
        "ms",
        "How long a write may wait to be committed.",
    ),
    backup_option(
        "backup.drill_every_d",
        number(1, 365),
        "days",
        "Interval between automatic test restores of the latest backup.",
    ),
    backup_option(
        "backup.every_h",
        number(1, 8_760),
        "hours",
        "Interval between scheduled backups, once `backup.to` is set.",
    ),
    backup_option(
        "backup.keep",
        number(1, 10_000),
        "backups",
        "Number of scheduled backups to retain. Other backups are retained as long as an older scheduled one is.",
    ),
    backup_option(
        "backup.log_every_s",
        number(10, 86_400),
        "s",
        "Interval between log archiving runs. A disaster loses the writes since the last run.",
    ),
    backup_option(
        "backup.mib_per_s",
        number(1, 100_000),
        "MiB/s",
        "Maximum read rate of a backup, so that it does not slow down the node.",
    ),
    backup_option(
        "backup.node",
        number(1, 1_000_000),
        "",
        "The node that creates backups. If unset, or while that node is down, a live voter does.",
    ),
    backup_option(
        "backup.to",
        SettingKind::Text { bytes_max: 1_000 },
        "",
        "The backup location: a directory on the node that creates backups, or s3://BUCKET/FOLDER.",
    ),
    backup_option(
        "backup.with_blobs",
        SettingKind::Word(&["true", "false", "local"]),
        "",
        "Whether backups copy the videos and covers; `local`: only while they are on the local disk. By default they \
         do, except to the videos' own S3 server.",
    ),
    breaker_rule(
        "breaker.bucket.slow_ms",
        number(10, 600_000),
        "ms",
        "A bucket request counts as slow if its response starts later than this.",
    ),
    breaker_rule(
        "breaker.leader.slow_ms",
        number(10, 600_000),
        "ms",
        "A request to the leader counts as slow after this time plus 16 round trips to the furthest voter.",
    ),
    SettingRow {
        spec: SettingSpec {
            name: "log.filter",
            kind: SettingKind::Text { bytes_max: 1_000 },
            unit: "",
            default: None,
            purpose: "The log filter of all nodes, as in YIN_LOG: `info,access=debug`.",
        },
        effect: Effect::LogFilter,
    },
];

/// Returns all cluster settings, including those that log commands read.
pub(crate) fn specs() -> impl Iterator<Item = &'static SettingSpec> {
    read_from_state().chain(SETTINGS.iter().map(|row| &row.spec))
}

/// Returns the settings that are read directly from the state, and so are the same on all nodes.
pub(crate) fn read_from_state() -> impl Iterator<Item = &'static SettingSpec> {
    APPLIED
        .iter()
        .chain(&site::SETTINGS)
        .chain([&api::federation::client::ALLOW_PRIVATE])
        .chain(&api::FEED_SETTINGS)
}

/// Returns the error message for an unknown setting.
pub(crate) fn unknown(name: &str) -> String {
    // Capitals suggest a secret, unless the name begins like that of a setting.
    let small = name.to_ascii_lowercase();
    let start = api_common::redact::name(&small);
    let is_typo = specs().any(|it| it.name.split('.').next() == start.split('.').next());
    let name = match is_typo {
        true => &name[..start.len()],
        false => api_common::redact::name(name),
    };
    format!("{name} is not a cluster setting: `yin config list` shows all settings")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn community_settings_exist_and_their_texts_are_no_paths_or_secrets() {
        for name in COMMUNITY.iter().flat_map(|(_, names)| *names) {
            let spec = specs().find(|spec| spec.name == *name).expect(name);
            let is_text = matches!(spec.kind, SettingKind::Text { .. });
            let is_prose =
                name.starts_with("site.") || ["names.reserved", "api.words.list"].contains(name);
            assert!(!is_text || is_prose || name.ends_with("_domains"), "{name}");
        }
    }

    #[test]
    fn names_are_sorted_and_each_is_there_once() {
        let names: Vec<_> = SETTINGS.iter().map(|row| row.spec.name).collect();
        assert!(names.is_sorted_by(|one, next| one < next), "{names:?}");
    }
}
