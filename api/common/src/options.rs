//! All settings of the HTTP API, each with its unit and default.
//!
//! A field that serde skips is not a setting, but a fixed limit that tests lower.
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Returns the current value of a setting that can change while the node runs.
pub type Current<T> = Arc<dyn Fn() -> T + Send + Sync>;

/// A node is not ready while it lags by more committed log entries than this.
pub const READY_LAG_ENTRIES_MAX: u64 = 10_000;
/// The maximum size of a request body, except for uploads.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// The maximum duration of one request that uploads a video, or a part of one.
pub const UPLOAD_TIMEOUT: Duration = Duration::from_hours(1);
/// The longest wait of a chat poll; `request_timeout_ms` limits it too.
const CHAT_WAIT_MS_MAX: u64 = 20_000;

/// The node's `[api]` settings. Every field has a default; unknown fields are rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Where clients reach this service, e.g. `https://yin.example`. Default: the host name that the client
    /// itself used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_url: Option<String>,
    /// Where clients fetch videos, covers and pictures, e.g. a CDN in front of the nodes. Default: the same
    /// as `public_url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cdn_url: Option<String>,
    /// How long a node that is cut off from the leader keeps serving public videos and images. It does not learn of
    /// deletions and takedowns meanwhile.
    pub media_stale_s_max: u64,
    /// IANA name of the time zone for `create_date`, and for the hours that operators see.
    pub time_zone: String,
    /// Trusted proxies: their `X-Forwarded-*` headers are used. Addresses or networks (`10.0.0.0/8`).
    pub trusted_proxies: Vec<String>,
    /// Origins of push services that may use plain HTTP or a private address, such as `http://10.0.0.7:8080`.
    pub push_trusted_origins: Vec<String>,
    /// Redirects (HTTP 307) requests for the start page, videos and covers to a significantly
    /// closer node, if one is known.
    pub redirect_to_nearest: bool,
    /// The maximum number of connections. 0: the open file limit, minus the descriptors reserved
    /// for storage.
    pub connections_max: usize,
    /// The concurrency limit for requests; further ones get 503. One client address, and one class
    /// (reads, writes, logins), may use at most half.
    pub requests_max: usize,
    /// The concurrency limit for lists with more than 100 elements; further ones get 503. One
    /// client address may use at most half.
    pub lists_max: usize,
    /// Load shedding: when requests wait longer than this for a thread, writes get 503; at twice
    /// this time, reads do too. 0 disables it.
    pub overload_wait_ms: u64,
    /// How long one request may take, except uploads.
    pub request_timeout_ms: u64,
    /// The idle timeout of a connection. It must exceed the load balancer's, which could otherwise
    /// send a request just as the node closes the connection. nginx and AWS use 60 s, Traefik 90 s,
    /// Caddy 120 s, and Google 600 s.
    pub idle_timeout_ms: u64,
    /// How long a read may wait for the node to catch up.
    pub read_timeout_ms: u64,
    /// How long a write may wait for its commit.
    pub write_timeout_ms: u64,
    /// The maximum length of a list if the client specifies no limit.
    #[serde(skip)]
    pub list_items_max: usize,
    /// The maximum length of a friend list, which is sorted in memory by latest message.
    #[serde(skip)]
    pub friends_max: usize,
    /// The maximum number of messages in one response.
    #[serde(skip)]
    pub chat_messages_max: usize,
    /// The concurrency limit for long polls; further ones return immediately. One client address
    /// may use at most half.
    #[serde(skip)]
    pub chat_waiting_max: usize,
    /// A chat poll also returns the user's own messages, for clients that do not show them by themselves.
    pub chat_poll_includes_own: bool,
    /// `/readyz` fails if no quorum confirms the leader within this time.
    pub ready_timeout_ms: u64,
    pub password: PasswordOptions,
    pub upload: UploadOptions,
    pub limits: RateLimits,
    pub words: WordOptions,
}

/// How passwords are hashed (argon2id).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PasswordOptions {
    /// Memory of one hash.
    pub memory_kib: u32,
    pub passes: u32,
    /// Concurrent hashes; 0: half of the CPUs, at least one.
    pub parallel_max: usize,
    /// How long a request may be queued before it gets 503.
    pub wait_ms: u64,
}

/// Limits for the size and speed of uploads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct UploadOptions {
    /// The largest video.
    pub bytes_max: u64,
    /// The longest video, in seconds; 0: no limit.
    pub duration_s_max: u64,
    /// The shorter side of the largest rendition, in pixels.
    pub rendition_height_max: u32,
    /// The concurrency limit for uploads. One client address, and one user, may use at most half.
    pub parallel_max: usize,
    /// How long an upload may be queued before it gets 503.
    #[serde(skip)]
    pub wait_ms: u64,
    /// The idle timeout of an upload.
    #[serde(skip)]
    pub stall_ms: u64,
    /// Bytes of all uploads on this disk for which no valid token has arrived yet.
    #[serde(skip)]
    pub unproven_bytes_max: u64,
    /// Concurrent cover decoders; 0: half of the CPUs, at least one.
    pub covers_parallel_max: usize,
    /// How long a complete upload waits for an unavailable bucket before it fails.
    pub bucket_wait_ms: u64,
    /// An unreferenced blob is deleted when it is older than this.
    pub orphan_age_s: u64,
    /// A resumable upload expires this long after its creation.
    pub resumable_lifetime_s: u64,
}

/// A rate limit: a burst of `burst` requests, then `per_second` sustained. `per_second = 0` means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    pub per_second: u32,
    pub burst: u32,
}

/// Limits on this node, per client address (IPv6: per /64), per user and per route. The defaults are meant to
/// stop machines, not people.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RateLimits {
    /// Applies the limits to the cluster as a whole: each node allows its share. Use it only if a
    /// load balancer spreads clients evenly. It does not affect `requests`.
    pub cluster_wide: bool,
    /// All requests to endpoints of this node. Videos, pictures and health checks do not count.
    pub requests: Rate,
    /// Limits of single routes for all clients together, with spaces between them: `PATH=RATE/BURST`, e.g.
    /// `/douyin/comment/list=50/200`.
    pub per_route: String,
    pub read_per_address: Rate,
    pub read_per_user: Rate,
    /// Long lists of the Douyin API, in hundreds of elements. They count as that many reads too.
    pub list_per_address: Rate,
    pub register_per_address: Rate,
    /// Also limits the successful logins and password changes of one account, from all addresses.
    pub login_per_address: Rate,
    pub upload_per_address: Rate,
    pub upload_per_user: Rate,
    pub write_per_address: Rate,
    /// A write counts once more for every 256 bytes that it logs or stores, except for the file of a video.
    pub write_per_user: Rate,
}

/// Sensitive words, and the action for user text that contains them. Stored text is not affected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WordOptions {
    /// Words, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub list: Option<String>,
    /// A file on this node with more words, one a line: see [`crate::words`]. It is read at the start, and
    /// when this name changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// Names of new users. They cannot be masked.
    pub names: WordAction,
    pub titles: WordAction,
    pub comments: WordAction,
    pub messages: WordAction,
}

/// What happens to a text with a sensitive word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WordAction {
    /// It is stored.
    Pass,
    /// It is stored with a `*` for each character of the word.
    Mask,
    /// It is rejected, and the error names the word.
    Reject,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            public_url: None,
            cdn_url: None,
            media_stale_s_max: 3_600,
            time_zone: "Asia/Shanghai".to_owned(),
            trusted_proxies: Vec::new(),
            push_trusted_origins: Vec::new(),
            redirect_to_nearest: false,
            connections_max: 0,
            requests_max: 4_096,
            lists_max: 256,
            overload_wait_ms: 500,
            request_timeout_ms: 30_000,
            idle_timeout_ms: 620_000,
            read_timeout_ms: 5_000,
            write_timeout_ms: 10_000,
            list_items_max: 1_000_000,
            friends_max: 10_000,
            chat_messages_max: 1_000,
            chat_waiting_max: 2_048,
            chat_poll_includes_own: false,
            ready_timeout_ms: 1_000,
            password: PasswordOptions::default(),
            upload: UploadOptions::default(),
            limits: RateLimits::default(),
            words: WordOptions::default(),
        }
    }
}

impl Default for PasswordOptions {
    fn default() -> Self {
        // OWASP's minimum for argon2id.
        Self {
            memory_kib: 19 * 1_024,
            passes: 2,
            parallel_max: 0,
            wait_ms: 5_000,
        }
    }
}

impl Default for UploadOptions {
    fn default() -> Self {
        Self {
            bytes_max: 512 << 20,
            duration_s_max: 600,
            rendition_height_max: media::DEFAULT_HEIGHT_MAX,
            parallel_max: 64,
            wait_ms: 5_000,
            stall_ms: 15_000,
            unproven_bytes_max: 4 << 30,
            covers_parallel_max: 0,
            bucket_wait_ms: 12_000,
            orphan_age_s: 24 * 3_600,
            resumable_lifetime_s: 24 * 3_600,
        }
    }
}

impl Default for RateLimits {
    fn default() -> Self {
        let rate = |per_second, burst| Rate { per_second, burst };
        Self {
            cluster_wide: false,
            requests: rate(0, 0),
            per_route: String::new(),
            read_per_address: rate(0, 0),
            read_per_user: rate(0, 0),
            list_per_address: rate(200, 10_000),
            register_per_address: rate(20, 2_000),
            login_per_address: rate(20, 2_000),
            upload_per_address: rate(5, 500),
            upload_per_user: rate(2, 200),
            write_per_address: rate(2_000, 20_000),
            write_per_user: rate(200, 4_000),
        }
    }
}

impl Default for WordOptions {
    fn default() -> Self {
        Self {
            list: None,
            file: None,
            names: WordAction::Reject,
            titles: WordAction::Reject,
            comments: WordAction::Mask,
            messages: WordAction::Mask,
        }
    }
}

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("setting `api.{name}`: {reason}")]
pub struct InvalidSetting {
    pub name: &'static str,
    pub reason: String,
}

impl Options {
    pub fn overload_wait(&self) -> Duration {
        Duration::from_millis(self.overload_wait_ms)
    }

    pub fn read_timeout(&self) -> Duration {
        Duration::from_millis(self.read_timeout_ms)
    }

    /// How long a chat poll may wait: it still has to read afterwards.
    pub fn chat_wait(&self) -> Duration {
        let rest_ms = self.request_timeout_ms.saturating_sub(self.read_timeout_ms);
        Duration::from_millis(CHAT_WAIT_MS_MAX.min(rest_ms))
    }

    pub fn write_timeout(&self) -> Duration {
        Duration::from_millis(self.write_timeout_ms)
    }
}
