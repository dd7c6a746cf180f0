//! Ids, times and enumerations in JSON. Declare ids and times with `#[schema(value_type = String)]`.
use api_common::http::error::{ApiError, Code};
use model::id::ID_MAX;
use model::time::Timestamp;
use serde::{Serialize, Serializer};

/// An id, serialized as a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct Id(pub(super) u64);

/// A time, serialized as RFC 3339 in UTC with milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Time(pub(super) Timestamp);

/// The names of an enumeration's values. Schemas declare them as strings, so that clients accept new ones.
pub(super) struct Names<T: 'static>(pub(super) &'static [(&'static str, T)]);

impl<T: Copy + PartialEq> Names<T> {
    pub(super) fn name(&self, value: T) -> &'static str {
        let found = self.0.iter().find(|(_, it)| *it == value);
        found.expect("every value has a name").0
    }

    /// Parses the name that the client sent in `field`, if any.
    pub(super) fn parse(&self, field: &str, name: Option<&str>) -> Result<Option<T>, ApiError> {
        let found = self.0.iter().find(|(it, _)| Some(*it) == name);
        if name.is_some() && found.is_none() {
            let names: Vec<_> = self.0.iter().map(|(name, _)| *name).collect();
            let message = format!("{field} must be one of: {}", names.join(", "));
            return Err(ApiError::invalid(Code::ValueUnknown, field, message));
        }
        Ok(found.map(|(_, value)| *value))
    }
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
