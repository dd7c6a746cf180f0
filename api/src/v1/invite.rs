//! `/v1/invites`: invitations, which admit to a site that needs one, and can make two users follow each other.
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::http::route::WRITE;
use model::account::registration::{self, CreateInvitation, Invitation, WithdrawInvitation};
use model::privacy::visibility::{self, Role};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::account::codes;
use crate::service::call::role::check_scope;
use crate::service::text::check_line;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewInvite {
    /// How many accounts it can create. The default is 1.
    #[schema(minimum = 1, maximum = 100_000, nullable = false)]
    uses: Option<u64>,
    /// The default is 7 days, and the maximum 365.
    #[schema(minimum = 1, maximum = 31_536_000_000_u64, nullable = false)]
    expires_in_ms: Option<u64>,
    /// Shown only to moderators.
    #[schema(max_length = 200, nullable = false)]
    note: Option<String>,
    /// You and each new user follow each other, if that user sends `follow_inviter`. A private account gets no request.
    /// Requires the feature `invite_follows`. An API token also needs the scope `write`.
    #[schema(nullable = false)]
    follow: Option<bool>,
}

/// A right to register.
#[derive(Serialize, ToSchema)]
pub(super) struct Invite {
    #[schema(value_type = String)]
    id: Id,
    /// The `invite` of `POST /v1/users`. Present only when the invitation is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    code: Option<String>,
    /// The web app's sign-up page with the code, and with `follow` also the creator's name. Present only when the
    /// invitation is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    url: Option<String>,
    uses_left: u64,
    #[schema(value_type = String, format = DateTime)]
    expires_at: Time,
    note: String,
    /// Whether its creator and a new user follow each other, if that user agrees.
    follow: bool,
    /// Absent for an operator. The invitation ends with the role of its creator.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    creator_id: Option<Id>,
}

page!(InvitePage of Invite);

impl From<Invitation> for Invite {
    fn from(invitation: Invitation) -> Self {
        Self {
            id: Id(invitation.id),
            code: None,
            url: None,
            uses_left: invitation.uses_left,
            expires_at: Time(invitation.expires),
            note: invitation.note,
            follow: invitation.follows,
            creator_id: invitation.creator.map(|it| Id(it.0)),
        }
    }
}

/// Create an invitation
#[utoipa::path(
    post, path = "/v1/invites", tag = "invites", request_body = NewInvite,
    responses((status = 201, description = "The invitation with its code", body = Invite))
)]
pub(super) async fn create_invite(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_as(Role::Moderator).await?;
    let new: NewInvite = call.json()?;
    let follows = new.follow.unwrap_or_default();
    if follows {
        // It follows and accepts followers in the caller's name.
        check_scope(caller, WRITE)?;
    }
    let note = new.note.unwrap_or_default().trim().to_owned();
    if !note.is_empty() {
        check_line("note", &note, 200)?;
    }
    let code = codes::generate(&*call.app.parts.random);
    let lifetime_ms = new.expires_in_ms.unwrap_or(7 * DAY_MS);
    let create = CreateInvitation {
        code: codes::hash(&code),
        uses: in_range("uses", new.uses.unwrap_or(1), 100_000)?,
        lifetime_ms: in_range("expires_in_ms", lifetime_ms, 365 * DAY_MS)?,
        note,
        is_operator: false,
        follows,
    };
    let written = call.write(Some(caller.token), create.into()).await?;
    let view = call.read_after(&written).await?.view;
    let stored = registration::invitation(&view, codes::hash(&code))?;
    let stored = stored.ok_or(Code::InvitationNotFound)?;
    let site = call.site().as_str();
    let url = if stored.follows {
        let inviter = visibility::user(&view, Some(caller.user), caller.user)?;
        codes::follow_link(site, &code, &inviter.ok_or(Code::UserNotFound)?.name)
    } else {
        codes::invitation_link(site, &code)
    };
    Ok(created(&Invite {
        url: Some(url),
        code: Some(code),
        ..stored.into()
    }))
}

/// List the valid invitations
#[utoipa::path(
    get, path = "/v1/invites", tag = "invites", params(Paging),
    responses((status = 200, description = "Newest first", body = InvitePage))
)]
pub(super) async fn list_invites(call: V1Call) -> HandlerResult {
    let reader = call.read_as(Role::Moderator).await?;
    let paging = Paging::of(&call)?;
    let mut items = registration::invitations(&reader.view, call.now(&reader.view)?)?;
    items.retain(|it| paging.after.is_none_or(|after| it.id < after));
    let last = paging.trim(&mut items).map(|last| last.id);
    Ok(ok(&InvitePage {
        next_cursor: paging.cursor(&reader, last),
        items: items.into_iter().map(Invite::from).collect(),
    }))
}

/// Withdraw an invitation
#[utoipa::path(
    delete, path = "/v1/invites/{id}", tag = "invites",
    responses((status = 204, description = "Its code is no longer valid"))
)]
pub(super) async fn delete_invite(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    call.authorize(caller, Role::Moderator).await?;
    let withdraw = call.id("id", |id| WithdrawInvitation { id })?;
    call.write_and_respond(caller, withdraw).await
}

fn in_range(field: &str, number: u64, max: u64) -> Result<u64, ApiError> {
    if (1..=max).contains(&number) {
        return Ok(number);
    }
    let message = format!("{field} must be an integer from 1 to {max}");
    Err(ApiError::invalid(Code::NumberInvalid, field, message))
}
