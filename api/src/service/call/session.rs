//! Session tokens, the log position that a client has seen, and the consistency level that it requests.
use std::time::Duration;

use api_common::http::error::{ApiError, Code};
use api_common::runtime;
use api_common::runtime::Random;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName};
use model::account::api_token::Scopes;
use model::account::token::TokenHash;
use model::id::UserId;
use raft::interface::Consistency;
use raft::position::Position;
use sha2::{Digest, Sha256};
use storage::state::SharedView;

/// Carries a position, both ways.
pub(crate) const POSITION_HEADER: HeaderName = HeaderName::from_static("x-yin-session");
const CONSISTENCY_HEADER: HeaderName = HeaderName::from_static("x-yin-consistency");

const SECRET_BYTES: usize = 32;
/// The longest time that `bounded` takes, in milliseconds: an hour.
const BOUND_MS_MAX: u64 = 3_600_000;

/// A new token, not yet in the log: the client's secret, and its hash for the state.
pub(crate) struct NewToken {
    secret: [u8; SECRET_BYTES],
}

impl NewToken {
    pub(crate) fn new(random: &dyn Random) -> Self {
        Self {
            secret: runtime::random(random),
        }
    }

    pub(crate) fn hash(&self) -> TokenHash {
        hash(&self.secret)
    }

    /// The token for the client. It names the log entry that creates it, so a node without that
    /// entry catches up before it calls the token invalid.
    pub(crate) fn text(&self, birth: Position) -> String {
        self.text_at(birth.index)
    }

    pub(crate) fn text_at(&self, index: u64) -> String {
        format!("yin1.{index}.{}", URL_SAFE_NO_PAD.encode(self.secret))
    }
}

fn hash(secret: &[u8; SECRET_BYTES]) -> TokenHash {
    TokenHash(Sha256::digest(secret).into())
}

/// A token that a client sent: well formed, but not checked yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnverifiedToken {
    pub(crate) hash: TokenHash,
    /// Index of the log entry that made it, as the client says.
    pub(crate) birth: u64,
}

impl UnverifiedToken {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (birth, secret) = text.strip_prefix("yin1.")?.split_once('.')?;
        let birth = birth.parse().ok()?;
        let secret = URL_SAFE_NO_PAD.decode(secret).ok()?;
        Some(Self {
            hash: hash(secret.as_slice().try_into().ok()?),
            birth,
        })
    }

    /// The token of an `Authorization: Bearer` header.
    pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
        let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        scheme
            .eq_ignore_ascii_case("bearer")
            .then_some(token.trim())
    }
}

/// The consistency that a request requests in its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConsistencyLevel {
    Local,
    /// At most this old.
    Bounded(Duration),
    Session,
    Linearizable,
}

impl ConsistencyLevel {
    pub(crate) fn of(headers: &HeaderMap) -> Result<Option<Self>, ApiError> {
        let Some(value) = headers.get(CONSISTENCY_HEADER) else {
            return Ok(None);
        };
        match value.as_bytes().trim_ascii() {
            b"local" => Ok(Some(Self::Local)),
            b"session" => Ok(Some(Self::Session)),
            b"linearizable" => Ok(Some(Self::Linearizable)),
            other => match bound(other) {
                Some(bound) => Ok(Some(Self::Bounded(bound))),
                None => Err(Code::ConsistencyUnknown.into()),
            },
        }
    }
}

/// Reads `bounded;ms=500`.
fn bound(value: &[u8]) -> Option<Duration> {
    let (name, bound) = std::str::from_utf8(value).ok()?.split_once(';')?;
    let digits = bound.trim().strip_prefix("ms=")?;
    let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
    let ms: u64 = digits.parse().ok().filter(|_| is_number)?;
    let is_known = name.trim_end() == "bounded" && ms <= BOUND_MS_MAX;
    is_known.then_some(Duration::from_millis(ms))
}

/// How fresh a read must be. Clients with a token or a position see their own writes. Others read
/// what this node has applied, unless `level` says otherwise.
pub(crate) fn consistency(
    level: Option<ConsistencyLevel>,
    position: Option<Position>,
    token: Option<TokenHash>,
) -> Consistency {
    match (level, position, token) {
        (Some(ConsistencyLevel::Local), ..) | (None, None, None) => Consistency::Local,
        (Some(ConsistencyLevel::Bounded(age)), ..) => Consistency::Bounded(age),
        (Some(ConsistencyLevel::Linearizable), ..) => Consistency::Linearizable,
        (Some(ConsistencyLevel::Session) | None, None, Some(token)) => Consistency::Token(token),
        (Some(ConsistencyLevel::Session) | None, position, _) => Consistency::Session(position),
    }
}

/// A user with a valid token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) user: UserId,
    pub(crate) token: TokenHash,
    pub(crate) scopes: Scopes,
}

/// A view to read from, and its caller.
pub(crate) struct Reader {
    pub(crate) view: SharedView,
    pub(crate) position: Position,
    /// It has everything that this client has seen in its session.
    pub(crate) covers_session: bool,
    pub(crate) caller: Option<Caller>,
}

impl Reader {
    pub(crate) fn viewer(&self) -> Option<UserId> {
        self.caller.map(|caller| caller.user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct ConstantRandom;

    impl Random for ConstantRandom {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(1);
        }
    }

    #[test]
    fn a_token_finds_back_to_its_hash() {
        let token = NewToken::new(&ConstantRandom);
        let text = token.text(Position {
            epoch: 1,
            index: 77,
        });
        assert_eq!(text, "yin1.77.AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE");
        let parsed = UnverifiedToken::parse(&text).unwrap();
        assert_eq!((parsed.hash, parsed.birth), (token.hash(), 77));
    }

    #[test]
    fn a_malformed_token_is_not_parsed() {
        let good = "yin1.77.AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE";
        for wrong in [
            "",
            "yin1",
            "yin1.77",
            "yin1.x.AQ",
            "yin1.77.AQ",
            "yin1.-1.AQ",
            &good[1..],
            &format!("{good}A"),
            &format!("{good} "),
            "yin1.18446744073709551616.AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE",
        ] {
            assert_eq!(UnverifiedToken::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn the_header_may_carry_the_token() {
        let bearer = |value: &str| {
            let headers = [(AUTHORIZATION, value.parse().unwrap())]
                .into_iter()
                .collect();
            UnverifiedToken::bearer(&headers).map(str::to_owned)
        };
        assert_eq!(bearer("Bearer abc").as_deref(), Some("abc"));
        assert_eq!(bearer("bearer abc").as_deref(), Some("abc"));
        assert_eq!(bearer("Basic abc"), None);
        assert_eq!(bearer("abc"), None);
    }

    #[test]
    fn tokens_and_positions_request_a_session() {
        let position = Some(Position { epoch: 1, index: 5 });
        let header = |value: &str| {
            let headers = [(CONSISTENCY_HEADER, value.parse().unwrap())]
                .into_iter()
                .collect();
            ConsistencyLevel::of(&headers)
        };
        let hash = TokenHash([7; 32]);
        let token = Some(hash);
        assert_eq!(consistency(None, None, None), Consistency::Local);
        assert_eq!(consistency(None, None, token), Consistency::Token(hash));
        for token in [None, token] {
            let session = Consistency::Session(position);
            assert_eq!(consistency(None, position, token), session);
            let requested = |value| consistency(header(value).unwrap(), position, token);
            assert_eq!(requested("session"), session);
            assert_eq!(requested("local"), Consistency::Local);
            assert_eq!(requested("linearizable"), Consistency::Linearizable);
            let bounded = Consistency::Bounded(Duration::from_millis(500));
            assert_eq!(requested("bounded;ms=500"), bounded);
        }
        let session = header("session").unwrap();
        assert_eq!(consistency(session, None, None), Consistency::Session(None));
        let held = consistency(session, None, token);
        assert_eq!(held, Consistency::Token(hash));
        assert_eq!(header("strong").unwrap_err().code, Code::ConsistencyUnknown);
    }

    #[test]
    fn a_bound_is_a_number_of_milliseconds_up_to_an_hour() {
        let ms = |value: &str| bound(value.as_bytes()).map(|bound| bound.as_millis());
        assert_eq!(ms("bounded;ms=0"), Some(0));
        assert_eq!(ms("bounded; ms=3600000"), Some(3_600_000));
        for wrong in [
            "bounded",
            "bounded;",
            "bounded;ms=",
            "bounded;ms=3600001",
            "bounded;ms=-1",
            "bounded;ms=+1",
            "bounded;ms=1.5",
            "bounded;ms=1s",
            "bounded;s=1",
            "session;ms=1",
            "bounded;ms=99999999999999999999",
        ] {
            assert_eq!(ms(wrong), None, "{wrong}");
        }
    }
}
