//! Ids and times in JSON. Declare their fields with `#[schema(value_type = String)]`.
use model::id::ID_MAX;
use model::time::Timestamp;
use serde::{Serialize, Serializer};

use crate::http::error::{ApiError, Code};

/// An id, serialized as a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct Id(pub(super) u64);

/// A time, serialized as RFC 3339 in UTC with milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Time(pub(super) Timestamp);

/// Parses the id that the client sent in `field`.
pub(super) fn parse_id(field: &str, text: &str) -> Result<u64, ApiError> {
    let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let id = text.parse().ok().filter(|id| is_digits && *id <= ID_MAX);
    id.ok_or_else(|| {
        ApiError::invalid(
            Code::NumberInvalid,
            field,
            format!("{field} is not a valid id"),
        )
    })
}

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(itoa::Buffer::new().format(self.0))
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let millis = i64::try_from(self.0.0).unwrap_or(i64::MAX);
        // Only a broken clock produces a time after the year 9999.
        let time = jiff::Timestamp::from_millisecond(millis).unwrap_or(jiff::Timestamp::MAX);
        serializer.collect_str(&format_args!("{time:.3}"))
    }
}
