//! Maps every error to what a client gets.
//!
//! A code never changes its meaning: clients may store it. [`Code::ALL`] is the table; a test keeps
//! a copy in `docs/reference/errors.md`.
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use model::error::{Fault, Rejection};
use raft::position;
use rustix::io::Errno;
use storage::blob;

use crate::answer::repeats::is_new_cause;
use crate::seam::GivenUp;

/// A stable error code, by its number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum Code {
    ParameterMissing = 1001,
    ParameterNotUtf8 = 1002,
    NumberInvalid = 1003,
    TextInvalid = 1004,
    ActionUnknown = 1005,
    BodyMalformed = 1006,
    ConsistencyUnknown = 1007,
    IdempotencyKeyInvalid = 1008,
    IdempotencyKeyReused = 1009,
    WordRefused = 1010,
    TokenMissing = 2001,
    TokenInvalid = 2002,
    CredentialsWrong = 2003,
    NameTaken = 2004,
    PasswordChanged = 2005,
    PositionForged = 2006,
    PositionOldEpoch = 2007,
    PositionFuture = 2008,
    UserNotFound = 3001,
    VideoNotFound = 3002,
    CommentNotFound = 3003,
    NotTheAuthor = 3004,
    CannotFollowSelf = 3005,
    CannotMessageSelf = 3006,
    FriendsOnly = 3007,
    NotAVideo = 3008,
    BlobRetired = 3009,
    RequestExpired = 3010,
    Administration = 3011,
    PathUnknown = 4001,
    MethodUnknown = 4002,
    TooLarge = 4003,
    TooOften = 4004,
    TooSlow = 4005,
    RangeUnsatisfiable = 4006,
    FileNotFound = 4007,
    Unavailable = 5001,
    OutcomeUnknown = 5002,
    Stopped = 5003,
    Overloaded = 5004,
    BlobsUnavailable = 5005,
    DiskLow = 5006,
    Internal = 5007,
}

impl Code {
    /// All codes, in ascending order.
    pub const ALL: &[Self] = &[
        Self::ParameterMissing,
        Self::ParameterNotUtf8,
        Self::NumberInvalid,
        Self::TextInvalid,
        Self::ActionUnknown,
        Self::BodyMalformed,
        Self::ConsistencyUnknown,
        Self::IdempotencyKeyInvalid,
        Self::IdempotencyKeyReused,
        Self::WordRefused,
        Self::TokenMissing,
        Self::TokenInvalid,
        Self::CredentialsWrong,
        Self::NameTaken,
        Self::PasswordChanged,
        Self::PositionForged,
        Self::PositionOldEpoch,
        Self::PositionFuture,
        Self::UserNotFound,
        Self::VideoNotFound,
        Self::CommentNotFound,
        Self::NotTheAuthor,
        Self::CannotFollowSelf,
        Self::CannotMessageSelf,
        Self::FriendsOnly,
        Self::NotAVideo,
        Self::BlobRetired,
        Self::RequestExpired,
        Self::Administration,
        Self::PathUnknown,
        Self::MethodUnknown,
        Self::TooLarge,
        Self::TooOften,
        Self::TooSlow,
        Self::RangeUnsatisfiable,
        Self::FileNotFound,
        Self::Unavailable,
        Self::OutcomeUnknown,
        Self::Stopped,
        Self::Overloaded,
        Self::BlobsUnavailable,
        Self::DiskLow,
        Self::Internal,
    ];

    /// Returns the `status_code` on the wire; never 0.
    #[must_use]
    pub const fn number(self) -> u16 {
        self as u16
    }

    /// Returns 200 if the request or the stored data is the cause, another status for transport
    /// problems.
    #[must_use]
    pub const fn status(self) -> StatusCode {
        match self {
            Self::PathUnknown | Self::FileNotFound => StatusCode::NOT_FOUND,
            Self::MethodUnknown => StatusCode::METHOD_NOT_ALLOWED,
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            // Only clients that send the header get it, and its draft standard asks for this status.
            Self::IdempotencyKeyReused => StatusCode::UNPROCESSABLE_ENTITY,
            Self::TooOften => StatusCode::TOO_MANY_REQUESTS,
            Self::TooSlow => StatusCode::REQUEST_TIMEOUT,
            Self::RangeUnsatisfiable => StatusCode::RANGE_NOT_SATISFIABLE,
            Self::Unavailable
            | Self::OutcomeUnknown
            | Self::Stopped
            | Self::Overloaded
            | Self::BlobsUnavailable
            | Self::DiskLow => StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::OK,
        }
    }

    /// Returns what it means and what to do. The message of an [`ApiError`] may be more precise.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::ParameterMissing => "a required parameter is missing or empty",
            Self::ParameterNotUtf8 => "a parameter is not UTF-8",
            Self::NumberInvalid => "a parameter is no whole number from 0 to 9007199254740991",
            Self::TextInvalid => "a text is too long, empty or has control characters",
            Self::ActionUnknown => "this action_type does not exist",
            Self::BodyMalformed => "the body is not what its Content-Type says, or it broke off",
            Self::ConsistencyUnknown => {
                "X-Yin-Consistency must be local, session, linearizable, or bounded;ms=500 with 0 to \
                 3600000 milliseconds"
            }
            Self::IdempotencyKeyInvalid => "Idempotency-Key must have 1 to 255 characters",
            Self::IdempotencyKeyReused => {
                "this Idempotency-Key belongs to another request: make a new key for each"
            }
            Self::WordRefused => "a text has a word that is not allowed here",
            Self::TokenMissing => "a token is needed: log in and send it as `token`",
            Self::TokenInvalid => "the token is not valid: log in again",
            Self::CredentialsWrong => "wrong user name or password",
            Self::NameTaken => "this user name is taken: choose another",
            Self::PasswordChanged => "the password was changed meanwhile: log in again",
            Self::PositionForged => {
                "X-Yin-Session is not one of this cluster's: drop it and ask without"
            }
            Self::PositionOldEpoch => {
                "X-Yin-Session is of an earlier life of this cluster: drop it and log in again"
            }
            Self::PositionFuture => {
                "X-Yin-Session is ahead of everything this cluster has: drop it and ask without"
            }
            Self::UserNotFound => "no such user",
            Self::VideoNotFound => "no such video",
            Self::CommentNotFound => "no such comment under this video",
            Self::NotTheAuthor => "only the author of the comment or of the video may delete it",
            Self::CannotFollowSelf => "you cannot follow yourself",
            Self::CannotMessageSelf => "you cannot send a message to yourself",
            Self::FriendsOnly => "messages go to friends only here: follow each other first",
            Self::NotAVideo => "the file is not a video that can be played: send MP4, MOV or WebM",
            Self::BlobRetired => "this upload took too long and was swept: upload it again",
            Self::RequestExpired => "this request took too long to be taken up: send it anew",
            Self::Administration => "this belongs to the cluster's administration",
            Self::PathUnknown => "there is nothing under this path",
            Self::MethodUnknown => "this path does not answer to this method",
            Self::TooLarge => "the body is too large",
            Self::TooOften => "too many requests: wait a moment",
            Self::TooSlow => "the body came too slowly",
            Self::RangeUnsatisfiable => "the range lies outside of the file",
            Self::FileNotFound => "no such file",
            Self::Unavailable => "the cluster cannot do this right now: try again in a moment",
            Self::OutcomeUnknown => {
                "it is not known whether this was done: look before you repeat it"
            }
            Self::Stopped => "this node has stopped working: use another node",
            Self::Overloaded => "this node has too much to do: try again in a moment",
            Self::BlobsUnavailable => {
                "videos cannot be stored or fetched right now: try again later"
            }
            Self::DiskLow => {
                "this node is short of disk space: use another node or try again later"
            }
            Self::Internal => "this node made a mistake: try again, and tell its operator",
        }
    }
}

/// Why a request was not served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) code: Code,
    pub(crate) message: String,
    /// For `Retry-After`; every 429 and 503 has one.
    pub(crate) retry_after: Option<Duration>,
    /// The limit that refused the request, if one did. Operators see it, clients do not.
    pub(crate) limit: Option<&'static str>,
}

/// The result of a handler.
pub(crate) type HandlerResult = Result<Response, ApiError>;

const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(1);

impl ApiError {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            retry_after: None,
            limit: None,
        }
    }

    pub(crate) fn after(code: Code, retry_after: Duration) -> Self {
        Self {
            retry_after: Some(retry_after),
            ..code.into()
        }
    }

    /// Names the limit that refused the request.
    #[must_use]
    pub(crate) fn by(self, limit: &'static str) -> Self {
        Self {
            limit: Some(limit),
            ..self
        }
    }

    pub(crate) fn missing(parameter: &str) -> Self {
        Self::new(
            Code::ParameterMissing,
            format!("the parameter {parameter} is missing"),
        )
    }

    /// Whole seconds, rounded up; only where the status needs it.
    pub(crate) fn retry_after_s(&self) -> Option<u64> {
        let is_due = matches!(
            self.code.status(),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        );
        is_due.then(|| {
            let wait = self.retry_after.unwrap_or(RETRY_AFTER_DEFAULT);
            wait.as_secs() + u64::from(wait.subsec_nanos() > 0).max(u64::from(wait.is_zero()))
        })
    }
}

impl From<Code> for ApiError {
    fn from(code: Code) -> Self {
        Self::new(code, code.meaning())
    }
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> Self {
        let code = match rejection {
            Rejection::InvalidToken => Code::TokenInvalid,
            Rejection::NameTaken => Code::NameTaken,
            Rejection::UserNotFound => Code::UserNotFound,
            Rejection::VideoNotFound => Code::VideoNotFound,
            Rejection::CommentNotFound => Code::CommentNotFound,
            Rejection::NotTheAuthor => Code::NotTheAuthor,
            Rejection::CannotFollowSelf => Code::CannotFollowSelf,
            Rejection::CannotMessageSelf => Code::CannotMessageSelf,
            Rejection::FriendsOnly => Code::FriendsOnly,
            Rejection::PasswordChanged => Code::PasswordChanged,
            Rejection::BlobRetired => Code::BlobRetired,
            Rejection::RequestExpired => Code::RequestExpired,
            Rejection::KeyReused => Code::IdempotencyKeyReused,
            Rejection::InvalidJoinToken
            | Rejection::NodeNotFound
            | Rejection::AlreadyFounded
            | Rejection::InvalidSetting(_)
            | Rejection::LevelTooLow { .. }
            | Rejection::LeapTooLong => Code::Administration,
        };
        code.into()
    }
}

impl From<raft::interface::Error> for ApiError {
    fn from(error: raft::interface::Error) -> Self {
        use raft::interface::Error;
        match error {
            Error::Unavailable { why, retry_after } => {
                tracing::debug!(why, "the replica is unavailable");
                Self::after(Code::Unavailable, retry_after)
            }
            Error::Unknown { why } => {
                if is_new_cause("an unknown outcome") {
                    tracing::info!(why, "the outcome of a write is not known");
                }
                Code::OutcomeUnknown.into()
            }
            Error::FuturePosition => Code::PositionFuture.into(),
            Error::Stopped { why } => {
                if is_new_cause("the replica") {
                    tracing::error!(why, "the replica has stopped");
                }
                Code::Stopped.into()
            }
        }
    }
}

impl From<position::Invalid> for ApiError {
    fn from(invalid: position::Invalid) -> Self {
        match invalid {
            position::Invalid::Forged => Code::PositionForged.into(),
            position::Invalid::OldEpoch => Code::PositionOldEpoch.into(),
            position::Invalid::NotReady => Code::Unavailable.into(),
        }
    }
}

impl From<blob::Error> for ApiError {
    fn from(error: blob::Error) -> Self {
        if is_new_cause("the blob store") {
            tracing::warn!(%error, "the blob store failed");
        }
        match error {
            blob::Error::NotFound { .. } => Code::FileNotFound.into(),
            blob::Error::Unavailable { .. } | blob::Error::Refused { .. } => {
                Self::after(Code::BlobsUnavailable, Duration::from_secs(5))
            }
        }
    }
}

impl From<Fault> for ApiError {
    /// The fault is this machine's, so another node can answer.
    fn from(fault: Fault) -> Self {
        if is_new_cause("the state") {
            tracing::error!(%fault, "the state cannot be read");
        }
        Code::Stopped.into()
    }
}

impl From<GivenUp> for ApiError {
    fn from(_: GivenUp) -> Self {
        tracing::error!("work on the blocking threads was given up");
        Code::Internal.into()
    }
}

impl From<std::io::Error> for ApiError {
    fn from(error: std::io::Error) -> Self {
        if is_new_cause("own files") {
            tracing::error!(%error, "this node's own files failed");
        }
        match Errno::from_io_error(&error) {
            Some(Errno::NOSPC | Errno::DQUOT) => Code::DiskLow.into(),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => Code::Overloaded.into(),
            _ => Code::Internal.into(),
        }
    }
}

impl IntoResponse for ApiError {
    /// Attaches this error, so that the middleware can add the other fields of the endpoint.
    fn into_response(self) -> Response {
        let body = crate::answer::wire::error_body(self.code, &self.message, "");
        let mut response = (self.code.status(), body).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, crate::answer::wire::JSON);
        if let Some(seconds) = self.retry_after_s() {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;

    const HEAD: &str = "\
# Error codes

<!-- Generated from api/src/answer/error.rs by `make reference`. Do not edit. -->

A failed request returns one of these numbers in the `status_code` field of its JSON body; 0 means success. A number never changes its meaning. Most errors use HTTP status 200, as [existing clients](douyin-api.md) require.

| status_code | name | HTTP | meaning |
|---|---|---|---|
";

    #[test]
    fn the_reference_page_is_current() {
        let mut table = String::from(HEAD);
        for code in Code::ALL {
            let http = code.status().as_u16();
            let (number, meaning) = (code.number(), code.meaning());
            table.push_str(&format!("| {number} | `{code:?}` | {http} | {meaning} |\n"));
        }
        expect_file!["../../../docs/reference/errors.md"].assert_eq(&table);
    }

    #[test]
    fn every_rejection_has_its_code() {
        let code = |rejection: Rejection| ApiError::from(rejection).code;
        for (rejection, expected) in [
            (Rejection::InvalidToken, Code::TokenInvalid),
            (Rejection::NameTaken, Code::NameTaken),
            (Rejection::UserNotFound, Code::UserNotFound),
            (Rejection::VideoNotFound, Code::VideoNotFound),
            (Rejection::CommentNotFound, Code::CommentNotFound),
            (Rejection::NotTheAuthor, Code::NotTheAuthor),
            (Rejection::CannotFollowSelf, Code::CannotFollowSelf),
            (Rejection::CannotMessageSelf, Code::CannotMessageSelf),
            (Rejection::FriendsOnly, Code::FriendsOnly),
            (Rejection::PasswordChanged, Code::PasswordChanged),
            (Rejection::BlobRetired, Code::BlobRetired),
            (Rejection::RequestExpired, Code::RequestExpired),
            (Rejection::InvalidJoinToken, Code::Administration),
            (Rejection::NodeNotFound, Code::Administration),
            (Rejection::AlreadyFounded, Code::Administration),
            (
                Rejection::InvalidSetting("x".to_owned()),
                Code::Administration,
            ),
            (Rejection::LevelTooLow { needed: 1 }, Code::Administration),
            (Rejection::LeapTooLong, Code::Administration),
            (Rejection::KeyReused, Code::IdempotencyKeyReused),
        ] {
            assert_eq!(code(rejection), expected);
        }
    }

    #[test]
    fn words_from_below_do_not_reach_clients() {
        let why = || "10.0.0.3 said: /var/lib/yin is full".to_owned();
        let retry_after = Duration::from_secs(3);
        use raft::interface::Error;
        let told: Vec<ApiError> = vec![
            Error::Unavailable {
                why: why(),
                retry_after,
            }
            .into(),
            Error::Unknown { why: why() }.into(),
            Error::Stopped { why: why() }.into(),
            blob::Error::Unavailable { why: why() }.into(),
            blob::Error::Refused { why: why() }.into(),
            blob::Error::NotFound {
                key: "v/secret".to_owned(),
            }
            .into(),
            Fault(why()).into(),
            std::io::Error::other(why()).into(),
        ];
        for error in &told {
            assert!(!error.message.contains("yin is full"), "{error:?}");
            assert!(!error.message.contains("secret"), "{error:?}");
        }
        assert_eq!(told[0].retry_after_s(), Some(3));
        assert_eq!(told[1].code, Code::OutcomeUnknown);
    }

    #[test]
    fn numbers_are_unique_and_rising() {
        let numbers: Vec<u16> = Code::ALL.iter().map(|code| code.number()).collect();
        assert!(
            numbers.is_sorted_by(|left, right| left < right),
            "{numbers:?}"
        );
    }

    #[test]
    fn waiting_times_are_whole_seconds_and_never_zero() {
        let wait =
            |millis| ApiError::after(Code::TooOften, Duration::from_millis(millis)).retry_after_s();
        assert_eq!(
            [wait(0), wait(1), wait(1_000), wait(1_001)],
            [Some(1), Some(1), Some(1), Some(2)]
        );
        assert_eq!(ApiError::from(Code::Overloaded).retry_after_s(), Some(1));
        assert_eq!(ApiError::from(Code::UserNotFound).retry_after_s(), None);
    }
}
