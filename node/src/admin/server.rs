//! The router of the admin socket and the admin port.
use std::time::Duration;

use axum::extract::connect_info::{ConnectInfo, Connected};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::routing::{get, post};
use axum::serve::IncomingStream;
use axum::{Json, Router};
use raft::interface::Consistency;
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;

use crate::admin::context::{AdminState, ReadyNode, failure, unavailable};
use crate::admin::protocol::{DifferenceInfo, VerifyResponse};
use crate::admin::{
    backups, blobs, clocks, community, drain, health, imports, limits, logs, page, retire, revoke,
    rotation, settings, show, status, tokens, traces, traffic, transfer, users,
};
use crate::membership::feature_level;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The grace period for requests in flight at shutdown.
const GRACE: Duration = Duration::from_secs(2);
const NOTHING_HERE: &str =
    "not found; the available paths are /, /metrics, /readyz, /status, /members and /traffic\n";

/// The user at the other end of the socket.
#[derive(Clone, Copy, Debug)]
struct SocketUser {
    uid: Option<u32>,
}

impl Connected<IncomingStream<'_, UnixListener>> for SocketUser {
    fn connect_info(stream: IncomingStream<'_, UnixListener>) -> Self {
        Self {
            uid: stream.io().peer_cred().ok().map(|cred| cred.uid()),
        }
    }
}

async fn owner_only(
    ConnectInfo(caller): ConnectInfo<SocketUser>,
    request: Request,
    next: Next,
) -> Response {
    let own_uid = rustix::process::geteuid().as_raw();
    if caller.uid.is_some_and(|uid| uid == own_uid || uid == 0) {
        return next.run(request).await;
    }
    failure(
        StatusCode::FORBIDDEN,
        "only the node's own user and root may administer it",
    )
}

/// Aborts requests that outlast the grace period at shutdown. A recount or a video import may take minutes.
async fn end_with_node(
    State(stop): State<CancellationToken>,
    request: Request,
    next: Next,
) -> Response {
    let over = async {
        stop.cancelled().await;
        tokio::time::sleep(GRACE).await;
    };
    tokio::select! {
        response = next.run(request) => response,
        () = over => unavailable("this node is stopping"),
    }
}

/// Returns the router of the admin port.
pub(crate) fn port_router(state: AdminState) -> Router {
    readable()
        .fallback(|| async { (StatusCode::NOT_FOUND, NOTHING_HERE) })
        .with_state(state)
}

/// Serves the admin socket until `stop`.
pub(crate) async fn serve(listener: UnixListener, state: AdminState, stop: CancellationToken) {
    let router = readable()
        .route("/verify", get(verify))
        .route("/verify/blobs", get(blobs::verify))
        .route("/show", post(show::show))
        .route("/bucket/claim", post(blobs::claim))
        .route("/bucket/move", get(blobs::moved).post(blobs::begin_move))
        .route("/backup", get(backups::progress).post(backups::make))
        .route("/backups", get(backups::list))
        .route("/token", get(tokens::list).post(tokens::make))
        .route("/user/reset-code", post(users::issue_reset_code))
        .route("/user/identity", post(users::link_identity))
        .route("/user/release-identity", post(users::release_identity))
        .route("/user/delete", post(super::deletion::delete_user))
        .route("/video/delete", post(super::deletion::delete_video))
        .route(
            "/user/service-token",
            post(super::moderation::issue_service_token),
        )
        .route("/moderation/action", post(super::moderation::decide))
        .route("/moderation/cases", post(super::moderation::cases))
        .route("/token/withdraw", post(tokens::withdraw))
        .route("/invite", post(community::invite))
        .route(
            "/webhooks",
            get(community::webhooks).post(community::change_webhook),
        )
        .route("/transfer", post(transfer::transfer))
        .route("/drain", post(drain::begin))
        .route("/retire", post(retire::retire))
        .route("/revoke", post(revoke::revoke))
        .route("/rotate-keys", post(rotation::rotate))
        .route("/config", get(settings::list).post(settings::change))
        .route("/config/history", post(settings::history))
        .route("/config/as-of", post(settings::as_of))
        .route("/config/status", get(settings::status))
        .route("/limits", get(limits::show).post(limits::tighten))
        .route("/clock", get(clocks::show).post(clocks::accept))
        .route("/logs", post(logs::show))
        .route("/log-level", get(logs::level).post(logs::set_level))
        .route("/jobs", get(super::jobs::list))
        .route("/jobs/backlog", get(super::media::backlog))
        .route("/jobs/retry", post(super::media::retry))
        .route("/backup/forget", post(super::media::forget))
        .route("/trace", get(traces::show))
        .merge(imports::routes())
        .layer(middleware::from_fn_with_state(stop.clone(), end_with_node))
        .layer(middleware::from_fn(owner_only))
        .with_state(state);
    let served = axum::serve(
        listener,
        router.into_make_service_with_connect_info::<SocketUser>(),
    )
    .with_graceful_shutdown(stop.clone().cancelled_owned());
    // A client that sends half a request, or does not read its response, must not delay the shutdown.
    let cut_off = async {
        stop.cancelled().await;
        tokio::time::sleep(GRACE + GRACE / 4).await;
    };
    let served = tokio::select! {
        served = served => served,
        () = cut_off => Ok(()),
    };
    if let Err(error) = served {
        tracing::error!(%error, "the admin socket failed: `yin status` and other commands cannot reach this node");
    }
}

/// Routes that are read-only and cheap.
fn readable() -> Router<AdminState> {
    Router::new()
        .route("/status", get(status::show))
        .route("/members", get(status::members))
        .route("/traffic", get(traffic::show))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(health::metrics))
        .merge(page::routes())
}

async fn verify(ReadyNode(admin): ReadyNode) -> Result<Json<VerifyResponse>, Response> {
    if let Some(obstacle) = feature_level::obstacle(&admin.replica) {
        return Err(unavailable(obstacle));
    }
    let reading = admin
        .replica
        .read(Consistency::Local, TIMEOUT)
        .await
        .map_err(unavailable)?;
    let index = reading.position.index;
    let report = tokio::task::spawn_blocking(move || model::verify::recount(&reading.view))
        .await
        .map_err(unavailable)?
        .map_err(unavailable)?;
    Ok(Json(VerifyResponse {
        node: admin.me.0,
        index,
        users: report.users,
        videos: report.videos,
        comments: report.comments,
        follows: report.follows,
        favorites: report.favorites,
        messages: report.messages,
        difference_count: report.difference_count,
        differences: report
            .differences
            .into_iter()
            .map(|difference| DifferenceInfo {
                what: difference.what,
                stored: difference.stored,
                recounted: difference.recounted,
            })
            .collect(),
    }))
}
