//! A node's configuration. Flags override environment variables, which override the file.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use api_common::options::Options;
use gossip::members::TEXT_BYTES_MAX;
use raft::options::{Limits, Timing};
use serde::Deserialize;
use yin_backup::config::BackupConfig;
use yin_data::config::{S3Config, StorageConfig};
use yin_data::disk_space;
use yin_data::secrets::{environment_secret, secret};

use crate::config::flags::ServeArgs;
use crate::config::host_port::HostPort;
use crate::config::https::HttpsConfig;
use crate::config::memory_budget::MemoryBudget;
use crate::config::memory_limit;
use crate::config::operators::{AdminConfig, PprofConfig, TraceConfig};
use crate::config::profile::Profile;

/// The longest `http.drain_s`: an hour.
const DRAIN_S_MAX: u64 = 3_600;
/// Smaller segments would make the log create a file for almost every batch.
const LOG_SEGMENT_BYTES_MIN: u64 = 1 << 20;

/// The complete configuration of a node. Only `data` has no default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    /// Data directory: identity, log, state, snapshots, upload spool, media cache, admin socket.
    pub(crate) data: PathBuf,
    /// The memory budget. Default: three quarters of the memory of the machine or cgroup.
    pub(crate) memory_bytes: Option<usize>,
    /// Its shares, which [`Config::load`] computes.
    #[serde(skip)]
    pub(crate) budget: MemoryBudget,
    pub(crate) http: HttpConfig,
    /// The certificate that enables HTTPS on the client address.
    pub(crate) https: HttpsConfig,
    pub(crate) cluster: ClusterConfig,
    pub(crate) s3: S3Config,
    pub(crate) backup: BackupConfig,
    pub(crate) raft: RaftConfig,
    pub(crate) storage: StorageConfig,
    pub(crate) media: MediaConfig,
    /// The SMTP server for password recovery.
    pub(crate) mail: api::MailOptions,
    /// The provider for login with OpenID Connect.
    pub(crate) oidc: api::OidcOptions,
    pub(crate) admin: AdminConfig,
    pub(crate) trace: TraceConfig,
    pub(crate) pprof: PprofConfig,
    /// Limits of the HTTP API; see `api_common::options::Options`.
    pub(crate) api: Options,
    /// Whether the command is `yin up`.
    #[serde(skip)]
    pub(crate) is_up: bool,
    /// Whether it has `--members-only`.
    #[serde(skip)]
    pub(crate) is_members_only: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct HttpConfig {
    /// Address for clients. Port 0 picks a free port.
    pub(crate) listen: HostPort,
    /// This node's URL in gossip and `yin members`. Default: `api.public_url`, or the address for clients with
    /// `http://` or, with a certificate, `https://`.
    pub(crate) advertise_url: Option<String>,
    /// How long a stopping node reports "not ready" but still serves clients, so that load balancers can react.
    pub(crate) drain_s: u64,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClusterConfig {
    /// UDP address of the cluster endpoint (Raft, forwarding and gossip over QUIC).
    pub(crate) listen: HostPort,
    /// Address at which other nodes reach this one. For its default, see [`super::own_address`].
    pub(crate) advertise: Option<HostPort>,
    /// The node's zone. Voters are spread across zones, and leadership moves between them.
    pub(crate) zone: String,
    /// The network profile, from which the default timeouts are derived.
    pub(crate) profile: Profile,
    /// Nodes through which a new node joins, `host:port`.
    pub(crate) join: Vec<String>,
    pub(crate) token: Option<String>,
    pub(crate) token_file: Option<PathBuf>,
    /// Default: from the profile.
    pub(crate) gossip_interval_ms: Option<u64>,
    /// `false` for an autoscaled node. It serves clients, but its loss does not affect the quorum.
    pub(crate) may_vote: bool,
    /// See [`crate::membership::extra_voters`].
    pub(crate) extra_voter: bool,
    /// A learner replaces a voter that has been unreachable for this many seconds.
    pub(crate) replace_after_s: u64,
}

/// Timing of elections, and how much of the log is kept. A failover takes about `election_max_ms` plus
/// `election_min_ms`. The defaults of the times follow from
/// `cluster.profile`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RaftConfig {
    pub(crate) heartbeat_ms: Option<u64>,
    pub(crate) election_min_ms: Option<u64>,
    pub(crate) election_max_ms: Option<u64>,
    /// A snapshot is made after this many applied entries, or after 256 MiB of them.
    pub(crate) snapshot_entries: u64,
    /// Entries kept after a snapshot, so that followers that were away can catch up from the log.
    pub(crate) keep_entries: u64,
}

/// External tools for processing uploaded videos.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MediaConfig {
    /// Absolute path of ffmpeg, for renditions and covers; empty to disable it. By default it is found on `PATH`,
    /// if its sandbox can be enforced.
    pub(crate) ffmpeg: Option<PathBuf>,
    /// Likewise for `whisper-cli`, which makes automatic captions.
    pub(crate) whisper: Option<PathBuf>,
    /// Concurrent media jobs; 0: this node does not transcode. Default: 1.
    pub(crate) jobs_max: Option<u8>,
}

impl Default for HttpConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 8080)).into(),
            advertise_url: None,
            drain_s: 0,
        }
    }
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 7001)).into(),
            advertise: None,
            zone: String::new(),
            profile: Profile::default(),
            join: Vec::new(),
            token: None,
            token_file: None,
            gossip_interval_ms: None,
            may_vote: true,
            extra_voter: false,
            replace_after_s: 600,
        }
    }
}

impl Default for RaftConfig {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            heartbeat_ms: None,
            election_min_ms: None,
            election_max_ms: None,
            snapshot_entries: limits.snapshot_entries,
            keep_entries: limits.keep_entries,
        }
    }
}

impl ClusterConfig {
    /// Returns the address at which other nodes reach this one.
    pub(crate) fn advertised(&self) -> &HostPort {
        self.advertise.as_ref().unwrap_or(&self.listen)
    }

    /// Returns the host name and port at which other nodes reach this one; empty if it only has an IP address.
    pub(crate) fn own_name(&self) -> String {
        self.advertised().name().unwrap_or_default().to_owned()
    }

    /// Returns this node's zone: the configured one or, if there is none, `joined`, which it had when it
    /// joined.
    pub(crate) fn zone_or(&self, joined: &str) -> String {
        let zone = if self.zone.is_empty() {
            joined
        } else {
            &self.zone
        };
        zone.to_owned()
    }

    /// Returns the time between two rounds of gossip, in milliseconds.
    pub(crate) fn gossip_ms(&self) -> u64 {
        let usual = self.profile.gossip_interval_ms();
        self.gossip_interval_ms.unwrap_or(usual)
    }
}

impl Config {
    /// Reads the configuration file, if one is named. Environment and flags override it.
    ///
    /// # Errors
    /// When the file cannot be read, has an unknown field, or a value is invalid.
    pub(crate) fn load(flags: &ServeArgs) -> Result<Self> {
        let mut config = flags.config.read()?;
        config.overlay(flags);
        config.check()?;
        config.storage.volume_bytes = disk_space::volume_bytes(&config.data);
        config.divide_memory(flags.test_cache_bytes)?;
        let least = config.cluster.profile.ready_timeout_ms_min();
        config.api.ready_timeout_ms = config.api.ready_timeout_ms.max(least);
        Ok(config)
    }

    /// Returns the timing of elections. A time that the file does not set comes from the profile, adjusted to fit those
    /// that it does set. So a change of the defaults cannot invalidate a file.
    pub(crate) fn timing(&self) -> Timing {
        let usual = Timing::for_round_trip(self.cluster.profile.round_trip_ms());
        let raft = &self.raft;
        let below_max_ms = raft
            .election_max_ms
            .map_or(u64::MAX, |it| it.saturating_sub(1));
        let heartbeat_ms = raft.heartbeat_ms.unwrap_or_else(|| {
            let election_min_ms = raft.election_min_ms.unwrap_or(below_max_ms);
            usual.heartbeat_ms.min(election_min_ms / 2)
        });
        let election_min_ms = raft.election_min_ms.unwrap_or_else(|| {
            let fitting_ms = usual.election_min_ms.min(below_max_ms);
            fitting_ms.max(heartbeat_ms.saturating_mul(2))
        });
        let election_max_ms = raft.election_max_ms.unwrap_or_else(|| {
            // The proportions of `Timing::for_round_trip`.
            let fitting_ms = election_min_ms.saturating_mul(5) / 2;
            usual.election_max_ms.max(fitting_ms)
        });
        Timing {
            heartbeat_ms,
            election_min_ms,
            election_max_ms,
            ..usual
        }
    }

    /// Sets `budget`, and the settings that follow it.
    fn divide_memory(&mut self, cache_bytes_max: Option<usize>) -> Result<()> {
        let advice = "cannot find the memory limit: set `memory_bytes`";
        let bytes = match self.memory_bytes {
            Some(bytes) => bytes,
            // The rest is for the kernel, the program's code and the page cache.
            None => memory_limit::find().context(advice)? / 4 * 3,
        };
        let media_jobs_max = self.media.jobs_max.unwrap_or(1);
        self.budget = MemoryBudget::divide(bytes, &self.api, media_jobs_max.into())?;
        let storage = &mut self.budget.storage;
        if let Some(bytes_max) = cache_bytes_max {
            storage.block_cache_bytes = storage.block_cache_bytes.min(bytes_max);
            storage.value_cache_bytes = storage.value_cache_bytes.min(bytes_max);
        }
        self.storage.memory = *storage;
        self.api.password.parallel_max = self.budget.hashes;
        self.api.upload.covers_parallel_max = self.budget.covers;
        Ok(())
    }

    fn overlay(&mut self, flags: &ServeArgs) {
        fn set<T: Clone>(setting: &mut T, flag: Option<&T>) {
            if let Some(value) = flag {
                *setting = value.clone();
            }
        }
        fn set_optional<T: Clone>(setting: &mut Option<T>, flag: Option<&T>) {
            *setting = flag.cloned().or(setting.take());
        }
        set(&mut self.data, flags.data.as_ref());
        set(&mut self.http.listen, flags.http_listen.as_ref());
        set(&mut self.http.drain_s, flags.drain_s.as_ref());
        set(&mut self.cluster.listen, flags.cluster_listen.as_ref());
        set(&mut self.cluster.zone, flags.zone.as_ref());
        set(&mut self.cluster.profile, flags.profile.as_ref());
        set(&mut self.cluster.may_vote, flags.may_vote.as_ref());
        set(&mut self.cluster.extra_voter, flags.extra_voter.as_ref());
        set(&mut self.s3.bucket, flags.s3_bucket.as_ref());
        set(&mut self.s3.region, flags.s3_region.as_ref());
        set(&mut self.s3.path_style, flags.s3_path_style.as_ref());
        set_optional(
            &mut self.storage.disk_reserve_bytes,
            flags.disk_reserve_bytes.as_ref(),
        );
        set_optional(&mut self.memory_bytes, flags.memory_bytes.as_ref());
        set_optional(&mut self.api.public_url, flags.public_url.as_ref());
        set_optional(&mut self.s3.endpoint, flags.s3_endpoint.as_ref());
        set_optional(&mut self.cluster.token, flags.token.as_ref());
        set_optional(&mut self.cluster.token_file, flags.token_file.as_ref());
        set_optional(
            &mut self.cluster.advertise,
            flags.cluster_advertise.as_ref(),
        );
        set_optional(&mut self.trace.endpoint, flags.trace_endpoint.as_ref());
        set_optional(&mut self.media.jobs_max, flags.media_jobs_max.as_ref());
        set_optional(&mut self.admin.socket, flags.admin_socket.as_ref());
        set_optional(&mut self.admin.listen, flags.admin_listen.as_ref());
        set_optional(&mut self.admin.token_file, flags.admin_token_file.as_ref());
        set_optional(&mut self.pprof.listen, flags.pprof_listen.as_ref());
        set_optional(&mut self.pprof.token_file, flags.pprof_token_file.as_ref());
        let https = &mut self.https;
        let certificate = flags.https_certificate_file.as_ref();
        set_optional(&mut https.certificate_file, certificate);
        set_optional(&mut https.key_file, flags.https_key_file.as_ref());
        set_optional(&mut https.redirect_listen, flags.redirect_listen.as_ref());
        set_optional(&mut https.acme.email, flags.acme_email.as_ref());
        set_optional(&mut https.acme.ca_file, flags.acme_ca_file.as_ref());
        set_optional(&mut https.acme.profile, flags.acme_profile.as_ref());
        set(&mut https.acme.directory, flags.acme_directory.as_ref());
        if !flags.acme_domain.is_empty() {
            https.acme.domains.clone_from(&flags.acme_domain);
        }
        if !flags.join.is_empty() {
            self.cluster.join.clone_from(&flags.join);
        }
    }

    pub(crate) fn check(&self) -> Result<()> {
        if self.data.as_os_str().is_empty() {
            bail!("no data directory: specify --data DIR, or `data = \"…\"` in the configuration");
        }
        if self.http.drain_s > DRAIN_S_MAX {
            bail!("http.drain_s must be at most {DRAIN_S_MAX}");
        }
        if let Some(url) = &self.http.advertise_url {
            if let Err(reason) = api::edge::nodes::check_url(url) {
                bail!("http.advertise_url: {reason}");
            }
            if url.len() > TEXT_BYTES_MAX {
                bail!("http.advertise_url must have at most {TEXT_BYTES_MAX} bytes");
            }
            // Browsers block requests from an HTTPS page to such a URL.
            if self.https.is_set() && url.starts_with("http://") {
                bail!("http.advertise_url must start with https://, because HTTPS is enabled");
            }
        }
        // Validate everything before joining. A node that failed afterwards would remain as a dead member.
        api::check_options(&self.api)?;
        self.https.check()?;
        self.mailer()?;
        self.oidc_provider()?;
        self.trace.collector()?;
        let timing = self.timing();
        if timing.heartbeat_ms == 0
            || timing.election_min_ms < 2 * timing.heartbeat_ms
            || timing.election_max_ms <= timing.election_min_ms
        {
            bail!(
                "invalid raft timing: required are heartbeat_ms > 0, election_min_ms >= 2 x heartbeat_ms, and \
                 election_max_ms > election_min_ms; remove all but one from [raft], and yin derives the others"
            );
        }
        if self.raft.snapshot_entries == 0 {
            bail!("raft.snapshot_entries must be at least 1");
        }
        if self.storage.log_segment_bytes < LOG_SEGMENT_BYTES_MIN {
            bail!("storage.log_segment_bytes must be at least {LOG_SEGMENT_BYTES_MIN}");
        }
        Ok(())
    }

    /// Returns the SMTP client, if mail is configured.
    ///
    /// # Errors
    /// When a setting is invalid, or the password file cannot be read.
    pub(crate) fn mailer(&self) -> Result<Option<api::Mailer>> {
        let password = environment_secret("YIN_MAIL_PASSWORD", self.mail.password_file.as_deref())?;
        let password = password.filter(|password| !password.is_empty());
        api::Mailer::new(&self.mail, password, self.api.public_url.as_deref())
            .map_err(|invalid| anyhow::anyhow!("mail.{}: {}", invalid.name, invalid.reason))
    }

    /// Returns the OpenID provider, if one is configured.
    ///
    /// # Errors
    /// When a setting is invalid, or the file with the secret cannot be read.
    pub(crate) fn oidc_provider(&self) -> Result<Option<Arc<api::OidcProvider>>> {
        let file = self.oidc.client_secret_file.as_deref();
        let secret = environment_secret("YIN_OIDC_CLIENT_SECRET", file)?;
        api::OidcProvider::new(&self.oidc, secret.filter(|it| !it.is_empty()))
            .map_err(|invalid| anyhow::anyhow!("oidc.{}: {}", invalid.name, invalid.reason))
    }

    /// Returns the join token: from its setting, which may be `@FILE` (`@-`: standard input), or from its
    /// file.
    pub(crate) fn join_token(&self) -> Result<Option<String>> {
        let token = self.cluster.token.as_deref().map(str::trim);
        let file = match token.map(|token| token.strip_prefix('@').ok_or(token)) {
            Some(Err(token)) => {
                if is_argument(token) {
                    tracing::warn!(
                        "the join token is on the command line, where all local users can read it: use `--token \
                         @FILE` or YIN_TOKEN"
                    );
                }
                return secret(Some(token.to_owned()), None);
            }
            Some(Ok("-")) => Some(Path::new("/dev/stdin")),
            Some(Ok(file)) => Some(Path::new(file)),
            None => self.cluster.token_file.as_deref(),
        };
        secret(None, file)
    }
}

fn is_argument(secret: &str) -> bool {
    let mut arguments = std::env::args_os().map(|argument| argument.into_encoded_bytes());
    arguments.any(|argument| argument.ends_with(secret.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::source;

    fn parse(text: &str) -> Result<Config> {
        let config = source::parse(text, &[])?;
        config.check()?;
        Ok(config)
    }

    #[test]
    fn a_syntax_error_gives_its_position_but_no_secret() {
        for (text, position) in [
            ("[s3]\nsecret_key = hunter2", "line 2, column 14: "),
            ("[s3]\nsecret_key = 'x'\nhunter2", "line 3, column 8: "),
            ("[cluster]\njoin = 'hunter2'", "line 2, column 8: "),
            ("[mail]\npass = 'hunter2'", "line 2, column 1: "),
        ] {
            let error = format!("{:#}", parse(text).unwrap_err());
            assert!(error.starts_with(position), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn an_unknown_field_is_rejected_by_name() {
        let error = format!("{:#}", parse("data = \"x\"\nhttpp = 1").unwrap_err());
        assert!(error.contains("httpp"), "{error}");
    }

    #[test]
    fn one_error_names_all_wrong_settings_but_no_value() {
        let text = "api.body_bytes_max = 7
            breaker.bucket.calls_min = 7
            data = 'x'
            [api.words]
            names = 'hunter2'
            [api.limits]
            login_per_name = { per_second = 1, burst = 7 }
            requests = { per_second = 1, bursts = 7 }
            [s3]
            answer_timeout_ms = 7";
        let error = format!("{:#}", parse(text).unwrap_err());
        let first = "line 1, column 5: unknown field `body_bytes_max`, expected one of";
        assert!(error.starts_with(first), "{error}");
        let others = ". Also unknown or invalid: breaker (line 2), api.words.names (line 5), \
            api.limits.login_per_name (line 7), api.limits.requests.bursts (line 8), s3.answer_timeout_ms (line 10)";
        assert!(error.ends_with(others), "{error}");
    }

    #[test]
    fn sizes_that_cannot_work_are_rejected() {
        for name in ["api.lists_max", "storage.log_segment_bytes"] {
            let error = parse(&format!(
                "data = 'x'
{name} = 0"
            ))
            .unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
    }

    #[test]
    fn the_budget_limits_caches_and_keeps_the_cost_of_a_hash() {
        let text = "memory_bytes = 256_000_000
            api.password.parallel_max = 8";
        let mut config = source::parse(text, &[]).unwrap();
        config.divide_memory(None).unwrap();
        assert!(config.storage.memory.value_cache_bytes < 32 << 20);
        let mut expected = Options::default().password;
        expected.parallel_max = 1;
        assert_eq!(config.api.password, expected);
    }

    #[test]
    fn timing_that_cannot_elect_is_rejected() {
        for times in [
            "heartbeat_ms = 0",
            "heartbeat_ms = 500\nelection_min_ms = 900",
            "heartbeat_ms = 500\nelection_max_ms = 1000",
            "election_min_ms = 700\nelection_max_ms = 700",
        ] {
            let text = format!("data = \"x\"\n[raft]\n{times}");
            assert!(parse(&text).is_err(), "{times}");
        }
    }

    #[test]
    fn times_that_are_not_set_fit_those_that_are() {
        for (times, expected) in [
            ("heartbeat_ms = 50", [50, 200, 700]),
            ("heartbeat_ms = 150", [150, 300, 750]),
            ("election_min_ms = 100", [50, 100, 700]),
            ("election_min_ms = 1000", [100, 1_000, 2_500]),
            ("election_max_ms = 200", [99, 199, 200]),
            ("heartbeat_ms = 150\nelection_max_ms = 400", [150, 300, 400]),
        ] {
            let config = parse(&format!("data = \"x\"\n[raft]\n{times}"));
            let timing = config.unwrap().timing();
            let derived = [
                timing.heartbeat_ms,
                timing.election_min_ms,
                timing.election_max_ms,
            ];
            assert_eq!(derived, expected, "{times}");
        }
    }

    #[test]
    fn all_times_follow_from_the_profile() {
        let near = parse("data = \"x\"").unwrap();
        assert_eq!(near.timing(), Timing::lan());
        assert_eq!(near.cluster.gossip_ms(), 500);
        let far = parse("data = \"x\"\n[cluster]\nprofile = \"wan\"").unwrap();
        assert_eq!(far.timing(), Timing::wan());
        assert_eq!(far.cluster.gossip_ms(), 1_000);
        // A single time can still be set.
        let text = "data = \"x\"\n[cluster]\nprofile = \"wan\"\n[raft]\nelection_max_ms = 4000";
        let timing = parse(text).unwrap().timing();
        assert_eq!(timing.election_max_ms, 4_000);
        assert_eq!(timing.heartbeat_ms, Timing::wan().heartbeat_ms);
        let wrong = parse("data = \"x\"\n[cluster]\nprofile = \"moon\"").unwrap_err();
        let wrong = format!("{wrong:#}");
        assert!(wrong.contains("line 3") && wrong.contains("wan"), "{wrong}");
    }

    #[test]
    fn settings_of_the_api_are_checked_before_the_start() {
        let error = parse("data = \"x\"\n[api]\ntime_zone = \"Mars/Olympus\"").unwrap_err();
        assert!(error.to_string().contains("api.time_zone"), "{error}");
        assert!(parse("data = \"x\"\n[http]\ndrain_s = 3601").is_err());
        let error = parse("data = \"x\"\n[http]\nadvertise_url = \"tokyo.example\"").unwrap_err();
        assert!(error.to_string().contains("https://host"), "{error}");
        let long = format!(
            "data = \"x\"\n[http]\nadvertise_url = \"http://a/{}\"",
            "b".repeat(250)
        );
        assert!(format!("{:#}", parse(&long).unwrap_err()).contains("at most 256 bytes"));
        let https = "data = \"x\"\n[https]\ncertificate_file = \"tls.pem\"\n[http]\nadvertise_url";
        assert!(parse(&format!("{https} = \"https://a.example\"")).is_ok());
        let error = parse(&format!("{https} = \"http://a.example\"")).unwrap_err();
        assert!(error.to_string().contains("must start with https://"));
    }

    #[test]
    fn the_collector_has_a_url() {
        let collector = |endpoint: &str| {
            let config = parse(&format!("data = \"x\"\n[trace]\nendpoint = \"{endpoint}\""));
            let url = config.and_then(|config| config.trace.collector());
            url.map(|url| url.map_or_else(String::new, |url| url.to_string()))
        };
        let usual = "http://jaeger:4318/v1/traces";
        assert_eq!(collector("http://jaeger:4318").unwrap(), usual);
        assert_eq!(collector("http://jaeger:4318/").unwrap(), usual);
        let own = "https://example.org/otlp/traces";
        assert_eq!(collector(own).unwrap(), own);
        assert_eq!(collector("").unwrap(), "");
        for wrong in ["jaeger:4318", "grpc://jaeger:4317", "jaeger"] {
            let error = collector(wrong).unwrap_err().to_string();
            assert!(error.contains("trace.endpoint"), "{error}");
        }
    }

    #[test]
    fn a_snapshot_after_nothing_is_rejected() {
        assert!(parse("data = \"x\"\n[raft]\nsnapshot_entries = 0").is_err());
        let config = parse("data = \"x\"\n[raft]\nsnapshot_entries = 300").unwrap();
        assert_eq!(config.raft.snapshot_entries, 300);
    }

    #[test]
    fn profiles_are_off_until_a_setting_is_there_and_stay_on_this_machine() {
        let port = |lines: &str| {
            let config = parse(&format!("data = \"x\"\n[pprof]\n{lines}")).unwrap();
            config.pprof.port().map(|port| port.listen.to_string())
        };
        assert_eq!(port(""), None);
        let usual = Some("127.0.0.1:6060".to_owned());
        assert_eq!(port("token_file = \"/etc/yin/pprof-token\""), usual);
        assert_eq!(port("listen = \":6061\""), Some(":6061".to_owned()));
    }

    #[test]
    fn a_join_token_may_lie_in_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "secret\n").unwrap();
        let token = |token: String| {
            let mut config = Config::default();
            config.cluster.token = Some(token);
            config.join_token()
        };
        let of_file = token(format!("@{}", file.path().display())).unwrap();
        assert_eq!(of_file.as_deref(), Some("secret"));
        assert_eq!(
            token("plain ".to_owned()).unwrap().as_deref(),
            Some("plain")
        );
        let error = format!("{:#}", token("@/no/such/file".to_owned()).unwrap_err());
        assert!(error.contains("/no/such/file"), "{error}");
    }

    #[test]
    fn no_data_directory_is_rejected() {
        assert!(parse("").unwrap_err().to_string().contains("--data"));
    }
}
