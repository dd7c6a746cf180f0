//! Subscriptions to Web Push.
use api_common::http::error::{ApiError, Code, HandlerResult};
use axum::response::IntoResponse as _;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::StatusCode;
use model::social::push::{SubscribePush, Subscription, UnsubscribePush};
use serde::Deserialize;
use storage::state::SharedView;
use utoipa::ToSchema;

use crate::notify::push::{ENDPOINT_BYTES_MAX, Endpoint, VapidKey};
use crate::v1::call::V1Call;

/// The site's URL may come from the `Host` header, whose length the client chooses.
const SITE_CHARACTERS_MAX: usize = 300;

/// What `PushSubscription.toJSON()` returns in a browser.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPushSubscription {
    /// A public HTTPS URL of at most 2,048 bytes.
    endpoint: String,
    keys: PushKeys,
    /// Ignored.
    #[serde(rename = "expirationTime")]
    #[schema(nullable = false)]
    _expiration_time: Option<u64>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PushKeys {
    /// The device's P-256 public key: an uncompressed point of 65 bytes, in base64url.
    #[serde(default)]
    #[schema(required = true)]
    p256dh: String,
    /// The authentication secret: 16 bytes in base64url.
    #[serde(default)]
    #[schema(required = true)]
    auth: String,
}

/// Subscribe a device to push messages
///
/// The subscription ends with this session. A user has at most 10; a further one replaces the oldest.
#[utoipa::path(
    post, path = "/v1/me/push-subscriptions", tag = "notifications", request_body = NewPushSubscription,
    responses((status = 201, description = "The device is subscribed"))
)]
pub(super) async fn subscribe_to_push(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let NewPushSubscription { endpoint, keys, .. } = call.json()?;
    let is_point = |it: &Vec<u8>| it.len() == 65 && p256::PublicKey::from_sec1_bytes(it).is_ok();
    let public_key = decode(&keys.p256dh).filter(is_point);
    let auth_secret = decode(&keys.auth).and_then(|it| it.try_into().ok());
    let reason = "must have p256dh (an uncompressed P-256 point) and auth (16 bytes), in base64url";
    let keys = public_key.zip(auth_secret);
    let (public_key, auth_secret) = keys.ok_or_else(|| invalid("keys", reason))?;
    Endpoint::parse(&endpoint, &call.app.options().push_trusted_origins)
        .map_err(|reason| invalid("endpoint", reason))?;
    // Push services require HTTPS here, and a node behind a proxy may not know the scheme.
    let site = call.site().as_str().replacen("http://", "https://", 1);
    let subscription = Subscription {
        endpoint,
        public_key,
        auth_secret,
        site: site.chars().take(SITE_CHARACTERS_MAX).collect(),
    };
    let operation = SubscribePush { subscription }.into();
    call.write(Some(caller.token), operation).await?;
    Ok(StatusCode::CREATED.into_response())
}

/// Unsubscribe a device from push messages
#[utoipa::path(
    delete, path = "/v1/me/push-subscriptions", tag = "notifications",
    params(("endpoint" = String, Query, description = "The `endpoint` of the subscription.")),
    responses((status = 204, description = "You have no subscription with this endpoint"))
)]
pub(super) async fn unsubscribe_from_push(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let endpoint = call.query("endpoint")?;
    let endpoint = endpoint.ok_or_else(|| ApiError::missing("endpoint"))?;
    if endpoint.len() > ENDPOINT_BYTES_MAX {
        return Err(invalid("endpoint", "is too long"));
    }
    let endpoint = endpoint.to_owned();
    let operation = UnsubscribePush { endpoint };
    call.write_and_respond(caller, operation).await
}

/// Returns the cluster's VAPID public key.
pub(super) fn public_key(call: &V1Call, view: &SharedView) -> Result<String, ApiError> {
    let secret = model::cluster::identity(view)?.ok_or(Code::Unavailable)?;
    let derive = || VapidKey::of(&secret.position_key).public_key();
    Ok(call.api.push_key.get_or_init(derive).clone())
}

/// Also accepts padding and the standard alphabet, which clients that encode the keys themselves often use.
fn decode(text: &str) -> Option<Vec<u8>> {
    let text = text.trim_end_matches('=').replace('+', "-");
    URL_SAFE_NO_PAD.decode(text.replace('/', "_")).ok()
}

fn invalid(field: &str, reason: &str) -> ApiError {
    let message = format!("{field} {reason}");
    ApiError::invalid(Code::PushSubscriptionInvalid, field, message)
}
