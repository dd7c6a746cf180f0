//! `/v1/site`: what a client needs to know about this service.
use api_common::http::error::HandlerResult;
use model::account::quota::{self, Daily, DailyUse};
use model::cluster::site;
use model::cluster::timeline::{self, Cause};
use model::moderation::admin::ICON_SIDES;
use model::time;
use model::video::job;
use serde::Serialize;
use utoipa::ToSchema;

use crate::federation::urls::Urls;
use crate::service::account::user::PASSWORD_CHARACTERS_MIN;
use crate::service::identity::Identity;
use crate::v1::call::{V1Call, ok};
use crate::v1::scalar::Time;

/// The features of this build.
pub(super) const FEATURES: &[&str] = &[
    "accounts",
    "admin",
    "bars",
    "captions",
    "consent",
    "conversations",
    "deletion",
    "discovery",
    "downloads",
    "email",
    "everyday",
    "federation_search",
    "friends",
    "groups",
    "import",
    "keep_unread",
    "language",
    "login_methods",
    "moderation",
    "notifications",
    "pins",
    "privacy",
    "push",
    "reauthentication",
    "renaming",
    "replies",
    "resumable_uploads",
    "scheduling",
    "search",
    "video_editing",
];

model::named! {
    /// A feature that depends on the site's nodes or settings.
    pub(super) enum Capability {
        Transcoding = "transcoding",
        AutomaticCaptions = "automatic_captions",
        Federation = "federation",
        Conversion = "conversion",
        Remixes = "remixes",
        Reach = "reach",
        CombinedEdits = "combined_edits": "one request can change a profile with its avatar, or a video with its cover",
        MembersOnly = "members_only": "admins can close the site",
        Alerts = "alerts",
        TopComments = "top_comments",
        InviteFollows = "invite_follows",
    }
}

/// The features that begin with the latest feature level.
const AFTER_UPGRADE: [Capability; 5] = [
    Capability::CombinedEdits,
    Capability::MembersOnly,
    Capability::Alerts,
    Capability::TopComments,
    Capability::InviteFollows,
];

/// This service's limits and features.
#[derive(Serialize, ToSchema)]
struct Site {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    description: Option<String>,
    /// For buttons and links, such as `#1a73e8`. It may lack contrast.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    color: Option<String>,
    /// A square PNG file, at most 96 pixels wide. Absent if the site has no icon of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    icon_url: Option<String>,
    /// The rules, as plain text. Show them at sign-up.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    rules: Option<String>,
    /// The privacy policy, as plain text.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    privacy: Option<String>,
    /// How to reach the operator, as plain text.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    contact: Option<String>,
    /// Who can watch. Known values: `{SiteAccess}`. With `members`, a request without a token fails with 401, except
    /// those to sign up, log in and recover an account.
    access: String,
    /// Known values: `{Registration}`.
    registration: String,
    /// The name of the OpenID provider, if users can log in with one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    oidc_provider: Option<String>,
    /// Whether every login needs that provider. An account's tokens then work for 23 hours after its last login there.
    provider_only: bool,
    quotas: Quotas,
    /// What follows the handle in a `fediverse_address`. Absent without the feature `federation`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    federation_domain: Option<String>,
    /// The `applicationServerKey` for push subscriptions, in base64url.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    push_public_key: Option<String>,
    /// The maximum size of a video file.
    max_upload_bytes: u64,
    /// The maximum duration of a video. Absent if there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    max_duration_ms: Option<u64>,
    /// The minimum number of characters in a new password.
    min_password_length: u64,
    /// An opaque id that is new after each restore or recovery, which may have lost recent sessions and writes. It
    /// can be absent even on a site that was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    timeline: Option<String>,
    /// The available features. Known values: `{Feature}`, `{Capability}`. The feature `everyday` covers bookmarks,
    /// reposts, muted words, statistics, message requests, and changes to comments and messages. The feature `groups`
    /// also covers replies and reactions in chat, and muting and clearing a conversation.
    /// During a rolling upgrade, new features are missing, and using them fails with `upgrade_in_progress`.
    features: Vec<&'static str>,
}

/// The limits per user. An absent member means no limit. Days begin at 00:00 UTC.
#[derive(Serialize, ToSchema)]
struct Quotas {
    /// The total size of the user's uploaded videos and unfinished uploads.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    stored_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    uploads_per_day: Option<u64>,
    /// Imports whose `created_at` is more than seven days old. Other imports count as uploads.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    imports_per_day: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    comments_per_day: Option<u64>,
    /// Conversations that the user starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    conversations_per_day: Option<u64>,
    /// Uploads, comments, mentions, follows, reposts and message requests in an account's first three days.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    new_account_actions_per_day: Option<u64>,
}

/// How much of each quota the caller has used. Daily actions are counted only while the site limits them.
#[derive(Serialize, ToSchema)]
struct Usage {
    stored_bytes: u64,
    uploads_per_day: u64,
    imports_per_day: u64,
    comments_per_day: u64,
    conversations_per_day: u64,
    new_account_actions_per_day: u64,
    /// When `new_account_actions_per_day` stops applying to you. Absent if it does not apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    new_account_until: Option<Time>,
}

/// Get your usage of the site's quotas
#[utoipa::path(get, path = "/v1/me/usage", tag = "site", responses((status = 200, description = "The usage", body = Usage)))]
pub(super) async fn get_usage(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let now = call.now(&reader.view)?;
    let DailyUse {
        counts,
        imports,
        new_account_actions,
        ..
    } = quota::today(&reader.view, caller.user, now)?;
    let reserved = model::video::upload::reserved_bytes(&reader.view, caller.user, now)?;
    let new_limit = site::limit(&reader.view, &site::NEW_ACCOUNT_ACTIONS)?;
    let new_until = quota::new_until(&reader.view, caller.user, now)?;
    Ok(ok(&Usage {
        stored_bytes: quota::stored_bytes(&reader.view, caller.user)? + reserved,
        uploads_per_day: counts[Daily::Uploads as usize],
        imports_per_day: imports,
        comments_per_day: counts[Daily::Comments as usize],
        conversations_per_day: counts[Daily::Conversations as usize],
        new_account_actions_per_day: new_account_actions,
        new_account_until: new_limit.and(new_until).map(Time),
    }))
}

/// Get the service's limits and features
#[utoipa::path(get, path = "/v1/site", tag = "site", responses((status = 200, description = "The site", body = Site)))]
pub(super) async fn get_site(call: V1Call) -> HandlerResult {
    let can_convert = call.can_convert().await?;
    let view = call.read_locally().await?.view;
    let has_transcoder = !job::transcoders(&view, time::request_time(&view)?)?
        .0
        .is_empty();
    let duration_s = call.app.options().upload.duration_s_max;
    let has_transcriber = !model::video::details::transcribers(&view)?.0.is_empty();
    let has_mail = call.app.parts.mailer.is_some();
    let features = FEATURES.iter().filter(|name| has_mail || **name != "email");
    let text = |spec| site::lines(&view, spec);
    let identity = Identity::read(&view)?;
    let federation = Urls::of(&view)?.filter(|_| !identity.is_members_only);
    let timeline = timeline::current(&view)?;
    let is_upgraded = model::engine::level::of(&view)? >= model::engine::level::V0_14;
    let is_restored = matches!(timeline.cause, Cause::Restore | Cause::Recover);
    Ok(ok(&Site {
        icon_url: identity
            .icon_path(ICON_SIDES[0])
            .map(|path| format!("{}/{path}", call.site().as_str())),
        name: identity.name,
        description: identity.description,
        color: identity.color,
        rules: text(&site::RULES)?,
        privacy: text(&site::PRIVACY)?,
        contact: text(&site::CONTACT)?,
        access: text(&site::ACCESS)?.unwrap_or_default(),
        registration: text(&site::REGISTRATION)?.unwrap_or_default(),
        oidc_provider: call.app.parts.oidc.as_ref().map(|it| it.name.clone()),
        provider_only: model::account::provider::is_required(&view)?,
        quotas: Quotas {
            stored_bytes: site::limit(&view, &site::STORED_BYTES)?,
            uploads_per_day: site::limit(&view, &site::UPLOADS)?,
            imports_per_day: site::limit(&view, &site::IMPORTS)?,
            comments_per_day: site::limit(&view, &site::COMMENTS)?,
            conversations_per_day: site::limit(&view, &site::CONVERSATIONS)?,
            new_account_actions_per_day: site::limit(&view, &site::NEW_ACCOUNT_ACTIONS)?,
        },
        federation_domain: federation.as_ref().map(|it| it.authority().to_owned()),
        push_public_key: Some(super::push::public_key(&call, &view)?),
        max_upload_bytes: call.app.options().upload.bytes_max,
        max_duration_ms: (duration_s > 0).then(|| duration_s.saturating_mul(1_000)),
        min_password_length: PASSWORD_CHARACTERS_MIN as u64,
        timeline: is_restored.then(|| timeline.id.to_string()),
        features: features
            .copied()
            .chain(has_transcoder.then_some(Capability::Transcoding.name()))
            .chain(has_transcriber.then_some(Capability::AutomaticCaptions.name()))
            .chain(federation.map(|_| Capability::Federation.name()))
            .chain(can_convert.then_some(Capability::Conversion.name()))
            .chain(can_convert.then_some(Capability::Remixes.name()))
            .chain(
                AFTER_UPGRADE
                    .iter()
                    .filter(|_| is_upgraded)
                    .map(|it| it.name()),
            )
            .chain(model::privacy::reach::of_site(&view)?.then_some(Capability::Reach.name()))
            .collect(),
    }))
}
