//! The sections `admin`, `trace` and `pprof` of the configuration file.
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use reqwest::Url;
use serde::Deserialize;

use crate::config::host_port::HostPort;

/// The connection limit of each port. A browser opens six connections, Prometheus one or two.
pub(crate) const CONNECTIONS_MAX: usize = 16;

/// The settings of a port for operators.
pub(crate) struct PortSettings {
    /// The section of the configuration file, `admin` or `pprof`. It also names the port.
    pub(crate) table: &'static str,
    pub(crate) listen: HostPort,
    /// If `None`, the node creates `TABLE.token` in its data directory.
    pub(crate) token_file: Option<PathBuf>,
}

/// The admin socket, the admin port and the GeoIP database.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AdminConfig {
    /// Path of the Unix socket; default: `admin.sock` in the data directory.
    pub(crate) socket: Option<PathBuf>,
    /// Listen address of the admin port; default: disabled.
    pub(crate) listen: Option<HostPort>,
    /// File with the admin token; default: `admin.token` in the data directory, created automatically.
    pub(crate) token_file: Option<PathBuf>,
    /// File or directory with the GeoIP city database for `yin traffic`. Default: the first standard directory
    /// that has one, such as `/var/lib/GeoIP`.
    pub(crate) city_data: Option<PathBuf>,
}

/// Trace export. `yin trace` works without it.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TraceConfig {
    /// URL of the collector, for OTLP over HTTP; default: none.
    pub(crate) endpoint: Option<String>,
    /// Exports one in this many requests, plus all that failed or took a second or more. 0: only the latter.
    pub(crate) sample_one_in: u32,
}

/// The pprof port.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PprofConfig {
    /// Listen address for `go tool pprof`. Default: disabled, or `127.0.0.1:6060` if `token_file` is set.
    pub(crate) listen: Option<HostPort>,
    /// File with the pprof token; default: `pprof.token` in the data directory, created automatically.
    pub(crate) token_file: Option<PathBuf>,
}

impl AdminConfig {
    /// Returns the settings of the admin port, if it is enabled.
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
    /// Returns the collector's URL. The default path is `/v1/traces`.
    pub(crate) fn collector(&self) -> Result<Option<Url>> {
        let Some(endpoint) = self.endpoint.as_deref().filter(|it| !it.is_empty()) else {
            return Ok(None);
        };
        let url = Url::parse(endpoint).ok();
        let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url =
            url.context("trace.endpoint is not an HTTP URL like http://127.0.0.1:4318")?;
        if url.path() == "/" {
            url.set_path("/v1/traces");
        }
        Ok(Some(url))
    }
}

impl PprofConfig {
    /// Returns the settings of the pprof port, if it is enabled.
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
