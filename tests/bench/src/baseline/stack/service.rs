//! The HTTP service of the conventional stack, with its connection pool.
use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::ListenerExt as _;
use axum::{Json, Router};
use mysql_async::prelude::Queryable as _;
use mysql_async::{Pool, PoolConstraints, PoolOpts};
use redis::AsyncConnectionConfig;
use redis::aio::MultiplexedConnection;
use serde::Deserialize;
use tokio::sync::Mutex;

use super::like::Like;
use super::{options, schema};

#[derive(Clone, Copy, serde::Serialize)]
struct Outcome {
    status_code: i32,
    status_msg: &'static str,
}

impl Outcome {
    const SUCCESS: Self = Self {
        status_code: 0,
        status_msg: "success",
    };
}

/// As many connections as the usual number of clients, so that their transactions can share a sync.
const CONNECTIONS: usize = 64;

pub(super) struct Service {
    pub(super) mariadb: Pool,
    pub(super) redis: MultiplexedConnection,
    /// The author of each video. Authors never change, so they are read once.
    pub(super) authors: HashMap<i64, i64>,
    /// Lets one request read an expired cache value again while the others wait.
    pub(super) refreshing: Mutex<()>,
}

/// Serves until the process is killed.
pub(crate) fn serve(listen: SocketAddr, mariadb: &Path, redis: &Path) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new().context("starting threads")?;
    runtime.block_on(async {
        let service = Arc::new(Service::connect(mariadb, redis).await?);
        let router = Router::new()
            .route("/like", post(like))
            .route("/like-procedure", post(like_by_procedure))
            .route("/feed", get(feed))
            .route("/cached-feed", get(cached_feed))
            .with_state(service);
        // With `TCP_NODELAY`, like the nodes.
        let listener = tokio::net::TcpListener::bind(listen)
            .await?
            .tap_io(|stream| {
                if let Err(error) = stream.set_nodelay(true) {
                    eprintln!("TCP_NODELAY: {error}");
                }
            });
        axum::serve(listener, router).await.context("serving")
    })
}

/// Connects to Redis. All requests share the connection and do not wait for each other on it.
pub(super) async fn cache(socket: &Path) -> Result<MultiplexedConnection> {
    let client = redis::Client::open(format!("redis+unix://{}", socket.display()))?;
    // No timeout: the default of half a second is soon over on a busy machine.
    let unhurried = AsyncConnectionConfig::new().set_response_timeout(None);
    let connection = client.get_multiplexed_async_connection_with_config(&unhurried);
    connection.await.context("connecting to Redis")
}

impl Service {
    pub(super) async fn connect(mariadb: &Path, redis: &Path) -> Result<Self> {
        let constraints = PoolConstraints::new(CONNECTIONS, CONNECTIONS);
        // The connections have no state here that a reset would clear.
        let kept = PoolOpts::default()
            .with_constraints(constraints.context("a number of connections")?)
            .with_reset_connection(false);
        let options = options(mariadb).db_name(Some(schema::DATABASE));
        let mariadb = Pool::new(options.pool_opts(kept));
        let mut connection = mariadb.get_conn().await?;
        let authors: Vec<(i64, i64)> = connection.query("SELECT id, author_id FROM video").await?;
        Ok(Self {
            mariadb,
            redis: cache(redis).await?,
            authors: authors.into_iter().collect(),
            refreshing: Mutex::default(),
        })
    }
}

#[derive(Deserialize)]
struct Action {
    user: i64,
    video: i64,
    /// As in the contract: 1 likes, 2 takes the like back.
    action: u8,
}

impl Action {
    fn like(&self) -> Like {
        Like {
            user: self.user,
            video: self.video,
            step: if self.action == 1 { 1 } else { -1 },
        }
    }
}

#[derive(Deserialize)]
struct Viewer {
    user: i64,
}

async fn like(State(service): State<Arc<Service>>, Query(action): Query<Action>) -> Response {
    acknowledge(service.like(action.like()).await)
}

async fn like_by_procedure(
    State(service): State<Arc<Service>>,
    Query(action): Query<Action>,
) -> Response {
    acknowledge(service.like_by_procedure(action.like()).await)
}

async fn feed(State(service): State<Arc<Service>>, Query(viewer): Query<Viewer>) -> Response {
    service.feed(viewer.user).await.unwrap_or_else(failed)
}

async fn cached_feed(
    State(service): State<Arc<Service>>,
    Query(viewer): Query<Viewer>,
) -> Response {
    service
        .cached_feed(viewer.user)
        .await
        .unwrap_or_else(failed)
}

/// A like that changed nothing is an error of the bench and must not count as done.
fn acknowledge(changed: Result<bool>) -> Response {
    match changed {
        Ok(true) => Json(Outcome::SUCCESS).into_response(),
        Ok(false) => (StatusCode::CONFLICT, "nothing changed").into_response(),
        Err(error) => failed(error),
    }
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "the shape that `unwrap_or_else` takes"
)]
fn failed(error: anyhow::Error) -> Response {
    eprintln!("{error:#}");
    (StatusCode::INTERNAL_SERVER_ERROR, format!("{error:#}")).into_response()
}
