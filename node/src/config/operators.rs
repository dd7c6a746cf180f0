//! How operators watch a node: the tables `admin`, `trace` and `pprof` of the settings file.
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use reqwest::Url;
use serde::Deserialize;

use crate::config::host_port::HostPort;

/// Connections at the same time to each port. A browser opens six, Prometheus one or two.
pub(crate) const CONNECTIONS_MAX: usize = 16;

/// The settings of a port for operators.
pub(crate) struct PortSettings {
    /// Their table in the configuration file, `admin` or `pprof`. It also names the port.
    pub(crate) table: &'static str,
    pub(crate) listen: HostPort,
    /// If there is none, the node makes `TABLE.token` in its data directory.
    pub(crate) token_file: Option<PathBuf>,
}

/// How operators reach this node, and what it tells them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AdminConfig {
    /// Path of the Unix socket; default: `admin.sock` in the data directory.
    pub(crate) socket: Option<PathBuf>,
    /// Address at which operators and Prometheus read this node's state over HTTP; default: none.
    pub(crate) listen: Option<HostPort>,
    /// File with the token for that address; default: `admin.token` in the data directory, which the node
    /// makes.
    pub(crate) token_file: Option<PathBuf>,
    /// File or folder with city data, by which `yin traffic` names places. Default: the first usual folder
    /// that has some, such as `/var/lib/GeoIP`.
    pub(crate) city_data: Option<PathBuf>,
}

/// Traces for a collector. `yin trace` needs none.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TraceConfig {
    /// URL of the collector, for OTLP over HTTP; default: none.
    pub(crate) endpoint: Option<String>,
    /// One in so many requests goes to the collector, besides those that failed or took a second. 0: only
    /// these.
    pub(crate) sample_one_in: u32,
}

/// The port for profiles of this node.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PprofConfig {
    /// Address at which `go tool pprof` gets profiles. Default: none. With a `token_file`: port 6060, for
    /// programs of this machine.
    pub(crate) listen: Option<HostPort>,
    /// File with the token for that address; default: `pprof.token` in the data directory, which the node
    /// makes.
    pub(crate) token_file: Option<PathBuf>,
}

impl AdminConfig {
    /// Returns the settings of the admin port, if it is to be open.
    pub(crate) fn port(&self) -> Option<PortSettings> {
        let port = |listen| PortSettings {
            table: "admin",
            listen,
            token_file: self.token_file.clone(),
        };
        self.listen.clone().map(port)
    }
}

impl Default for TraceConfig {
    fn default() -> Self {
        Self {
            endpoint: None,
            sample_one_in: 100,
        }
    }
}

impl TraceConfig {
    /// Returns the URL for traces. An endpoint without a path gets the usual one.
    ///
    /// # Errors
    /// When it is no URL for HTTP.
    pub(crate) fn collector(&self) -> Result<Option<Url>> {
        let Some(endpoint) = self.endpoint.as_deref().filter(|it| !it.is_empty()) else {
            return Ok(None);
        };
        let url = Url::parse(endpoint).ok();
        let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url = url.with_context(|| {
            format!("trace.endpoint: {endpoint:?} is no URL like http://127.0.0.1:4318")
        })?;
        if url.path() == "/" {
            url.set_path("/v1/traces");
        }
        Ok(Some(url))
    }
}

impl PprofConfig {
    /// Returns the settings of the port for profiles, if it is to be open.
    pub(crate) fn port(&self) -> Option<PortSettings> {
        let usual = || HostPort::from(SocketAddr::from(([127, 0, 0, 1], 6060)));
        let listen = match &self.listen {
            Some(listen) => listen.clone(),
            None => self.token_file.is_some().then(usual)?,
        };
        Some(PortSettings {
            table: "pprof",
            listen,
            token_file: self.token_file.clone(),
        })
    }
}
