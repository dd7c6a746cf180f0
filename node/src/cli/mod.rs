//! The command line: commands, flags and their help texts.
pub(crate) mod config;
pub(crate) mod show;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::backup::cli::{AccessArgs, BackupArgs, RestoreArgs};
use crate::config::cli::config::ConfigCommand;
use crate::config::cli::show::ShowCommand;
use crate::config::host_port::HostPort;
use crate::config::profile::Profile;

/// A short-video social backend in one binary.
#[derive(Debug, Parser)]
#[command(name = "yin", version, propagate_version = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Makes a new cluster: its CA, the first node's identity, and a join token.
    Init(InitArgs),
    /// Runs a node: one made by `init`, one that joined before, or a new one with `--join`.
    Serve(Box<ServeArgs>),
    /// Makes a join token for more nodes (asks the running node).
    Token(TokenArgs),
    /// Lists the join tokens that can still be used, and withdraws tokens.
    Tokens(TokensArgs),
    /// Shows the state of this node and of the cluster; exit 3 if there is a warning.
    Status(StatusArgs),
    /// Lists the members as this node sees them.
    Members(AdminArgs),
    /// Shows what all nodes logged, by time.
    Logs(LogsArgs),
    /// Shows or changes what this node logs, until it ends.
    LogLevel(LogLevelArgs),
    /// Shows where the time of slow and failed requests went, on all nodes, in the last ten minutes.
    Trace(AdminArgs),
    /// Shows when and where clients get feeds, summed over all nodes.
    Traffic(TrafficArgs),
    /// Recounts every counter and index on this node and prints the differences; exit 1 if any.
    Verify(VerifyArgs),
    /// Shows what is stored: a user, a video, a conversation, or records by their key.
    #[command(subcommand)]
    Show(ShowCommand),
    /// Commands for the bucket that holds the videos.
    #[command(subcommand)]
    Bucket(BucketCommand),
    /// Hands leadership to another voter, after checking that it can take over.
    Transfer(TransferArgs),
    /// Stops this node without failed requests: it reports "not ready", hands over leadership, then ends.
    /// Fails if the other voters would have no majority.
    Drain(DrainArgs),
    /// Removes a node from the cluster for good.
    Retire(RetireArgs),
    /// Shuts out a node at once, because its key or disk may be stolen: every node rejects its certificate.
    /// Withdraws all join tokens and prints what is left to do; exit 3 if the machine may still get in.
    Revoke(RevokeArgs),
    /// Makes a backup of the running cluster, without stopping writes; `yin backup list` shows all.
    Backup(BackupArgs),
    /// Founds a new cluster from a backup, or from the data directory of one stopped node.
    Restore(Box<RestoreArgs>),
    /// Continues from one stopped node when most voters are lost for good: it becomes the only voter.
    Recover(RecoverArgs),
    /// Shows how wrong the members' clocks are, and whether the cluster's own time follows them.
    Clock(ClockArgs),
    /// Shows which clients this node's limits have refused most, lately. Can also limit this node alone.
    Limits(LimitsArgs),
    /// Shows and changes the settings of the whole cluster. They are in force within 2 s, without a restart.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Brings the data of another system into this cluster.
    #[command(subcommand)]
    Import(ImportCommand),
    /// Measures any cluster through its public API: rates and latencies. It writes data there.
    Bench(BenchArgs),
    /// Helpers for development.
    #[command(subcommand)]
    Dev(DevCommand),
    /// Used by yin itself.
    #[command(subcommand, hide = true)]
    Internal(InternalCommand),
}

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// The new node's data directory; it must be empty or missing.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// Where this node is, e.g. a data centre. Votes are spread over the zones.
    #[arg(long, default_value = "")]
    pub(crate) zone: String,
    /// How many nodes the printed join token admits.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) uses: u32,
    /// How long the printed join token is valid, counted from the first start.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) ttl_hours: u32,
}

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

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// How many nodes may join with it.
    #[arg(long, default_value_t = 1)]
    pub(crate) uses: u32,
    /// How long it is valid.
    #[arg(long, default_value_t = 1)]
    pub(crate) ttl_hours: u32,
}

#[derive(Debug, Args)]
pub(crate) struct TokensArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Withdraws the token with this id; may be given several times.
    #[arg(long, value_name = "ID")]
    pub(crate) withdraw: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Only asks whether clients may be sent to this node, as health checks do; exit 3 if not.
    #[arg(long)]
    pub(crate) ready: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Only lines of this level and more severe ones: error, warn, info, debug or trace.
    #[arg(long)]
    pub(crate) level: Option<tracing::Level>,
    /// Only lines since then: a duration before now (30m, 1h, 2d) or a time in UTC (2026-12-22T07:00:00Z).
    /// Default: 1h, or 1d with --summary.
    #[arg(long)]
    pub(crate) since: Option<String>,
    /// Only this many lines, the last ones.
    #[arg(long, short = 'n', conflicts_with = "summary")]
    pub(crate) lines: Option<usize>,
    /// Then waits for new lines, until it is interrupted.
    #[arg(long, short, conflicts_with = "summary")]
    pub(crate) follow: bool,
    /// Instead counts errors, warnings and failed requests, by hour and kind.
    #[arg(long)]
    pub(crate) summary: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LogLevelArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// As in YIN_LOG: `debug`, or `info,access=debug` for one part. Without it, shows the present filter.
    pub(crate) filter: Option<String>,
    /// Returns to the cluster's setting `log.filter` or, if there is none, to the filter of the start.
    #[arg(long, conflicts_with = "filter")]
    pub(crate) reset: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TrafficArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// How many days are summed, today included; at most 30.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=30))]
    pub(crate) days: u64,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Checks instead that every video and cover is in the bucket, and counts blobs without a video.
    #[arg(long)]
    pub(crate) blobs: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Declares that a copy of this cluster, which used the same bucket, is gone for good. After that, blobs
    /// with this cluster's id and without a video are deleted again.
    Claim {
        #[command(flatten)]
        admin: AdminArgs,
        /// Also deletes such blobs of builds before feature level 1. Their names have no cluster id: if
        /// another cluster uses the bucket, it loses its old videos.
        #[arg(long)]
        old_names: bool,
        /// Claims the bucket even if the copy used it in the last 20 minutes.
        #[arg(long)]
        force: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The voter that becomes leader.
    #[arg(long)]
    pub(crate) to: u64,
}

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// How many seconds load balancers have to notice. Requests are still served meanwhile.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(..=3_600))]
    pub(crate) wait_s: u64,
    /// After its last request, the node leaves the cluster for good. For nodes without a vote whose disk is deleted.
    #[arg(long)]
    pub(crate) retire: bool,
    /// Stops the node even if the cluster then accepts no writes.
    #[arg(long, env = "YIN_DRAIN_FORCE")]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RetireArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The node's number, as `yin members` shows it.
    pub(crate) node: u64,
    /// Only shows which nodes would vote then, and how many failures the cluster could survive.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// The node's number, as `yin members` shows it.
    pub(crate) node: u64,
    /// Leaves the join tokens valid. A machine that has one can join again as a new node.
    #[arg(long)]
    pub(crate) keep_tokens: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    /// The stopped node's data directory. If several nodes are left, compare what `--dry-run` says on each.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    /// Only reports what this node, the running nodes and the backup have.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// The backup location. Default: `backup.to`, as far as this node knows it.
    #[arg(long, value_name = "LOCATION")]
    pub(crate) from: Option<String>,
    /// The cluster address of a running node that this one does not know. May be repeated.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) peer: Vec<HostPort>,
    /// Continues although a running node or the backup has, or may have, writes that cannot be fetched. Those
    /// writes are lost.
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ClockArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Confirms that the clocks are right. Then the cluster's own time, by which logins expire, jumps to the
    /// time of a majority. This is only needed for jumps of more than 7 days, or 30 minutes while there is a
    /// leader. It cannot be undone, so it is rejected while the clocks disagree by more than an hour.
    #[arg(long)]
    pub(crate) accept: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// GoYin's users, videos, comments, likes, follows and messages. It can run again at any time, and then
    /// takes only what is new.
    Goyin(GoyinArgs),
}

#[derive(Debug, Args)]
pub(crate) struct GoyinArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// GoYin's MySQL: a file of `mysqldump`, `-` for standard input, or `mysql://USER@HOST:PORT/DATABASE` with
    /// the password in MYSQL_PWD. May be given several times.
    #[arg(long, required = true)]
    pub(crate) mysql: Vec<String>,
    /// GoYin's Redis, which has the right follows: its `dump.rdb`, `-`, or `redis://HOST:PORT` with the
    /// password in REDISCLI_AUTH. May be given several times.
    #[arg(long)]
    pub(crate) redis: Vec<String>,
    /// GoYin's videos: a copy of its bucket in a directory, or `http://HOST:PORT/BUCKET` with the keys in
    /// GOYIN_S3_ACCESS_KEY and GOYIN_S3_SECRET_KEY.
    #[arg(long)]
    pub(crate) videos: String,
    /// The salt of GoYin's passwords: `mysql.salt` of its user service, in Nacos. If it was changed once, give
    /// the old one too, in a second `--salt`.
    #[arg(long, required = true)]
    pub(crate) salt: Vec<String>,
    /// A user of GoYin with a known password, to check the salt before anything is written. The password is in
    /// GOYIN_LOGIN_PASSWORD.
    #[arg(long, value_name = "NAME")]
    pub(crate) try_login: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AdminArgs {
    /// Data directory of the running node, which holds its admin socket.
    #[arg(long, env = "YIN_DATA")]
    pub(crate) data: PathBuf,
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
}

#[derive(Debug, Args)]
pub(crate) struct LimitsArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// Makes limits of this node stricter until it ends, for example `requests=100/200`. That needs no majority,
    /// and replaces earlier ones.
    #[arg(long, value_name = "NAME=RATE/BURST")]
    pub(crate) set: Vec<String>,
    /// Ends what `--set` began.
    #[arg(long, conflicts_with = "set")]
    pub(crate) reset: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    /// A node, `http://host:port`; may be given several times. Connections are spread over the nodes.
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) node: Vec<String>,
    /// What to measure: like, like-hot, follow, comment, chat, register, login, feed, feed-viewer,
    /// feed-roaming, read, read-roaming, read-staying, read-local, read-linearizable, publish, media.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "feed,read,like,comment,chat"
    )]
    pub(crate) scenario: Vec<String>,
    /// Number of connections. Each scenario runs once with each number.
    #[arg(long, value_delimiter = ',', default_value = "1,64,256")]
    pub(crate) connections: Vec<usize>,
    /// Length of one measurement, after a warm-up of a fifth of it.
    #[arg(long, default_value_t = 10.0)]
    pub(crate) seconds: f64,
    /// Operations that start per second, however slow the nodes are (open loop). Latency then counts from the
    /// planned start. Without this flag, each connection starts the next operation when the last one ended.
    #[arg(long)]
    pub(crate) rate: Option<f64>,
    /// Users that are registered first.
    #[arg(long, default_value_t = 100)]
    pub(crate) users: usize,
    /// Videos that are published first.
    #[arg(long, default_value_t = 30)]
    pub(crate) videos: usize,
    /// Threads for the clients.
    #[arg(long, default_value_t = 1)]
    pub(crate) threads: usize,
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Table,
    Json,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DevCommand {
    /// An S3 server for a demo or a single machine. Keys come from YIN_S3_ACCESS_KEY and
    /// YIN_S3_SECRET_KEY.
    S3(DevS3Args),
}

#[derive(Debug, Args)]
pub(crate) struct DevS3Args {
    #[arg(long, default_value = "127.0.0.1:9000")]
    pub(crate) listen: SocketAddr,
    /// Directory of the buckets.
    #[arg(long)]
    pub(crate) dir: PathBuf,
    /// Buckets to make at start.
    #[arg(long, default_value = "yin", value_delimiter = ',')]
    pub(crate) bucket: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum InternalCommand {
    /// Reads an uploaded video and draws its cover, in a confined process.
    Cover {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
}
