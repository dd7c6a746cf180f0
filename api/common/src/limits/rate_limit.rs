//! Rate limits per client address, per user, per route and per node.
//!
//! Each node counts independently. With `limits.cluster_wide`, each node allows only its share of a limit: with
//! three live nodes, a request counts three times. Nodes therefore need no coordination.
//!
//! A request also counts for its bytes. These may exceed what the client has left, or even its burst: the client is then
//! in debt, and waits for that much longer. So any size is possible with any limit, and the sustained rate is exact.
use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dashmap::DashMap;
use http::{HeaderName, HeaderValue, Method};
use model::id::UserId;
use parking_lot::Mutex;

use crate::http::route::Route;
use crate::options::{Rate, RateLimits};

/// How often the limiter forgets keys that have their full burst again. Otherwise memory would grow
/// with every client that ever came.
const FORGET_EVERY: Duration = Duration::from_secs(30);

/// This many bytes count as one request.
pub const UNIT_BYTES: u64 = 256;
/// The `write_per_user` of the preset for public sites. Its burst suffices to import 100 videos with 15 kB of captions
/// each, and its first minute allows less than the default.
pub const PUBLIC_WRITE_LIMIT: &str = "50/8000";

pub const POLICY_HEADER: HeaderName = HeaderName::from_static("ratelimit-policy");
pub const ALLOWANCE_HEADER: HeaderName = HeaderName::from_static("ratelimit");

/// The limits of single clients and of the node. Those of routes have the path as their name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitScope {
    LoginPerAddress,
    ReadPerAddress,
    ReadPerUser,
    RegisterPerAddress,
    /// All requests to endpoints of this node.
    Requests,
    UploadPerAddress,
    UploadPerUser,
    WritePerAddress,
    WritePerUser,
}

/// What is counted apart from others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LimitKey {
    /// An IPv4 address or an IPv6 /64.
    Address(IpAddr),
    User(UserId),
    AllClients,
}

/// What is counted. Bytes are rounded down to a multiple of [`UNIT_BYTES`], because their request has counted too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Rejected unless the client has one left.
    Request,
    /// Bytes that a request is about to write. Rejected if the client is already in debt.
    Bytes(u64),
    /// Bytes that a request has written. Never rejected.
    WrittenBytes(u64),
}

/// All rate limits of this node.
pub struct Limiter {
    /// In the order of [`LimitScope::ALL`].
    scopes: Vec<KeyedLimit>,
    /// By path.
    routes: Vec<KeyedLimit>,
    is_cluster_wide: bool,
    forgot: Mutex<Instant>,
}

/// One limit.
struct KeyedLimit {
    name: &'static str,
    rate: Rate,
    /// When each key has its full burst again. This is the generic cell rate algorithm.
    full_at: Arc<DashMap<LimitKey, Instant>>,
}

/// What a limit still allows to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowance {
    pub limit: &'static str,
    /// The maximum burst of requests.
    burst: u32,
    /// After this many seconds without a request, all of them are allowed again.
    window_s: u32,
    left: u32,
    /// How long the client has to wait for its next request.
    pub wait: Duration,
}

impl LimitScope {
    pub const ALL: [Self; 9] = [
        Self::LoginPerAddress,
        Self::ReadPerAddress,
        Self::ReadPerUser,
        Self::RegisterPerAddress,
        Self::Requests,
        Self::UploadPerAddress,
        Self::UploadPerUser,
        Self::WritePerAddress,
        Self::WritePerUser,
    ];

    /// Returns the name of its setting in `api.limits`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LoginPerAddress => "login_per_address",
            Self::ReadPerAddress => "read_per_address",
            Self::ReadPerUser => "read_per_user",
            Self::RegisterPerAddress => "register_per_address",
            Self::Requests => "requests",
            Self::UploadPerAddress => "upload_per_address",
            Self::UploadPerUser => "upload_per_user",
            Self::WritePerAddress => "write_per_address",
            Self::WritePerUser => "write_per_user",
        }
    }

    fn rate(self, limits: &RateLimits) -> Rate {
        match self {
            Self::LoginPerAddress => limits.login_per_address,
            Self::ReadPerAddress => limits.read_per_address,
            Self::ReadPerUser => limits.read_per_user,
            Self::RegisterPerAddress => limits.register_per_address,
            Self::Requests => limits.requests,
            Self::UploadPerAddress => limits.upload_per_address,
            Self::UploadPerUser => limits.upload_per_user,
            Self::WritePerAddress => limits.write_per_address,
            Self::WritePerUser => limits.write_per_user,
        }
    }
}

impl fmt::Display for LimitKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => write!(formatter, "{address}"),
            Self::User(user) => write!(formatter, "user {}", user.0),
            Self::AllClients => formatter.write_str("all clients"),
        }
    }
}

/// Parses `limits.per_route`. A limit applies to all methods of its path.
pub fn route_limits(
    limits: &RateLimits,
    routes: &[Route],
) -> Result<Vec<(&'static str, Rate)>, String> {
    let parse = |limit: &str| {
        let (path, rate) = limit.split_once('=')?;
        let route = Route::find(routes, &Method::GET, path).filter(|it| it.is_endpoint())?;
        let (per_second, burst) = rate.split_once('/')?;
        let rate = Rate {
            per_second: per_second.parse().ok()?,
            burst: burst.parse().ok()?,
        };
        Some((route.path, rate))
    };
    let limits = limits.per_route.split_whitespace().map(|limit| {
        parse(limit).ok_or_else(|| {
            format!(
                "{limit} is not PATH=RATE/BURST with the path of an endpoint, such as \
                 /douyin/comment/list=50/200"
            )
        })
    });
    limits.collect()
}

impl Limiter {
    pub fn new(limits: &RateLimits, routes: &[Route]) -> Self {
        let scopes = LimitScope::ALL.into_iter();
        let scopes = scopes.map(|scope| KeyedLimit::new(scope.name(), scope.rate(limits)));
        // The options were checked before.
        let routes = route_limits(limits, routes).unwrap_or_default().into_iter();
        Self {
            scopes: scopes.collect(),
            routes: routes
                .map(|(path, rate)| KeyedLimit::new(path, rate))
                .collect(),
            is_cluster_wide: limits.cluster_wide,
            forgot: Mutex::new(Instant::now()),
        }
    }

    /// Returns the limits of `limits`. Those that did not change keep their counts.
    pub fn with(&self, limits: &RateLimits, routes: &[Route]) -> Self {
        let mut changed = Self::new(limits, routes);
        for limit in changed.scopes.iter_mut().chain(&mut changed.routes) {
            let mut own = self.scopes.iter().chain(&self.routes);
            let same = own.find(|own| own.name == limit.name && own.rate == limit.rate);
            if let Some(same) = same {
                limit.full_at.clone_from(&same.full_at);
            }
        }
        changed
    }

    /// Counts `cost`. `nodes`: how many nodes of the cluster live. Returns `None` if there is no limit.
    ///
    /// # Errors
    /// The allowance of a client that has used it up.
    pub fn count(
        &self,
        scope: LimitScope,
        key: LimitKey,
        cost: Cost,
        nodes: NonZeroU32,
    ) -> Result<Option<Allowance>, Allowance> {
        let nodes = match scope {
            LimitScope::Requests => NonZeroU32::MIN,
            _ => nodes,
        };
        self.count_in(&self.scopes[scope as usize], key, cost, nodes)
    }

    /// Counts a request for the route with this path.
    ///
    /// # Errors
    /// As [`Limiter::count`].
    pub fn count_route(
        &self,
        path: &str,
        nodes: NonZeroU32,
    ) -> Result<Option<Allowance>, Allowance> {
        match self.routes.iter().find(|limit| limit.name == path) {
            Some(limit) => self.count_in(limit, LimitKey::AllClients, Cost::Request, nodes),
            None => Ok(None),
        }
    }

    fn count_in(
        &self,
        limit: &KeyedLimit,
        key: LimitKey,
        cost: Cost,
        nodes: NonZeroU32,
    ) -> Result<Option<Allowance>, Allowance> {
        if limit.rate.per_second == 0 {
            return Ok(None);
        }
        let now = Instant::now();
        self.forget(now);
        let nodes = if self.is_cluster_wide {
            nodes
        } else {
            NonZeroU32::MIN
        };
        limit.count(key, cost, nodes, now).map(Some)
    }

    fn forget(&self, now: Instant) {
        // If the lock is taken, another request is doing this already.
        let Some(mut forgot) = self.forgot.try_lock() else {
            return;
        };
        if now.duration_since(*forgot) < FORGET_EVERY {
            return;
        }
        *forgot = now;
        for limit in self.scopes.iter().chain(&self.routes) {
            limit.full_at.retain(|_, full_at| *full_at > now);
        }
    }
}

impl KeyedLimit {
    fn new(name: &'static str, rate: Rate) -> Self {
        Self {
            name,
            rate,
            full_at: Arc::default(),
        }
    }

    /// Counts `cost` as often as `nodes` says. The rate must not be zero.
    fn count(
        &self,
        key: LimitKey,
        cost: Cost,
        nodes: NonZeroU32,
        now: Instant,
    ) -> Result<Allowance, Allowance> {
        // However many nodes share the limit, each allows one request at once.
        let burst = self.rate.burst.max(nodes.get());
        let interval = (Duration::from_secs(1) / self.rate.per_second).max(Duration::from_nanos(1));
        let window = interval * burst;
        let per_request = interval * nodes.get();
        let allowance = |left: u32, wait: Duration| Allowance {
            limit: self.name,
            burst: burst / nodes,
            window_s: burst.div_ceil(self.rate.per_second),
            left,
            wait,
        };
        let mut full_at = self.full_at.entry(key).or_insert(now);
        let used = full_at.saturating_duration_since(now);
        let (requests, is_allowed) = match cost {
            Cost::Request => (1, used + per_request <= window),
            Cost::Bytes(bytes) => (bytes / UNIT_BYTES, used <= window),
            Cost::WrittenBytes(bytes) => (bytes / UNIT_BYTES, true),
        };
        if !is_allowed {
            return Err(allowance(0, (used + per_request).saturating_sub(window)));
        }
        let used = used + per_request * u32::try_from(requests).unwrap_or(u32::MAX);
        *full_at = now + used;
        let left = window.saturating_sub(used).as_nanos() / per_request.as_nanos();
        let left = u32::try_from(left).expect("at most the burst");
        Ok(allowance(left, Duration::ZERO))
    }
}

impl Allowance {
    /// Returns whether to inform the client. Most never come near a limit, and need no further headers.
    pub fn is_low(&self) -> bool {
        self.left <= self.burst / 4
    }

    /// Returns the headers `RateLimit-Policy` and `RateLimit`, as draft 10 of the IETF has them. Example:
    /// `"write_per_user";q=4000;w=20` and `"write_per_user";r=0;t=1`.
    pub fn headers(&self) -> [(HeaderName, HeaderValue); 2] {
        let Self {
            limit,
            burst,
            window_s,
            left,
            wait,
        } = self;
        let policy = format!("\"{limit}\";q={burst};w={window_s}");
        let mut allowance = format!("\"{limit}\";r={left}");
        if !wait.is_zero() {
            let wait_s = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
            allowance.push_str(&format!(";t={wait_s}"));
        }
        let value = |text: String| HeaderValue::try_from(text).expect("names and numbers");
        [
            (POLICY_HEADER, value(policy)),
            (ALLOWANCE_HEADER, value(allowance)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::route::RouteClass;

    fn routes() -> [Route; 2] {
        ["/douyin/comment/list", "/douyin/feed"]
            .map(|path| Route::new(RouteClass::Read, Method::GET, path))
    }

    const ALONE: NonZeroU32 = NonZeroU32::MIN;

    const fn rate(burst: u32) -> Rate {
        Rate {
            per_second: 1,
            burst,
        }
    }

    fn tight() -> RateLimits {
        RateLimits {
            login_per_address: Rate {
                per_second: 0,
                burst: 0,
            },
            register_per_address: rate(2),
            write_per_user: rate(2),
            ..RateLimits::default()
        }
    }

    fn register(limiter: &Limiter, address: &str) -> Result<Option<Allowance>, Allowance> {
        let key = LimitKey::Address(address.parse().unwrap());
        limiter.count(LimitScope::RegisterPerAddress, key, Cost::Request, ALONE)
    }

    fn write(limiter: &Limiter, user: u64, nodes: u32) -> bool {
        let nodes = NonZeroU32::new(nodes).unwrap();
        let key = LimitKey::User(UserId(user));
        limiter
            .count(LimitScope::WritePerUser, key, Cost::Request, nodes)
            .is_ok()
    }

    /// Returns how many writes pass at once.
    fn writes(limiter: &Limiter, nodes: u32) -> usize {
        (0..100).take_while(|_| write(limiter, 1, nodes)).count()
    }

    #[test]
    fn scopes_stand_in_their_order() {
        for (number, scope) in LimitScope::ALL.into_iter().enumerate() {
            assert_eq!(scope as usize, number, "{scope:?}");
        }
    }

    #[test]
    fn a_burst_is_allowed_and_then_no_more() {
        let limiter = Limiter::new(&tight(), &routes());
        let left = |allowance: Option<Allowance>| allowance.unwrap().left;
        assert_eq!(left(register(&limiter, "10.0.0.1").unwrap()), 1);
        let last = register(&limiter, "10.0.0.1").unwrap().unwrap();
        assert!(last.is_low());
        let rejected = register(&limiter, "10.0.0.1").unwrap_err();
        assert!(rejected.wait > Duration::ZERO && rejected.wait <= Duration::from_secs(1));
        let headers = rejected.headers().map(|(_, value)| value);
        assert_eq!(headers[0], "\"register_per_address\";q=2;w=2");
        assert_eq!(headers[1], "\"register_per_address\";r=0;t=1");
        register(&limiter, "10.0.0.2").unwrap();
    }

    #[test]
    fn bytes_beyond_the_burst_are_allowed_once_and_counted_in_full() {
        let limit = KeyedLimit::new("test", rate(4));
        let start = Instant::now();
        let wait_s = |second, cost| {
            let now = start + Duration::from_secs(second);
            let counted = limit.count(LimitKey::AllClients, cost, ALONE, now);
            counted.err().map(|it| it.wait.as_secs())
        };
        let large = Cost::Bytes(10 * UNIT_BYTES);
        assert_eq!(wait_s(0, Cost::Request), None);
        assert_eq!(wait_s(0, large), None);
        assert_eq!(wait_s(0, large), Some(8));
        assert_eq!(wait_s(7, Cost::Request), Some(1));
        assert_eq!(wait_s(8, Cost::Request), None);
        assert_eq!(wait_s(8, large), None);
        assert_eq!(wait_s(8, Cost::WrittenBytes(5 * UNIT_BYTES)), None);
        assert_eq!(wait_s(8, Cost::Request), Some(16));
    }

    #[test]
    fn users_are_counted_apart() {
        let limiter = Limiter::new(&tight(), &routes());
        assert_eq!(writes(&limiter, 1), 2);
        assert!(write(&limiter, 2, 1));
    }

    #[test]
    fn each_node_allows_its_share_of_a_limit_for_the_cluster() {
        let mut limits = RateLimits {
            write_per_user: rate(6),
            ..RateLimits::default()
        };
        assert_eq!(writes(&Limiter::new(&limits, &routes()), 3), 6);
        limits.cluster_wide = true;
        assert_eq!(writes(&Limiter::new(&limits, &routes()), 3), 2);
        assert_eq!(writes(&Limiter::new(&limits, &routes()), 50), 1);
    }

    #[test]
    fn a_small_burst_does_not_raise_the_share_of_the_rate() {
        let limiter = Limiter::new(
            &RateLimits {
                write_per_user: rate(1),
                cluster_wide: true,
                ..RateLimits::default()
            },
            &routes(),
        );
        assert!(write(&limiter, 1, 60));
        let key = LimitKey::User(UserId(1));
        let nodes = NonZeroU32::new(60).unwrap();
        let rejected = limiter.count(LimitScope::WritePerUser, key, Cost::Request, nodes);
        assert!(rejected.unwrap_err().wait > Duration::from_secs(30));
    }

    #[test]
    fn a_route_has_a_limit_for_all_clients() {
        let limits = RateLimits {
            per_route: "/douyin/comment/list=1/2".to_owned(),
            ..RateLimits::default()
        };
        let limiter = Limiter::new(&limits, &routes());
        let send = |path| limiter.count_route(path, ALONE);
        assert!(send("/douyin/comment/list").is_ok() && send("/douyin/comment/list").is_ok());
        assert!(send("/douyin/comment/list").is_err());
        assert_eq!(send("/douyin/feed"), Ok(None));
    }

    #[test]
    fn a_changed_limit_begins_again_and_the_others_continue() {
        let limiter = Limiter::new(&tight(), &routes());
        for _ in 0..2 {
            register(&limiter, "1.1.1.1").unwrap();
        }
        assert_eq!(writes(&limiter, 1), 2);
        let changed = RateLimits {
            write_per_user: rate(3),
            ..tight()
        };
        let limiter = limiter.with(&changed, &routes());
        assert!(register(&limiter, "1.1.1.1").is_err());
        assert_eq!(writes(&limiter, 1), 3);
    }

    #[test]
    fn zero_means_no_limit() {
        let limiter = Limiter::new(&tight(), &routes());
        let key = LimitKey::Address([1, 1, 1, 1].into());
        for _ in 0..5_000 {
            let counted = limiter.count(LimitScope::LoginPerAddress, key, Cost::Request, ALONE);
            assert_eq!(counted, Ok(None));
        }
    }
}
