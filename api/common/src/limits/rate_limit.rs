//! Rate limits per client address, per user, per route and per node.
//!
//! Each node counts independently. With `limits.cluster_wide`, each node allows only its share of a limit: with
//! three live nodes, a request counts three times. Nodes therefore need no coordination.
//!
//! A request also counts for its bytes. The client must have those left, up to about half of its burst. The rest may put
//! it in debt, and it then waits for that much longer. So any size is possible with any limit, and the sustained rate
//! is exact.
use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue, Method};
use model::id::UserId;

use crate::http::route::Route;
use crate::limits::keyed_limit::KeyedLimit;
use crate::options::{Rate, RateLimits};

/// This many bytes count as one request.
pub const UNIT_BYTES: u64 = 256;
/// This many elements of a list count as one request.
pub const UNIT_ELEMENTS: u64 = 100;
/// The `write_per_user` of the preset for public sites. Its burst suffices to import 100 videos with 15 kB of captions
/// each, and its first minute allows less than the default.
pub const PUBLIC_WRITE_LIMIT: &str = "50/8000";

pub const POLICY_HEADER: HeaderName = HeaderName::from_static("ratelimit-policy");
pub const ALLOWANCE_HEADER: HeaderName = HeaderName::from_static("ratelimit");

/// The limits of single clients and of the node. Those of routes have the path as their name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitScope {
    ListPerAddress,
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

/// What is counted. Bytes and elements are rounded down to whole units, because their request has counted too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Rejected unless the client has one left.
    Request,
    /// Bytes that a request is about to write. Rejected unless the client has them left, or half of its burst.
    Bytes(u64),
    /// Bytes that a request has written. Never rejected.
    WrittenBytes(u64),
    /// Elements of a list that a request reads. Never rejected.
    Elements(u64),
}

/// All rate limits of this node.
pub struct Limiter {
    /// In the order of [`LimitScope::ALL`].
    scopes: Vec<ConfiguredLimit>,
    /// By path.
    routes: Vec<ConfiguredLimit>,
    is_cluster_wide: bool,
}

/// One limit of `api.limits`.
struct ConfiguredLimit {
    name: &'static str,
    rate: Rate,
    /// `None` if the rate is zero, which disables the limit.
    counts: Option<Arc<KeyedLimit<LimitKey>>>,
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
    pub const ALL: [Self; 10] = [
        Self::ListPerAddress,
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
            Self::ListPerAddress => "list_per_address",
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
            Self::ListPerAddress => limits.list_per_address,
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
        let scopes = scopes.map(|scope| ConfiguredLimit::new(scope.name(), scope.rate(limits)));
        // The options were checked before.
        let routes = route_limits(limits, routes).unwrap_or_default().into_iter();
        Self {
            scopes: scopes.collect(),
            routes: routes
                .map(|(path, rate)| ConfiguredLimit::new(path, rate))
                .collect(),
            is_cluster_wide: limits.cluster_wide,
        }
    }

    /// Returns the limits of `limits`. Those that did not change keep their counts.
    pub fn with(&self, limits: &RateLimits, routes: &[Route]) -> Self {
        let mut changed = Self::new(limits, routes);
        for limit in changed.scopes.iter_mut().chain(&mut changed.routes) {
            let mut own = self.scopes.iter().chain(&self.routes);
            let same = own.find(|own| own.name == limit.name && own.rate == limit.rate);
            if let Some(same) = same {
                limit.counts.clone_from(&same.counts);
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
        self.scopes[scope as usize].count(key, cost, self.weight(nodes))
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
            Some(limit) => limit.count(LimitKey::AllClients, Cost::Request, self.weight(nodes)),
            None => Ok(None),
        }
    }

    /// Cancels the debt of `user` under the write limit, and leaves it at least `writes`, or the full burst.
    pub fn refund_writes(&self, user: UserId, writes: u32, nodes: NonZeroU32) {
        if let Some(counts) = &self.scopes[LimitScope::WritePerUser as usize].counts {
            let units = writes.saturating_mul(self.weight(nodes).get());
            counts.refund(&LimitKey::User(user), units);
        }
    }

    /// Returns how many times a request counts.
    fn weight(&self, nodes: NonZeroU32) -> NonZeroU32 {
        if self.is_cluster_wide {
            nodes
        } else {
            NonZeroU32::MIN
        }
    }
}

impl ConfiguredLimit {
    fn new(name: &'static str, rate: Rate) -> Self {
        let counts = interval(rate).map(|it| KeyedLimit::new(name, (rate.burst.max(1), it)));
        Self {
            name,
            rate,
            counts: counts.map(Arc::new),
        }
    }

    /// Counts `cost` as often as `weight` says.
    fn count(
        &self,
        key: LimitKey,
        cost: Cost,
        weight: NonZeroU32,
    ) -> Result<Option<Allowance>, Allowance> {
        let Some(counts) = &self.counts else {
            return Ok(None);
        };
        let per_request = weight.get();
        // However many nodes share the limit, each allows one request at once.
        let burst = self.rate.burst.max(per_request);
        let units_of = |requests: u64| {
            let requests = u32::try_from(requests).unwrap_or(u32::MAX);
            requests.saturating_mul(per_request)
        };
        let taken = match cost {
            Cost::Request => counts.take(&key, per_request, per_request),
            Cost::Bytes(bytes) => {
                let units = units_of(bytes / UNIT_BYTES);
                let taken = counts.take(&key, units, (burst - per_request) / 2);
                // The retry is a request too.
                taken.map_err(|wait| wait + interval(self.rate).unwrap_or_default() * per_request)
            }
            Cost::WrittenBytes(bytes) => counts.take(&key, units_of(bytes / UNIT_BYTES), 0),
            Cost::Elements(count) => counts.take(&key, units_of(count / UNIT_ELEMENTS), 0),
        };
        let allowance = |left: u32, wait: Duration| Allowance {
            limit: self.name,
            burst: burst / weight,
            window_s: burst.div_ceil(self.rate.per_second),
            left: left / weight,
            wait,
        };
        match taken {
            Ok(left) => Ok(Some(allowance(left, Duration::ZERO))),
            Err(wait) => Err(allowance(0, wait)),
        }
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

/// Returns the time in which `rate` allows one request; `None` if it disables its limit.
fn interval(rate: Rate) -> Option<Duration> {
    let interval = Duration::from_secs(1).checked_div(rate.per_second)?;
    Some(interval.max(Duration::from_nanos(1)))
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
    fn only_bytes_beyond_half_of_the_burst_cause_debt() {
        let limit = ConfiguredLimit::new("test", rate(1_001));
        let count = |user, units| {
            let cost = Cost::Bytes(units * UNIT_BYTES);
            limit.count(LimitKey::User(UserId(user)), cost, ALONE)
        };
        for is_allowed in [true, true, false] {
            assert_eq!(count(1, 400).is_ok(), is_allowed);
        }
        assert!(count(1, 100).is_ok());

        assert!(count(2, 5_000).is_ok());
        assert!(count(2, 1).unwrap_err().wait > Duration::from_secs(3_900));
    }

    #[test]
    fn any_size_passes_with_any_burst_and_any_number_of_nodes() {
        for (burst, nodes) in [(0, 1), (1, 1), (2, 1), (3, 1), (4, 3), (2, 60)] {
            let limit = ConfiguredLimit::new("test", rate(burst));
            let nodes = NonZeroU32::new(nodes).unwrap();
            for cost in [Cost::Request, Cost::Bytes(1 << 20)] {
                let counted = limit.count(LimitKey::AllClients, cost, nodes);
                assert!(counted.is_ok(), "{burst} {nodes} {cost:?}");
            }
        }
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
