//! Opens the admin socket, the admin port and the pprof port of a starting node.
use std::path::PathBuf;

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use metrics_exporter_prometheus::PrometheusHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use yin_data::directory::{DataDirectory, is_there};
use yin_data::random;

use crate::admin::context::{AdminState, NodeLimits};
use crate::admin::port::OperatorPort;
use crate::admin::{server, socket};
use crate::config::settings::Config;
use crate::serve::startup::Startup;
use crate::telemetry::pprof;

/// Opens the admin socket of a starting node, and the configured ports for operators. They respond until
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
            "the admin socket is disabled, so `yin status` and other commands cannot reach this node: \
             set `admin.socket` to a path that supports Unix sockets"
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
        let opening = async {
            let token_file = match settings.token_file {
                Some(file) => file,
                None => own_file(table, directory, startup).await?,
            };
            OperatorPort::open(table, &settings.listen, token_file)
        };
        match opening.await {
            Ok(port) => {
                if table == "admin" {
                    state.set_port(port.address, port.token_file.clone());
                }
                drop(tasks.spawn(port.serve(router, config.api.clone(), stop.clone())));
            }
            // The start continues: a missing voter would be worse than a missing port for operators.
            Err(error) => tracing::error!(
                error = format!("{error:#}"),
                "the {table} port is disabled: correct the section `{table}` of the configuration, and restart this node"
            ),
        }
    }
    state
}

/// Returns the token's file in the data directory. The first call creates it.
async fn own_file(table: &str, directory: &DataDirectory, startup: &Startup) -> Result<PathBuf> {
    let name = format!("{table}.token");
    let file = directory.path().join(&name);
    if !is_there(&file)? {
        let token = URL_SAFE_NO_PAD.encode(random::bytes::<32>());
        let write = || directory.write(&name, format!("{token}\n").as_bytes());
        startup.when_disk_has_space(directory.path(), write).await?;
    }
    Ok(file)
}
