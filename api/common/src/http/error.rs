//! The table of error codes, and the conversion of lower-level errors into them.
//!
//! An [`ApiError`] has no wire format. The middleware passes it to the API that owns the request's path, which
//! renders it. A code never changes its meaning, because clients may depend on it.
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use model::error::{Fault, Rejection};
use raft::position;
use rustix::io::Errno;
use storage::blob;

use crate::http::log_throttle::is_new_cause;
use crate::http::response::variant_name;
use crate::runtime::GivenUp;

/// Defines [`Code`] from one row per error: number, name, HTTP status for `/douyin`, HTTP status for `/v1`, and
/// default message.
///
/// `Rejection` before the message makes it the code of the [`Rejection`] with the same name. Such a row may omit its
/// message, and then has that of the rejection.
macro_rules! codes {
    ($($number:literal $name:ident $douyin:literal $status:literal $($rejection:ident)? $($message:literal)?;)*) => {
        /// A stable error code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u16)]
        pub enum Code {
            $($(#[doc = $message])? $name = $number,)*
        }

        impl Code {
            /// All codes, in ascending order.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// Returns the default message. A response may contain a more specific one.
            #[must_use]
            pub fn message(self) -> String {
                match self {
                    $(Self::$name => message!($name $($rejection)? $($message)?),)*
                }
            }

            const fn statuses(self) -> (StatusCode, StatusCode) {
                match self {
                    $(Self::$name => const { (status($douyin), status($status)) },)*
                }
            }

            fn of(rejection: &Rejection) -> Self {
                match rejection {
                    $($($rejection::$name { .. } => Self::$name,)?)*
                    Rejection::InvalidToken => Self::TokenInvalid,
                    Rejection::KeyReused => Self::IdempotencyKeyReused,
                    Rejection::LevelTooLow { .. } => Self::UpgradeInProgress,
                    Rejection::InvalidJoinToken
                    | Rejection::NodeNotFound
                    | Rejection::AlreadyBootstrapped
                    | Rejection::JobTaken
                    | Rejection::InvalidSetting(_)
                    | Rejection::LeapTooLong => Self::Administration,
                }
            }
        }
    };
}

/// Returns the message of a row, or else that of its rejection.
macro_rules! message {
    ($name:ident $rejection:ident) => {
        $rejection::$name.to_string()
    };
    ($name:ident $($rejection:ident)? $message:literal) => {
        $message.to_owned()
    };
}

codes! {
    1001 ParameterMissing      200 400 "a required parameter is missing or empty";
    1002 ParameterNotUtf8      200 400 "a parameter is not UTF-8";
    1003 NumberInvalid         200 400 "a parameter is not an integer from 0 to 9007199254740991";
    1004 TextInvalid           200 400 "a text is too long, is empty or contains control characters";
    1005 ActionUnknown         200 400 "unknown `action_type`";
    1006 BodyMalformed         200 400 "the request body is incomplete or does not match its Content-Type";
    1007 ConsistencyUnknown    200 400 "X-Yin-Consistency must be local, session, linearizable, or bounded;ms=N with N from 0 to 3600000";
    1008 IdempotencyKeyInvalid 200 400 "Idempotency-Key must have 1 to 255 characters";
    1009 IdempotencyKeyReused  422 422 "this Idempotency-Key was used for a different request: use a new key for each request";
    1010 WordRejected           200 400 "a text contains a word that is not allowed";
    1011 CursorInvalid         200 400 "the cursor does not belong to this list: start again without it";
    1020 ValueUnknown          200 400 "a parameter has none of its allowed values";
    1089 PushSubscriptionInvalid 200 400 "the endpoint or the keys of the push subscription are not valid";
    1095 ActivityInvalid       400 400 "the body is not a valid ActivityPub activity";
    2001 TokenMissing          200 401 "authentication is required: log in and send the token";
    2002 TokenInvalid          200 401 "the token is not valid: log in again";
    2003 CredentialsWrong      200 401 "wrong user name or password";
    2004 NameTaken             200 409 Rejection "this user name is taken: choose another";
    2005 PasswordChanged       200 409 Rejection "the password was changed concurrently: log in again";
    2006 PositionForged        200 400 "X-Yin-Session was not issued by this cluster: retry without it";
    2007 PositionOldEpoch      200 400 "X-Yin-Session predates a restore or recovery of this cluster: discard it and log in again";
    2008 PositionFuture        200 400 "X-Yin-Session is ahead of this cluster's log: retry without it";
    2009 InvalidCode           200 403 Rejection;
    2010 TooManyCodes          200 429 Rejection "too many codes were requested for this account: use the latest one, or retry later";
    2011 SessionNotFound       200 404 Rejection;
    2012 PasswordWrong         200 403 "the password is wrong";
    2013 MailDisabled          200 403 "this site does not send mail: use a recovery code, or ask the operator";
    2014 SecondFactorRequired  200 401 Rejection "this account needs a second factor: use a passkey, or send a code from its authenticator app or a recovery code; an app without a field for it takes the six digits after the password";
    2015 LoginTooOld           200 403 "this change needs a login within the last 10 minutes: log in again";
    2016 ScopeMissing          200 403 "this API token lacks the scope for this request";
    2017 ChallengeExpired      200 403 Rejection;
    2018 TooManyCredentials    200 409 Rejection;
    2020 Suspended             200 403 Rejection "your account is suspended: see the reason in your account, where you can also appeal";
    2021 MembersOnly           200 403 "this site is for its members only, and your account is suspended: see the reason in your account, where you can also appeal";
    2030 PasskeysUnavailable   200 400 "passkeys need a domain name, not an IP address: use an authenticator app";
    2031 PasskeyUnknown        200 404 "no account on this site has this passkey: log in another way";
    2032 PasskeyRejected       200 403 "the passkey could not be verified: try again, or log in another way";
    2033 ProviderDisabled      200 403 "this site has no OpenID provider";
    2034 ProviderRejected      200 403 "the OpenID provider did not confirm the login: begin again, or ask the operator to check the log";
    2035 IdentityUnknown       200 404 "no account is linked to this identity: create one, or log in and link it";
    2036 IdentityTaken         200 409 Rejection;
    2037 LastLoginMethod       200 409 Rejection;
    2040 RoleRequired          200 403 Rejection "your role does not allow this: ask an admin";
    2041 StaffSecondFactor     200 403 "this site requires a second factor of its staff: add a passkey or an authenticator app in your settings";
    2050 ProviderRequired      200 403 Rejection "this site requires a login with its OpenID provider: use the web app";
    2051 NotMember             200 403 "the OpenID provider does not list you as a member of this site: use another identity, or ask the operator";
    2052 IdentityHeld          200 403 Rejection "an earlier account holds this identity: log in to that account, or ask the operator";
    2053 ProviderLoginOld      200 403 "the OpenID provider did not confirm a new login: log out there and begin again, or ask the operator";
    2060 RegistrationClosed    200 403 Rejection;
    2061 InvitationRequired    200 403 Rejection;
    2062 InvitationNotFound    200 404 Rejection;
    2063 TooManyInvitations    200 409 Rejection;
    2064 NameReserved          200 409 "this user name is reserved: choose another";
    2065 NameConfusable        200 409 Rejection;
    2066 NameChangedRecently   200 429 Rejection "a user name can be changed once in 30 days";
    2095 SignatureInvalid      401 401 "the request has no valid HTTP signature of the activity's actor";
    2096 ActivityForbidden     403 403 "this site does not federate with the actor's server, or the activity claims an object of another actor";
    3001 UserNotFound          200 404 Rejection;
    3002 VideoNotFound         200 404 Rejection;
    3003 CommentNotFound       200 404 Rejection "no such comment on this video";
    3004 NotTheAuthor          200 403 Rejection "only the author may do this; a comment is pinned by the author of its video";
    3005 CannotFollowSelf      200 400 Rejection;
    3006 CannotMessageSelf     200 400 Rejection;
    3007 FriendsOnly           200 403 Rejection "messages can only be sent to friends: follow each other first";
    3008 NotAVideo             200 400 "the file is not a playable video: send MP4, MOV or WebM";
    3009 BlobRetired           200 409 Rejection "the upload took too long and was deleted: upload the video again";
    3010 RequestExpired        200 409 Rejection "the request expired before it was processed: send it again";
    3011 Administration        200 403 "this operation is reserved for the cluster's administrators";
    3012 ThreadFull            200 409 Rejection;
    3013 NotAnImage            200 400 "the file is not a supported image: send JPEG, PNG, WebP or GIF";
    3014 VideoTooLong          200 400 "the video is too long: shorten it and upload it again";
    3015 CaptionsInvalid       200 400 "the file is not a valid caption file: correct the line that the message names";
    3016 TooManyCaptions       200 409 Rejection;
    3017 CannotRepost          200 409 Rejection;
    3018 CannotPinReply        200 409 Rejection;
    3019 AlreadyPublished      200 409 Rejection;
    3020 Blocked               200 403 Rejection;
    3021 CommentsOff           200 403 Rejection;
    3022 MessagesRestricted    200 403 Rejection;
    3023 CannotBlockSelf       200 400 Rejection;
    3024 HiddenContent         200 400 "the file still contains trimmed or transparent parts, which this site cannot remove: export the video again with re-encoding, and upload that file";
    3025 OwnMessagesRestricted 200 403 Rejection;
    3030 GroupNotFound         200 404 Rejection;
    3031 NotTheOwner           200 403 Rejection;
    3032 GroupFull             200 409 Rejection "a group has at most 32 members: remove one first";
    3033 TooManyGroups         200 409 Rejection "a user is in at most 100 groups, and one friend can add them to at most 40 of these: they must leave one first";
    3034 RemixNotAllowed       200 403 Rejection;
    3035 TooManySources        200 403 Rejection;
    3036 CaptionsChanged       200 409 Rejection;
    3037 NotFollowing          200 409 Rejection;
    3039 TooManyPins           200 409 Rejection;
    3040 MessageNotFound       200 404 Rejection;
    3041 ReportNotFound        200 404 "no such report";
    3042 ActionNotFound        200 404 Rejection;
    3043 ActionNotApplicable   200 409 Rejection "this action does not apply to the target in its current state: reload it";
    3044 CannotAppeal          200 409 Rejection "this decision cannot be appealed, or already has an appeal";
    3045 FileBarred            200 403 Rejection "a moderator has taken down this file: it cannot be uploaded again";
    3046 LastAdmin             200 409 Rejection;
    3047 OwnCase               200 403 Rejection;
    3048 SubjectChanged        200 409 Rejection;
    3049 LongerSuspension      200 409 Rejection;
    3050 SettingNotFound       200 404 "no such community setting: the others are changed with `yin config set`";
    3051 SettingChanged        200 409 "the setting has changed since you loaded it: load it again";
    3052 ConfirmationRequired  200 409 "this opens a members-only site, and publishes its videos, comments and profiles: repeat the request with `confirm`";
    3060 StorageQuota          200 403 Rejection "this video would exceed your storage quota: delete videos or upload a smaller one";
    3061 DailyQuota            200 429 Rejection "you have reached a daily quota: retry after 00:00 UTC";
    3062 RepeatedComment       200 429 Rejection "identical comments count as spam: write another text, or retry after 00:00 UTC";
    3063 NewAccountLimit       200 429 Rejection "a new account has a lower daily limit: retry after 00:00 UTC";
    3070 FederationOff         200 409 Rejection "federation is off on this site: ask an admin to turn it on";
    3071 HandlePermanent       200 409 Rejection "a handle cannot be changed: send the one that you chose first";
    3093 UploadNotFound        200 404 Rejection "no such upload, or it has expired or was published: start a new one";
    3094 UploadOffset          200 409 Rejection "Upload-Offset is not the upload's offset: get it with HEAD, and continue there";
    3095 UploadLength          200 413 Rejection "the length of an upload cannot be changed or exceeded: start a new one";
    3096 UploadIncomplete      200 409 "the upload is incomplete: send its length and its remaining bytes first";
    4001 PathUnknown           404 404 "no such path";
    4002 MethodUnknown         405 405 "this path does not support this method";
    4003 TooLarge              413 413 "the request body is too large";
    4004 RateLimited              429 429 "too many requests: retry later";
    4005 TooSlow               408 408 "the request body arrived too slowly";
    4006 RangeUnsatisfiable    416 416 "the requested range is outside the file";
    4007 FileNotFound          404 404 "no such file";
    4093 TusVersion            412 412 "this tus version is not supported: send `Tus-Resumable: 1.0.0`";
    4094 UploadContentType     415 415 "the body must have the type application/offset+octet-stream";
    4095 UploadInterrupted     423 423 "the request broke off, or another one continued the upload: get the offset with HEAD, and continue there";
    4096 PeerUnavailable       429 429 "a key or an object could not be fetched from the sender's server: retry later";
    5001 Unavailable           503 503 "the cluster is temporarily unavailable: retry shortly";
    5002 OutcomeUnknown        503 503 "the outcome of the write is unknown: check it before you retry";
    5003 Stopped               503 503 "this node has stopped after a failure: use another node";
    5004 Overloaded            503 503 "this node is overloaded: retry shortly";
    5005 BlobsUnavailable      503 503 "video storage is unavailable: retry later";
    5006 DiskLow               503 503 "this node is low on disk space: retry later, or at another node if the site has several";
    5007 Internal              500 500 "internal server error: retry, and report it to the operator";
    5008 UpgradeInProgress     503 503 "this feature is unavailable until all nodes are upgraded: retry later";
    5009 MailFailed            503 503 "the mail could not be sent: check the address, or retry later";
    5010 ProviderUnavailable   503 503 "the OpenID provider is unavailable: retry later, or ask the operator to check the log";
    5083 SearchUnavailable     503 503 "this node is building its search index: retry shortly, or use another node";
}

const fn status(number: u16) -> StatusCode {
    match StatusCode::from_u16(number) {
        Ok(status) => status,
        Err(_) => panic!("not an HTTP status"),
    }
}

impl Code {
    /// Returns the number that clients see; never 0.
    #[must_use]
    pub const fn number(self) -> u16 {
        self as u16
    }

    /// Returns the name that `/v1` clients see, such as `name_taken`.
    #[must_use]
    pub fn name(self) -> String {
        variant_name(self)
    }

    /// Returns the HTTP status of the Douyin API: 200 if the request or the stored data caused the error.
    #[must_use]
    pub const fn douyin_status(self) -> StatusCode {
        self.statuses().0
    }

    /// Returns the HTTP status that describes the error.
    #[must_use]
    pub const fn status(self) -> StatusCode {
        self.statuses().1
    }
}

/// Why a request was not served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    pub code: Code,
    pub message: String,
    /// The input that is invalid, by the name that the client used.
    pub field: Option<String>,
    /// For `Retry-After`; every 429 and 503 has one.
    pub retry_after: Option<Duration>,
    /// The limit that rejected the request, if any. Operators see it; clients do not.
    pub limit: Option<&'static str>,
}

/// The result of a handler.
pub type HandlerResult = Result<Response, ApiError>;

const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(1);

impl ApiError {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            field: None,
            retry_after: None,
            limit: None,
        }
    }

    pub fn after(code: Code, retry_after: Duration) -> Self {
        Self {
            retry_after: Some(retry_after),
            ..code.into()
        }
    }

    /// Names the limit that rejected the request.
    #[must_use]
    pub fn by(self, limit: &'static str) -> Self {
        Self {
            limit: Some(limit),
            ..self
        }
    }

    /// Returns an error about one input.
    pub fn invalid(code: Code, field: &str, message: impl Into<String>) -> Self {
        Self::new(code, message).about(field)
    }

    /// Names the input that caused this error.
    #[must_use]
    pub fn about(self, field: &str) -> Self {
        Self {
            field: Some(field.to_owned()),
            ..self
        }
    }

    pub fn missing(field: &str) -> Self {
        let message = format!("the parameter {field} is missing");
        Self::invalid(Code::ParameterMissing, field, message)
    }

    /// Whole seconds, rounded up; only where the status needs it.
    pub fn retry_after_s(&self) -> Option<u64> {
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
        Self::new(code, code.message())
    }
}

impl From<Rejection> for ApiError {
    /// Uses the message of the rejection only if it states a limit.
    fn from(rejection: Rejection) -> Self {
        let code = Code::of(&rejection);
        match rejection {
            Rejection::StorageQuota { .. } => Self::new(code, rejection.to_string()),
            Rejection::DailyQuota { retry_ms, .. }
            | Rejection::NameChangedRecently { retry_ms }
            | Rejection::NewAccountLimit { retry_ms, .. }
            | Rejection::RepeatedComment { retry_ms, .. } => Self {
                message: rejection.to_string(),
                ..Self::after(code, Duration::from_millis(retry_ms))
            },
            _ => code.into(),
        }
    }
}

impl From<raft::interface::Error> for ApiError {
    fn from(error: raft::interface::Error) -> Self {
        use raft::interface::Error;
        match error {
            Error::Unavailable {
                reason,
                retry_after,
            } => {
                tracing::debug!(reason, "the replica is unavailable");
                Self::after(Code::Unavailable, retry_after)
            }
            Error::Unknown { reason } => {
                if is_new_cause("an unknown outcome") {
                    tracing::info!(reason, "the outcome of a write is unknown");
                }
                Code::OutcomeUnknown.into()
            }
            Error::FuturePosition => Code::PositionFuture.into(),
            Error::Stopped { reason } => {
                if is_new_cause("the replica") {
                    tracing::error!(reason, "the replica has stopped");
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
            blob::Error::Unavailable { .. } | blob::Error::Rejected { .. } => {
                Self::after(Code::BlobsUnavailable, Duration::from_secs(5))
            }
        }
    }
}

impl From<Fault> for ApiError {
    /// The fault is local, so another node can serve the request.
    fn from(fault: Fault) -> Self {
        if is_new_cause("the state") {
            tracing::error!(%fault, "the state cannot be read");
        }
        Code::Stopped.into()
    }
}

impl From<GivenUp> for ApiError {
    fn from(_: GivenUp) -> Self {
        tracing::error!("a blocking task was aborted");
        Code::Internal.into()
    }
}

impl From<std::io::Error> for ApiError {
    fn from(error: std::io::Error) -> Self {
        if is_new_cause("own files") {
            tracing::error!(%error, "local file I/O failed");
        }
        match Errno::from_io_error(&error) {
            Some(Errno::NOSPC | Errno::DQUOT) => Code::DiskLow.into(),
            Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM) => Code::Overloaded.into(),
            _ => Code::Internal.into(),
        }
    }
}

impl IntoResponse for ApiError {
    /// Returns a response without a body, with this error attached for the middleware to render.
    fn into_response(self) -> Response {
        let mut response = self.code.status().into_response();
        let headers = response.headers_mut();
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

<!-- Generated from api/common/src/http/error.rs by `make reference`. Do not edit. -->

A number or name never changes its meaning. [`/v1`](v1.md) returns them as `code` and `name` in a problem, with a meaningful HTTP status. The [Douyin API](douyin-api.md) returns the number as `status_code`, where 0 means success, and mostly uses HTTP status 200.

| code | name | HTTP in `/v1` | HTTP in `/douyin` | meaning |
|---|---|---|---|---|
";

    #[test]
    fn the_reference_page_is_current() {
        let mut table = String::from(HEAD);
        for code in Code::ALL {
            let v1 = code.status().as_u16();
            let douyin = code.douyin_status().as_u16();
            let number = code.number();
            let name = code.name();
            let meaning = code.message();
            table.push_str(&format!(
                "| {number} | `{name}` | {v1} | {douyin} | {meaning} |\n"
            ));
        }
        expect_file!["../../../../docs/reference/errors.md"].assert_eq(&table);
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
            (Rejection::AlreadyBootstrapped, Code::Administration),
            (
                Rejection::InvalidSetting("x".to_owned()),
                Code::Administration,
            ),
            (
                Rejection::LevelTooLow { needed: 1 },
                Code::UpgradeInProgress,
            ),
            (Rejection::LeapTooLong, Code::Administration),
            (Rejection::KeyReused, Code::IdempotencyKeyReused),
        ] {
            assert_eq!(code(rejection), expected);
        }
    }

    #[test]
    fn words_from_below_do_not_reach_clients() {
        let reason = || "10.0.0.3 said: /var/lib/yin is full".to_owned();
        let retry_after = Duration::from_secs(3);
        use raft::interface::Error;
        let reported: Vec<ApiError> = vec![
            Error::Unavailable {
                reason: reason(),
                retry_after,
            }
            .into(),
            Error::Unknown { reason: reason() }.into(),
            Error::Stopped { reason: reason() }.into(),
            blob::Error::Unavailable { reason: reason() }.into(),
            blob::Error::Rejected { reason: reason() }.into(),
            blob::Error::NotFound {
                key: "v/secret".to_owned(),
            }
            .into(),
            Fault(reason()).into(),
            std::io::Error::other(reason()).into(),
        ];
        for error in &reported {
            assert!(!error.message.contains("yin is full"), "{error:?}");
            assert!(!error.message.contains("secret"), "{error:?}");
        }
        assert_eq!(reported[0].retry_after_s(), Some(3));
        assert_eq!(reported[1].code, Code::OutcomeUnknown);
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
        let wait = |millis| {
            ApiError::after(Code::RateLimited, Duration::from_millis(millis)).retry_after_s()
        };
        assert_eq!(
            [wait(0), wait(1), wait(1_000), wait(1_001)],
            [Some(1), Some(1), Some(1), Some(2)]
        );
        assert_eq!(ApiError::from(Code::Overloaded).retry_after_s(), Some(1));
        assert_eq!(ApiError::from(Code::UserNotFound).retry_after_s(), None);
    }
}
