//! The cluster settings of a community: registration, names, quotas and the site's own texts.
//!
//! They are read from the state. A change is validated only by the proposing node, and an invalid stored value
//! counts as the default. Commands read some of them: changing a range or a default needs a feature level.
use crate::cluster::setting::{SettingKind, SettingSpec};
use crate::engine::key;
use crate::engine::level;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::error::Fault;
use crate::federation::policy;

pub const ACCESS: SettingSpec = SettingSpec {
    name: "site.access",
    kind: SettingKind::Word(&["public", MEMBERS]),
    unit: "",
    default: Some("public"),
    purpose: "Who can watch: anybody, or only users who are logged in and not suspended. `members` also turns off embeds, RSS, the sitemap and federation.",
};
/// The value of [`ACCESS`] on a closed site.
pub const MEMBERS: &str = "members";
pub const REGISTRATION: SettingSpec = SettingSpec {
    name: "registration",
    kind: SettingKind::Word(&["open", "invite", "provider", "closed"]),
    unit: "",
    default: Some("open"),
    purpose: "Who may create an account: anybody, holders of an invitation, people whom the OpenID provider confirms, or nobody.",
};
pub const STAFF_SECOND_FACTOR: SettingSpec = SettingSpec {
    name: "login.staff_second_factor",
    kind: SettingKind::Switch,
    unit: "",
    default: Some("false"),
    purpose: "Whether moderators and admins need a passkey or an authenticator app to use their role.",
};
pub const PROVIDER_ONLY: SettingSpec = SettingSpec {
    name: "login.provider_only",
    kind: SettingKind::Switch,
    unit: "",
    default: Some("false"),
    purpose: "Whether every login needs the OpenID provider. An account's sessions and API tokens then work for 23 hours after its last login there.",
};
pub const REQUIRED_CLAIM: SettingSpec = text(
    "login.required_claim",
    1_000,
    "A claim that every OpenID login needs, with its allowed values, for example `groups=pupils,teachers`.",
);
pub const PASSKEY_DOMAIN: SettingSpec = text(
    "login.passkey_domain",
    253,
    "The domain below which all nodes have their host names, so that a passkey works at each. Needs `api.public_url`. Default: one host name.",
);
pub const CONFUSABLE_NAMES: SettingSpec = SettingSpec {
    name: "names.confusable",
    kind: SettingKind::Word(&["non_ascii", "all"]),
    unit: "",
    default: Some("non_ascii"),
    purpose: "Which look-alike user names are rejected. `non_ascii` allows two ASCII names such as user1 and userl.",
};
pub const RESERVED_NAMES: SettingSpec = SettingSpec {
    default: Some("admin, administrator, moderator, official, root, staff, support, system"),
    ..text(
        "names.reserved",
        4 << 10,
        "Names that cannot be registered, nor can their look-alikes. Separated by commas.",
    )
};
pub const STORED_BYTES: SettingSpec = quota(
    "quota.stored_bytes",
    "bytes",
    "Maximum total size of one user's uploaded videos, and of the renditions and covers of their remixes. 0 disables the quota.",
);
pub const UPLOADS: SettingSpec = quota(
    "quota.uploads_per_day",
    "uploads",
    "Maximum number of uploads per user and UTC day. 0 disables the quota.",
);
pub const IMPORTS: SettingSpec = quota(
    "quota.imports_per_day",
    "videos",
    "Maximum number of videos older than seven days that a user imports per UTC day. They do not count as uploads. 0 disables the quota.",
);
pub const COMMENTS: SettingSpec = quota(
    "quota.comments_per_day",
    "comments",
    "Maximum number of comments and replies per user and UTC day. 0 disables the quota.",
);
pub const IDENTICAL_COMMENTS: SettingSpec = quota(
    "quota.identical_comments_per_day",
    "comments",
    "How often a user may post the same comment per UTC day; further ones are spam. 0 disables the check.",
);
pub const CONVERSATIONS: SettingSpec = quota(
    "quota.conversations_per_day",
    "conversations",
    "Maximum number of conversations that a user starts per UTC day. 0 disables the quota.",
);
pub const NEW_ACCOUNT_ACTIONS: SettingSpec = quota(
    "quota.new_account_actions_per_day",
    "actions",
    "Maximum number of uploads, comments, mentions, follows and messages to non-followers who have not accepted the conversation, per UTC day, in an account's first three days. 0 disables the quota.",
);
pub const AV1_VIEWS: SettingSpec = SettingSpec {
    default: Some("50"),
    ..quota(
        "media.av1_views_min",
        "views",
        "A video with this many views is encoded again with slower settings, and with AV1. That reduces its traffic but costs CPU time and storage. 0 disables both.",
    )
};
pub(crate) const RELEASE_DELAYS: &[&str] =
    &["0d", "1d", "3d", "7d", "14d", "30d", "90d", "365d", "never"];
pub const RELEASE_ORIGINALS: SettingSpec = SettingSpec {
    name: "media.release_originals_after",
    // Not a number, because 0 turns other settings off, and a mistake here would delete files.
    kind: SettingKind::Word(RELEASE_DELAYS),
    unit: "",
    default: Some("never"),
    purpose: "How many days after its renditions were verified in storage an uploaded file is deleted. This cannot be undone.",
};
pub const NAME: SettingSpec = SettingSpec {
    default: Some("yin"),
    ..text("site.name", 100, "The name of the site.")
};
pub const DESCRIPTION: SettingSpec = text(
    "site.description",
    500,
    "What the site is about, for search engines, link previews and the installed app.",
);
pub const COLOR: SettingSpec = SettingSpec {
    kind: SettingKind::Color,
    ..text(
        "site.color",
        0,
        "The colour of buttons and links. The web app adjusts it for contrast.",
    )
};
pub const REACH: SettingSpec = SettingSpec {
    name: "site.reach",
    kind: SettingKind::Switch,
    unit: "",
    default: Some("true"),
    purpose: "Whether search engines may index the site, other sites may embed its videos, and it has RSS feeds.",
};
pub const CONTACT: SettingSpec = text(
    "site.contact",
    1_000,
    "How users and authorities reach the operator, for example an email address.",
);
pub const RULES: SettingSpec = text(
    "site.rules",
    32 << 10,
    "The rules of the site, as plain text of several lines.",
);
pub const PRIVACY: SettingSpec = text(
    "site.privacy",
    32 << 10,
    "The privacy policy of the site, as plain text of several lines.",
);

pub static SETTINGS: [SettingSpec; 27] = [
    ACCESS,
    REGISTRATION,
    STAFF_SECOND_FACTOR,
    PROVIDER_ONLY,
    REQUIRED_CLAIM,
    PASSKEY_DOMAIN,
    CONFUSABLE_NAMES,
    RESERVED_NAMES,
    STORED_BYTES,
    UPLOADS,
    IMPORTS,
    COMMENTS,
    IDENTICAL_COMMENTS,
    CONVERSATIONS,
    NEW_ACCOUNT_ACTIONS,
    AV1_VIEWS,
    RELEASE_ORIGINALS,
    NAME,
    DESCRIPTION,
    COLOR,
    REACH,
    CONTACT,
    RULES,
    PRIVACY,
    policy::MODE,
    policy::ALLOWED_DOMAINS,
    policy::BLOCKED_DOMAINS,
];

/// Returns the value of one of [`SETTINGS`]; `None` if it is unset and has no default.
pub fn value(view: &impl View, spec: &SettingSpec) -> Result<Option<String>, Fault> {
    let name = spec.name.to_owned();
    let stored = view.read(&key::Configured { name })?;
    let valid = stored.and_then(|setting| spec.kind.check(&setting.value));
    match valid {
        Some(value) if level::of(view)? >= level::COMMUNITY => Ok(Some(value)),
        _ => Ok(spec.default.map(str::to_owned)),
    }
}

/// Returns whether the site is closed to guests. Only a state at level 15 or later can be.
pub fn is_members_only(view: &impl View) -> Result<bool, Fault> {
    let name = ACCESS.name.to_owned();
    let stored = view.read(&key::Configured { name })?;
    Ok(stored.is_some_and(|it| it.value == MEMBERS))
}

/// Returns whether the setting `name` is a text of several lines, which is stored as [`escape`] returns it.
#[must_use]
pub fn has_lines(name: &str) -> bool {
    [RULES.name, PRIVACY.name, CONTACT.name].contains(&name)
}

/// Encodes a text as one line: a line break becomes `\n`, a backslash `\\`, and a tab four spaces.
#[must_use]
pub fn escape(text: &str) -> String {
    let escaped = text.trim().replace('\\', "\\\\").replace('\t', "    ");
    escaped.lines().collect::<Vec<_>>().join("\\n")
}

/// Decodes the result of [`escape`].
#[must_use]
pub fn unescape(line: &str) -> String {
    let parts = line.split("\\\\").map(|part| part.replace("\\n", "\n"));
    parts.collect::<Vec<_>>().join("\\")
}

/// Like [`value`], for a setting that [`has_lines`].
pub fn lines(view: &impl View, spec: &SettingSpec) -> Result<Option<String>, Fault> {
    Ok(value(view, spec)?.as_deref().map(unescape))
}

/// Returns the limit that one of the `quota.` settings sets; `None` if there is none.
pub fn limit(view: &impl View, spec: &SettingSpec) -> Result<Option<u64>, Fault> {
    let limit = value(view, spec)?.and_then(|value| value.parse().ok());
    Ok(limit.filter(|limit| *limit > 0))
}

const fn quota(name: &'static str, unit: &'static str, purpose: &'static str) -> SettingSpec {
    SettingSpec {
        name,
        kind: SettingKind::Number {
            min: 0,
            max: 1_000_000_000_000_000,
        },
        unit,
        default: Some("0"),
        purpose,
    }
}

const fn text(name: &'static str, bytes_max: usize, purpose: &'static str) -> SettingSpec {
    SettingSpec {
        name,
        kind: SettingKind::Text { bytes_max },
        unit: "",
        default: None,
        purpose,
    }
}
