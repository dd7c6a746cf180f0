//! The flags and environment variables of `yin serve`. They override the configuration file.
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;

use crate::config::host_port::HostPort;
use crate::config::profile::Profile;
use crate::config::source::ConfigSource;

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    #[command(flatten)]
    pub(crate) config: ConfigSource,
    /// Data directory.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: Option<PathBuf>,
    /// Listen address for clients (HTTP).
    #[arg(long, env = "YIN_HTTP_LISTEN")]
    pub(crate) http_listen: Option<HostPort>,
    /// PEM file with the HTTPS certificate chain. Enables HTTPS on the client address.
    #[arg(long, env = "YIN_HTTPS_CERTIFICATE_FILE")]
    pub(crate) https_certificate_file: Option<PathBuf>,
    /// PEM file with the certificate's private key. Default: the certificate file.
    #[arg(long, env = "YIN_HTTPS_KEY_FILE")]
    pub(crate) https_key_file: Option<PathBuf>,
    /// Gets the HTTPS certificate for this DNS name or IP address automatically, which accepts the CA's terms of
    /// service. May be repeated.
    #[arg(long, value_delimiter = ',', env = "YIN_ACME_DOMAIN")]
    pub(crate) acme_domain: Vec<String>,
    /// Contact address for the account at the CA.
    #[arg(long, env = "YIN_ACME_EMAIL")]
    pub(crate) acme_email: Option<String>,
    /// URL of the CA's ACME directory. Default: Let's Encrypt.
    #[arg(long, env = "YIN_ACME_DIRECTORY")]
    pub(crate) acme_directory: Option<String>,
    /// PEM file with the roots to trust for the ACME directory. Default: those of this machine.
    #[arg(long, env = "YIN_ACME_CA_FILE")]
    pub(crate) acme_ca_file: Option<PathBuf>,
    /// The CA's certificate profile, such as `shortlived`.
    #[arg(long, env = "YIN_ACME_PROFILE")]
    pub(crate) acme_profile: Option<String>,
    /// Second listen address, usually port 80, for ACME challenges and redirects to HTTPS.
    #[arg(long, env = "YIN_REDIRECT_LISTEN")]
    pub(crate) redirect_listen: Option<HostPort>,
    /// Seconds that a stopping node keeps serving requests, so that load balancers can react.
    #[arg(long, env = "YIN_DRAIN_S")]
    pub(crate) drain_s: Option<u64>,
    /// Listen address for other nodes (QUIC over UDP).
    #[arg(long, env = "YIN_CLUSTER_LISTEN")]
    pub(crate) cluster_listen: Option<HostPort>,
    /// Address at which other nodes reach this one, if it differs from the listen address.
    #[arg(long, env = "YIN_CLUSTER_ADVERTISE")]
    pub(crate) cluster_advertise: Option<HostPort>,
    /// Whether this node may become a voter. Use `false` for autoscaled nodes.
    #[arg(long, env = "YIN_MAY_VOTE", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) may_vote: Option<bool>,
    /// Marks the fourth or fifth voter of a cluster that scales between three and five. Two such nodes raise the default
    /// of `cluster.voters` to 5, and give up their votes when both stop.
    #[arg(long, env = "YIN_EXTRA_VOTER", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) extra_voter: Option<bool>,
    /// The node's zone, such as a data centre. Default: the zone with which it joined.
    #[arg(long, env = "YIN_ZONE")]
    pub(crate) zone: Option<String>,
    /// The network profile, which determines all timeouts. Should be the same on all nodes.
    #[arg(long, env = "YIN_PROFILE", value_enum)]
    pub(crate) profile: Option<Profile>,
    /// Base URL for links in responses. Default: the URL that the client used.
    #[arg(long, env = "YIN_PUBLIC_URL")]
    pub(crate) public_url: Option<String>,
    /// A node of the cluster to join, `host:port`. May be repeated.
    #[arg(long, value_delimiter = ',', env = "YIN_JOIN")]
    pub(crate) join: Vec<String>,
    /// The join token from `yin init` or `yin token`. Prefer `@FILE` (`@-` for standard input), because command
    /// lines are visible to all local users.
    #[arg(long, env = "YIN_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// File that contains the join token.
    #[arg(long, env = "YIN_TOKEN_FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// S3 endpoint, such as `http://127.0.0.1:9000`. Omit it for AWS.
    #[arg(long, env = "YIN_S3_ENDPOINT")]
    pub(crate) s3_endpoint: Option<String>,
    /// The bucket that stores the videos.
    #[arg(long, env = "YIN_S3_BUCKET")]
    pub(crate) s3_bucket: Option<String>,
    /// S3 region.
    #[arg(long, env = "YIN_S3_REGION")]
    pub(crate) s3_region: Option<String>,
    /// Uses path-style URLs (ENDPOINT/BUCKET) instead of BUCKET.ENDPOINT.
    #[arg(long, env = "YIN_S3_PATH_STYLE", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) s3_path_style: Option<bool>,
    /// Rejects writes when the data disk has fewer free bytes than this.
    #[arg(long, env = "YIN_DISK_RESERVE_BYTES", value_parser = parse_bytes::<u64>)]
    pub(crate) disk_reserve_bytes: Option<u64>,
    /// The memory budget of this node and its child processes. Default: three quarters of the memory of the machine
    /// or container.
    #[arg(long, env = "YIN_MEMORY_BYTES", value_parser = parse_bytes::<usize>)]
    pub(crate) memory_bytes: Option<usize>,
    /// Limits each cache of the state, for tests that detect leaks or whose reads must reach the files.
    #[arg(long, env = "YIN_TEST_CACHE_BYTES", hide = true)]
    pub(crate) test_cache_bytes: Option<usize>,
    /// The number of uploads that this node transcodes concurrently, if it has ffmpeg. As many background jobs run at the
    /// lowest priority. 0 disables transcoding on this node. Default: 1.
    #[arg(long, env = "YIN_MEDIA_JOBS_MAX")]
    pub(crate) media_jobs_max: Option<u8>,
    /// Path of the admin socket, if the data directory's file system does not support sockets.
    #[arg(long, env = "YIN_ADMIN_SOCKET")]
    pub(crate) admin_socket: Option<PathBuf>,
    /// Listen address of the admin port, which serves metrics and the operator page. Requests need the admin
    /// token.
    #[arg(long, env = "YIN_ADMIN_LISTEN")]
    pub(crate) admin_listen: Option<HostPort>,
    /// File that contains the admin token. Default: `admin.token` in the data directory, created automatically.
    #[arg(long, env = "YIN_ADMIN_TOKEN_FILE")]
    pub(crate) admin_token_file: Option<PathBuf>,
    /// Trace collector (OTLP over HTTP), such as `http://127.0.0.1:4318`.
    #[arg(long, env = "YIN_TRACE_ENDPOINT")]
    pub(crate) trace_endpoint: Option<String>,
    /// Listen address for profiling with `go tool pprof`. Requests need the pprof token.
    #[arg(long, env = "YIN_PPROF_LISTEN")]
    pub(crate) pprof_listen: Option<HostPort>,
    /// File that contains the pprof token. Default: `pprof.token` in the data directory, created automatically.
    #[arg(long, env = "YIN_PPROF_TOKEN_FILE")]
    pub(crate) pprof_token_file: Option<PathBuf>,
}

fn parse_bytes<T: FromStr>(text: &str) -> Result<T, &'static str> {
    text.parse()
        .map_err(|_| "write a number of bytes without a unit, such as 256000000 for 256 MB")
}
