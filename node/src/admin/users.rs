//! The handlers behind `yin user`.

use api::codes;
use api_common::runtime::SystemRandom;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::account::former_identity::{self, ReleaseIdentity};
use model::account::methods::{ExternalIdentity, LinkIdentity};
use model::account::{CODE_LIFETIME_MS, IssueResetCode};
use model::id::UserId;
use serde::{Deserialize, Serialize};

use crate::admin::context::{AdminContext, ReadyNode, failure, unavailable};

/// A new password reset code. It is shown only once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ResetCode {
    pub(crate) user_id: u64,
    pub(crate) code: String,
    /// The web app's page for using the code; absent without `api.public_url`.
    pub(crate) link: Option<String>,
    pub(crate) expires_in_s: u64,
}

pub(crate) async fn issue_reset_code(
    ReadyNode(admin): ReadyNode,
    Json(name): Json<String>,
) -> Result<Json<ResetCode>, Response> {
    let name = name.trim();
    let user = named(&admin, name).await?;
    let code = codes::generate(&SystemRandom);
    let issue = IssueResetCode {
        user,
        code: codes::hash(&code),
        mailed_to: None,
    };
    admin.propose(issue.into()).await?;
    tracing::info!(target: "audit", user = user.0, "a password reset code was issued");
    let public_url = admin.public_url.as_deref();
    Ok(Json(ResetCode {
        user_id: user.0,
        link: public_url.map(|url| codes::reset_link(url, name, &code)),
        code,
        expires_in_s: CODE_LIFETIME_MS / 1_000,
    }))
}

/// Links the user with this name to an identity, and returns the user's id.
pub(crate) async fn link_identity(
    ReadyNode(admin): ReadyNode,
    Json((name, identity)): Json<(String, ExternalIdentity)>,
) -> Result<Json<u64>, Response> {
    let user = named(&admin, name.trim()).await?;
    admin
        .propose(LinkIdentity { user, identity }.into())
        .await?;
    tracing::info!(target: "audit", user = user.0, "an identity was linked by an operator");
    Ok(Json(user.0))
}

/// Releases a former identity, and returns the id of the user who held it.
pub(crate) async fn release_identity(
    ReadyNode(admin): ReadyNode,
    Json(identity): Json<ExternalIdentity>,
) -> Result<Json<u64>, Response> {
    let holder = former_identity::user(&admin.current_view().await?, &identity);
    let Some(user) = holder.map_err(unavailable)? else {
        let reason =
            "this is not a former identity of any account: check the issuer and the subject";
        return Err(failure(StatusCode::NOT_FOUND, reason.to_owned()));
    };
    admin.propose(ReleaseIdentity(identity).into()).await?;
    tracing::info!(target: "audit", user = user.0, "an identity was released by an operator");
    Ok(Json(user.0))
}

/// Returns the user with this current or former name. A robbed owner may know only the latter.
pub(crate) async fn named(admin: &AdminContext, name: &str) -> Result<UserId, Response> {
    let view = admin.current_view().await?;
    let Some(user) = model::account::rename::owner(&view, name).map_err(unavailable)? else {
        let reason = format!(
            "no user is named {name:?}: give the name used to log in, not the display name"
        );
        return Err(failure(StatusCode::NOT_FOUND, reason));
    };
    Ok(user)
}
