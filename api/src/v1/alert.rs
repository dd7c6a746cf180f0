//! Alerts for the new posts of a followed user.
use api_common::http::error::HandlerResult;
use model::social::post_alert::SetAlerts;

use crate::v1::call::V1Call;

/// Turn on alerts for a user's new videos
///
/// You must follow the user, and the alerts end with that follow. You get a notification of the kind `post` for at most
/// one video of the user per hour. The user does not learn of this. Requires the feature `alerts`.
#[utoipa::path(
    put, path = "/v1/users/{id}/alerts", tag = "users",
    responses((status = 204, description = "The alerts are on"))
)]
pub(super) async fn enable_alerts(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| SetAlerts { user, is_on: true })
        .await
}

/// Turn off alerts for a user's new videos
#[utoipa::path(
    delete, path = "/v1/users/{id}/alerts", tag = "users",
    responses((status = 204, description = "The alerts are off"))
)]
pub(super) async fn disable_alerts(call: V1Call) -> HandlerResult {
    call.write_about_user(|user| SetAlerts { user, is_on: false })
        .await
}
