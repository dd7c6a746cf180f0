//! Validates the times of imported and scheduled videos.
use api_common::http::error::{ApiError, Code};
use model::id::VideoId;
use model::privacy::Sharing;
use model::privacy::visibility::{self, Audience};
use model::time::Timestamp;
use model::video::import::Source;
use serde::Serialize;

use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::check_line;

const KEY_CHARACTERS_MAX: usize = 200;
/// The start of 1974. The Douyin API would read an earlier time in milliseconds as one in seconds.
const CREATED_MS_MIN: u64 = 126_230_400_000;
/// How far a client's clock may be ahead.
const SKEW_MS_MAX: u64 = 5_000;

/// What a client has sent about the time of a video.
#[derive(Default, PartialEq, Serialize)]
pub(crate) struct Dates {
    pub(crate) import: Option<Source>,
    pub(crate) publish_at: Option<Timestamp>,
}

/// Parses the RFC 3339 time in `field`. One before 1970 becomes zero.
pub(crate) fn parse(field: &str, text: &str) -> Result<Timestamp, ApiError> {
    let time = text.trim().parse::<jiff::Timestamp>();
    let time = time.map_err(|_| invalid(field, "a time such as 2024-03-01T10:00:00Z"))?;
    Ok(Timestamp(time.as_millisecond().try_into().unwrap_or(0)))
}

impl Dates {
    /// Checks them against the cluster's time and feature level, and against the chosen audience. `edited` is `None`
    /// for a new video.
    pub(crate) async fn check(
        &self,
        call: &Call,
        caller: Caller,
        edited: Option<VideoId>,
        sharing: Sharing,
    ) -> Result<(), ApiError> {
        if *self == Self::default() {
            return Ok(());
        }
        let now = call.now(&call.read_locally().await?.view)?;
        if let Some(Source { key, created }) = &self.import {
            check_line("import_key", key, KEY_CHARACTERS_MAX)?;
            if created.is_some_and(|it| !(CREATED_MS_MIN..=now.0 + SKEW_MS_MAX).contains(&it.0)) {
                return Err(invalid("created_at", "between 1974 and now"));
            }
        }
        match self.publish_at {
            Some(at) if at <= now => Err(invalid("publish_at", "in the future")),
            Some(_) if sharing.audience == Some(Audience::Private) => Err(invalid(
                "audience",
                "the one that the video gets at publish_at, and so not private",
            )),
            Some(_) if sharing.audience.is_none() => {
                check_default_audience(call, caller, edited).await
            }
            _ => Ok(()),
        }
    }
}

/// Rejects a new schedule that would publish a video for nobody, because its author's default audience is private.
async fn check_default_audience(
    call: &Call,
    caller: Caller,
    edited: Option<VideoId>,
) -> Result<(), ApiError> {
    let view = call.read_again(caller).await?.view;
    // A scheduled video keeps its audience. The command rejects a missing, foreign or published one.
    let uses_default = match edited {
        None => true,
        Some(video) => model::video::record(&view, video)?.is_some_and(|it| {
            it.author == caller.user
                && it.access.audience == Audience::Private
                && it.schedule.is_none()
        }),
    };
    let privacy = visibility::standing(&view, caller.user)?.privacy;
    if uses_default && privacy.default_audience == Audience::Private {
        let message =
            "your default audience is private: send the audience that the video gets at publish_at";
        return Err(ApiError::invalid(
            Code::ParameterMissing,
            "audience",
            message,
        ));
    }
    Ok(())
}

fn invalid(field: &str, rule: &str) -> ApiError {
    ApiError::invalid(Code::TextInvalid, field, format!("{field} must be {rule}"))
}
