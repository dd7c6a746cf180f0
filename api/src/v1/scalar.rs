//! Ids, times and enumerations in JSON. Declare ids and times with `#[schema(value_type = String)]`.
use api_common::http::error::{ApiError, Code};
use model::id::ID_MAX;
use model::names::Named;
use model::time::Timestamp;
use serde::{Serialize, Serializer};

/// An id, serialized as a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct Id(pub(super) u64);

/// A time, serialized as RFC 3339 in UTC with milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Time(pub(super) Timestamp);

/// Returns the choice that the client named in `field`.
pub(super) fn choose<T>(
    field: &str,
    text: &str,
    choices: impl IntoIterator<Item = (&'static str, T)>,
) -> Result<T, ApiError> {
    let mut names = Vec::new();
    for (name, choice) in choices {
        if name == text {
            return Ok(choice);
        }
        names.push(name);
    }
    let message = format!("{field} must be one of: {}", names.join(", "));
    Err(ApiError::invalid(Code::ValueUnknown, field, message))
}

/// Parses the name that the client sent in `field`.
pub(super) fn parse_name<T: Named>(field: &str, text: &str) -> Result<T, ApiError> {
    choose(field, text, T::NAMES.iter().map(|it| (it.name, it.value)))
}

/// Like [`parse_name`], for an optional field.
pub(super) fn parse_optional<T: Named>(
    field: &str,
    text: Option<&str>,
) -> Result<Option<T>, ApiError> {
    text.map(|text| parse_name(field, text)).transpose()
}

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

/// Parses the form field `name`, a time within a video.
pub(super) fn milliseconds(name: &'static str, text: &str) -> Result<u64, ApiError> {
    text.trim().parse().map_err(|_| {
        let message = format!("{name} must be a whole number of milliseconds, 0 or more");
        ApiError::invalid(Code::NumberInvalid, name, message)
    })
}
