//! Converts stored times for display.

/// Converts milliseconds since the Unix epoch for display. Saturates at the end of the calendar.
pub fn calendar_time(ms: u64) -> jiff::Timestamp {
    let time = i64::try_from(ms).ok();
    let time = time.and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX)
}

/// Formats milliseconds since the Unix epoch as RFC 3339, in UTC and whole seconds.
pub fn time(ms: u64) -> String {
    format!("{:.0}", calendar_time(ms))
}
