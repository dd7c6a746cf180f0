//! The flags and environment variables of `yin serve`. They override the configuration file.
use std::path::PathBuf;

use clap::Args;

use crate::config::host_port::HostPort;
use crate::config::profile::Profile;

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Configuration file (TOML). Flags and environment win over it.
    #[arg(long, env = "YIN_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: Option<PathBuf>,
    /// Address for clients (HTTP).
    #[arg(long, env = "YIN_HTTP_LISTEN")]
    pub(crate) http_listen: Option<HostPort>,
    /// A file with the certificate for HTTPS (PEM), and those that signed it. Clients then use HTTPS at the same
    /// address.
    #[arg(long, env = "YIN_HTTPS_CERTIFICATE_FILE")]
    pub(crate) https_certificate_file: Option<PathBuf>,
    /// A file with the key of that certificate (PEM). Default: the certificate's file has it, too.
    #[arg(long, env = "YIN_HTTPS_KEY_FILE")]
    pub(crate) https_key_file: Option<PathBuf>,
    /// How many seconds a stopping node still serves, so that load balancers notice that it leaves.
    #[arg(long, env = "YIN_DRAIN_S")]
    pub(crate) drain_s: Option<u64>,
    /// Address for other nodes (QUIC, UDP).
    #[arg(long, env = "YIN_CLUSTER_LISTEN")]
    pub(crate) cluster_listen: Option<HostPort>,
    /// Address at which other nodes reach this one, if different from the listening one.
    #[arg(long, env = "YIN_CLUSTER_ADVERTISE")]
    pub(crate) cluster_advertise: Option<HostPort>,
    /// Whether this node may vote. Use `false` for nodes that are added and removed with the load.
    #[arg(long, env = "YIN_MAY_VOTE", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) may_vote: Option<bool>,
    /// Where this node is, e.g. a data centre. Default: the zone that it had when it joined.
    #[arg(long, env = "YIN_ZONE")]
    pub(crate) zone: Option<String>,
    /// How far apart the nodes are, which decides on all timeouts. Should be the same on all nodes.
    #[arg(long, env = "YIN_PROFILE", value_enum)]
    pub(crate) profile: Option<Profile>,
    /// Base of the URLs in answers to clients; default: the one that the client used.
    #[arg(long, env = "YIN_PUBLIC_URL")]
    pub(crate) public_url: Option<String>,
    /// A node of the cluster to join, `host:port`; may be given several times.
    #[arg(long, value_delimiter = ',', env = "YIN_JOIN")]
    pub(crate) join: Vec<String>,
    /// The join token from `yin init` or `yin token`. Better give it as `@FILE` (`@-`: standard input),
    /// because every user of the machine can read command lines.
    #[arg(long, env = "YIN_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// A file with the join token.
    #[arg(long, env = "YIN_TOKEN_FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// S3 endpoint, e.g. `http://127.0.0.1:9000`; empty for AWS itself.
    #[arg(long, env = "YIN_S3_ENDPOINT")]
    pub(crate) s3_endpoint: Option<String>,
    #[arg(long, env = "YIN_S3_BUCKET")]
    pub(crate) s3_bucket: Option<String>,
    #[arg(long, env = "YIN_S3_REGION")]
    pub(crate) s3_region: Option<String>,
    /// Put the bucket's name into the path, not into the host name.
    #[arg(long, env = "YIN_S3_PATH_STYLE", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) s3_path_style: Option<bool>,
    /// Refuse writes when the data disk has less free space than this.
    #[arg(long, env = "YIN_DISK_RESERVE_BYTES")]
    pub(crate) disk_reserve_bytes: Option<u64>,
    /// Path of the admin socket, if the data directory is on a file system without sockets.
    #[arg(long, env = "YIN_ADMIN_SOCKET")]
    pub(crate) admin_socket: Option<PathBuf>,
    /// Address at which operators and Prometheus read this node's state, over HTTP with the admin token.
    #[arg(long, env = "YIN_ADMIN_LISTEN")]
    pub(crate) admin_listen: Option<HostPort>,
    /// A file with the admin token; default: `admin.token` in the data directory, which the node makes.
    #[arg(long, env = "YIN_ADMIN_TOKEN_FILE")]
    pub(crate) admin_token_file: Option<PathBuf>,
    /// A collector for traces, e.g. `http://127.0.0.1:4318` (OTLP over HTTP).
    #[arg(long, env = "YIN_TRACE_ENDPOINT")]
    pub(crate) trace_endpoint: Option<String>,
    /// Address for `go tool pprof`, which gets profiles of this node there with the pprof token.
    #[arg(long, env = "YIN_PPROF_LISTEN")]
    pub(crate) pprof_listen: Option<HostPort>,
    /// A file with the pprof token; default: `pprof.token` in the data directory, which the node makes.
    #[arg(long, env = "YIN_PPROF_TOKEN_FILE")]
    pub(crate) pprof_token_file: Option<PathBuf>,
}
