//! Administration of a running node through a local socket: `yin status` and similar commands use it.
//!
//! Only the node's own user and root may use the socket; the kernel tells which user connects. On a file
//! system without sockets, the node runs without it. The admin port, if there is one, offers the read-only
//! parts to clients with its token.
pub(crate) mod backups;
pub(crate) mod blobs;
pub(crate) mod checkup;
pub(crate) mod client;
pub(crate) mod clocks;
pub(crate) mod cluster_config;
pub(crate) mod config_changes;
pub(crate) mod drain;
pub(crate) mod gauges;
pub(crate) mod health;
pub(crate) mod imports;
pub(crate) mod ineffective;
pub(crate) mod limits;
pub(crate) mod logs;
pub(crate) mod page;
pub(crate) mod port;
pub(crate) mod retire;
pub(crate) mod revoke;
pub(crate) mod server;
pub(crate) mod settings;
pub(crate) mod shapes;
pub(crate) mod show;
pub(crate) mod socket;
pub(crate) mod status;
pub(crate) mod table;
pub(crate) mod tokens;
pub(crate) mod traces;
pub(crate) mod traffic;
pub(crate) mod transfer;

use metrics_exporter_prometheus::PrometheusHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admin::ineffective::NodeLimits;
use crate::admin::port::OperatorPort;
use crate::admin::server::AdminState;
use crate::config::settings::Config;
use crate::data::directory::DataDirectory;
use crate::serve::startup::Startup;
use crate::telemetry::pprof;

/// Opens the admin socket of a starting node, and the configured ports for operators. They answer until
/// `stop`. If one cannot be opened, the node logs this and runs without it.
pub(crate) async fn open(
    config: &Config,
    directory: &DataDirectory,
    startup: &Startup,
    metrics: PrometheusHandle,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> AdminState {
    let limits = NodeLimits {
        connections: startup.connections_max,
        heartbeat_ms: config.timing().heartbeat_ms,
    };
    let state = AdminState::new(startup.progress(), metrics, &config.api.time_zone, limits);
    match socket::bind(&config.data, config.admin.socket.as_deref()) {
        Ok(socket) => {
            tasks.spawn(server::serve(socket, state.clone(), stop.clone()));
        }
        Err(error) => tracing::warn!(
            error = format!("{error:#}"),
            "this node runs without an admin socket: `yin status` and other commands cannot ask it; \
             name a place that can have one in `admin.socket`"
        ),
    }
    let admin = config
        .admin
        .port()
        .map(|it| (it, server::port_router(state.clone())));
    let pprof = config
        .pprof
        .port()
        .map(|it| (it, pprof::router(state.metrics.clone())));
    for (settings, router) in admin.into_iter().chain(pprof) {
        let table = settings.table;
        match OperatorPort::open(settings, directory, startup).await {
            Ok(port) => {
                if table == "admin" {
                    state.set_port(port.address, port.token_file.clone());
                }
                drop(tasks.spawn(port.serve(router, config.api.clone(), stop.clone())));
            }
            // The start continues: a missing voter would be worse than a missing port for operators.
            Err(error) => tracing::error!(
                error = format!("{error:#}"),
                "this node runs without its {table} port: put `{table}` right in the configuration, then start \
                 it again"
            ),
        }
    }
    state
}
