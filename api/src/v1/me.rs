//! The caller's own profile.
use api_common::http::error::{Code, HandlerResult};
use api_video::captions;
use axum::extract::{Request, State};
use model::account;
use model::account::profile::{SetAvatar, SetLanguage};
use model::account::regain::{self, Means, Regained};
use model::account::user;
use model::moderation::role;
use model::privacy::reach;
use model::privacy::visibility::Role;
use raft::interface::Written;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::account::profile::{self, AVATAR_BYTES_MAX, Texts};
use crate::service::call::session::{Caller, Reader};
use crate::v1::V1;
use crate::v1::call::{V1Call, ok};
use crate::v1::privacy::Privacy;
use crate::v1::scalar::{Id, Time};
use crate::v1::user::User;

/// Your profile, with the members that only you can see.
#[derive(Serialize, ToSchema)]
pub(super) struct Me {
    #[serde(flatten)]
    user: User,
    #[serde(flatten)]
    settings: OwnSettings,
}

/// The members of your profile that only you can see.
#[derive(Serialize, ToSchema)]
struct OwnSettings {
    /// Known values: `{Role}`.
    role: &'static str,
    privacy: Privacy,
    /// Whether a moderator has replaced your name, and you have not chosen another.
    name_reset: bool,
    /// When you can change your name again. Absent if you can do so now.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = DateTime, nullable = false)]
    next_name_change_at: Option<Time>,
    /// Whether you can return to a former name without waiting, because the account was recovered.
    can_restore_name: bool,
    /// Present for 7 days after a password reset or `POST /v1/me/security-reset`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    recovery: Option<AccountRecovery>,
    /// See `PUT /v1/me/reach-limit`.
    reach_limited: bool,
    /// Whether you have opted in with `PUT /v1/me/federation`. It has an effect only if you have a `fediverse_address`.
    federation_enabled: bool,
    /// See `PUT /v1/me/federation/searchable`.
    federation_searchable: bool,
    /// It remains after you opt out.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    federation_handle: Option<String>,
    /// The verified address.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    email: Option<String>,
    /// An address that is not verified yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pending_email: Option<String>,
    /// The language of your mails, if you have set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    language: Option<String>,
    /// The number of unused recovery codes.
    recovery_code_count: u64,
    /// False for an account that OpenID Connect created, until it sets one, and while the provider replaces it.
    has_password: bool,
    has_totp: bool,
    /// Whether the secret of your authenticator app may have been stolen from the site. Enrol again to replace it.
    totp_exposed: bool,
    passkey_count: u64,
    /// The issuer of the linked OpenID identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    identity_issuer: Option<String>,
    /// Whether your role has no effect until you add a second factor.
    needs_second_factor: bool,
}

/// What recent recoveries of your account have stopped, because somebody else may have started it.
#[derive(Serialize, ToSchema)]
pub(super) struct AccountRecovery {
    /// The time of the latest one.
    #[schema(value_type = String, format = DateTime)]
    recovered_at: Time,
    /// Whether it removed all other ways to log in. If not, those that a thief has added still work.
    secured: bool,
    /// Whether it used a code from staff, which also removes the recovery codes and the email address.
    by_staff: bool,
    /// Videos that were scheduled, or awaited processing or a review. They were made private.
    video_count: u64,
    /// The first 500 of those videos. They may have been deleted since.
    #[schema(value_type = Vec<String>)]
    video_ids: Vec<Id>,
    /// Cancelled changes of covers.
    cover_count: u64,
    /// Cancelled resumable uploads.
    upload_count: u64,
    /// Withdrawn requests to follow other users.
    follow_request_count: u64,
}

impl From<Regained> for AccountRecovery {
    fn from(record: Regained) -> Self {
        let stopped = record.stopped;
        Self {
            recovered_at: Time(record.at),
            secured: record.means != Means::OwnCode,
            by_staff: record.means == Means::StaffCode,
            video_count: stopped.video_count,
            video_ids: stopped.videos.into_iter().map(|it| Id(it.0)).collect(),
            cover_count: stopped.covers,
            upload_count: stopped.uploads,
            follow_request_count: stopped.follow_requests,
        }
    }
}

/// Absent members stay unchanged. An empty string clears one.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ProfileUpdate {
    #[schema(max_length = 50, nullable = false)]
    display_name: Option<String>,
    #[schema(max_length = 300, nullable = false)]
    bio: Option<String>,
    /// Removes your avatar in the same change.
    #[schema(nullable = false)]
    remove_avatar: Option<bool>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct LanguageChange {
    /// A BCP 47 tag such as `en` or `zh-CN`. An empty string clears it.
    language: String,
}

/// A JPEG, PNG, WebP or GIF file of at most 10 MiB.
#[derive(ToSchema)]
#[schema(value_type = String, format = Binary)]
#[expect(dead_code, reason = "only describes the body")]
pub(super) struct Image(Vec<u8>);

fn respond(call: &V1Call, reader: &Reader, caller: Caller) -> HandlerResult {
    let profile =
        user::profile(&reader.view, Some(caller.user), caller.user)?.ok_or(Code::TokenInvalid)?;
    let recovery = account::recovery(&reader.view, caller.user)?;
    let methods = account::methods::of(&reader.view, caller.user)?;
    let member = model::federation::member::of(&reader.view, caller.user)?;
    let federation_enabled = member.as_ref().is_some_and(|it| it.is_on);
    let is_staff = profile.standing.role > Role::User;
    let names = account::rename::history(&reader.view, caller.user)?;
    let now = call.now(&reader.view)?;
    let must_wait = names.next_change > now;
    let regained = regain::latest(&reader.view, caller.user)?;
    Ok(ok(&Me {
        settings: OwnSettings {
            role: profile.standing.role.name(),
            privacy: profile.standing.privacy.into(),
            name_reset: names.is_assigned,
            next_name_change_at: must_wait.then_some(Time(names.next_change)),
            can_restore_name: names.allows_return(&profile.name),
            recovery: regained.filter(|it| it.is_recent(now)).map(Into::into),
            reach_limited: reach::is_limited(&reader.view, caller.user)?,
            federation_enabled,
            federation_searchable: member.as_ref().is_some_and(|it| it.search().is_chosen),
            federation_handle: member.map(|it| it.handle),
            email: recovery.email,
            pending_email: recovery.pending_email,
            language: account::profile::language(&reader.view, caller.user)?,
            recovery_code_count: recovery.codes.len() as u64,
            has_password: !methods.is_passwordless
                && !account::provider::replaces_password(&reader.view, caller.user)?,
            has_totp: methods.totp.is_some(),
            totp_exposed: account::methods::is_totp_exposed(&reader.view, caller.user)?,
            passkey_count: methods.passkeys.len() as u64,
            identity_issuer: methods.identity.map(|it| it.issuer),
            needs_second_factor: is_staff && role::lacks_second_factor(&reader.view, caller.user)?,
        },
        user: match federation_enabled {
            true => User::new(call, profile, Some(false)).with_address(reader)?,
            false => User::new(call, profile, Some(false)),
        },
    }))
}

/// Responds with the caller's profile as it is after `written`.
pub(super) async fn respond_after(
    call: &V1Call,
    caller: Caller,
    written: &Written,
) -> HandlerResult {
    respond(call, &call.read_on(caller, written).await?, caller)
}

/// Get your profile
#[utoipa::path(get, path = "/v1/me", tag = "accounts", responses((status = 200, description = "Your profile", body = Me)))]
pub(super) async fn get_me(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    respond(&call, &reader, caller)
}

/// Edit your profile
#[utoipa::path(
    patch, path = "/v1/me", tag = "accounts", request_body = ProfileUpdate,
    responses((status = 200, description = "Your profile", body = Me))
)]
pub(super) async fn update_me(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let update: ProfileUpdate = call.json()?;
    let texts = Texts {
        display_name: update.display_name.as_deref(),
        bio: update.bio.as_deref(),
    };
    let written = profile::edit(&call, caller, texts, update.remove_avatar == Some(true)).await?;
    respond_after(&call, caller, &written).await
}

/// Set the language of your mails
///
/// Mails are in English if the site has no translation for it.
#[utoipa::path(
    put, path = "/v1/me/language", tag = "accounts", request_body = LanguageChange,
    responses((status = 204, description = "The language is set"))
)]
pub(super) async fn set_language(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let LanguageChange { mut language } = call.json()?;
    if !language.is_empty() {
        language = captions::language(&language)?;
    }
    call.write_and_respond(caller, SetLanguage { language })
        .await
}

/// Upload your avatar
///
/// The image is cropped to a square and re-encoded without its metadata. The parameters change your profile as
/// `PATCH /v1/me` does, in the same step: after an error, nothing has changed.
#[utoipa::path(
    put, path = "/v1/me/avatar", tag = "accounts",
    params(
        ("display_name" = Option<String>, Query, nullable = false, description = "Your new display name."),
        ("bio" = Option<String>, Query, nullable = false, description = "Your new bio."),
    ),
    request_body(content = inline(Image), content_type = "application/octet-stream"),
    responses((status = 200, description = "Your profile", body = Me))
)]
pub(super) async fn set_avatar(State(api): State<V1>, request: Request) -> HandlerResult {
    let call = V1Call::receive(&api, request, AVATAR_BYTES_MAX).await?;
    let caller = call.authenticate_writer().await?;
    let texts = Texts {
        display_name: call.query("display_name")?,
        bio: call.query("bio")?,
    };
    let written = profile::set_avatar(&call, caller, &call.body, texts).await?;
    respond_after(&call, caller, &written).await
}

/// Remove your avatar
#[utoipa::path(
    delete, path = "/v1/me/avatar", tag = "accounts",
    responses((status = 204, description = "You have the generated avatar again"))
)]
pub(super) async fn delete_avatar(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    call.write_and_respond(caller, SetAvatar { image: None })
        .await
}
