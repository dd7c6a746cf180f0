//! Settings that earlier releases had. A file or a cluster that still has one keeps working, with a warning.
use toml::Spanned;
use toml::de::{DeTable, DeValue};

pub(crate) const SETTINGS: &[&str] = &[
    "api.body_bytes_max",
    "api.chat_messages_max",
    "api.chat_wait_ms_max",
    "api.chat_waiting_max",
    "api.friends_max",
    "api.limits.login_per_name",
    "api.list_items_max",
    "api.lists_max",
    "api.password.lanes",
    "api.password.waiting_max",
    "api.ready_lag_entries_max",
    "api.upload.bytes_per_second_min",
    "api.upload.cover_wait_ms",
    "api.upload.covers_parallel_max",
    "api.upload.stall_ms",
    "api.upload.timeout_ms",
    "api.upload.unproven_bytes_max",
    "api.upload.wait_ms",
    "breaker.bucket.calls_min",
    "breaker.bucket.recovery_ms",
    "breaker.bucket.slow_percent",
    "breaker.leader.calls_min",
    "breaker.leader.recovery_ms",
    "breaker.leader.slow_percent",
    "feed.half_life_long_s",
    "feed.half_life_medium_s",
    "feed.half_life_short_s",
    "feed.half_life_similar_s",
    "feed.trend_weight",
    "feed.watched_ms_min",
    "raft.keep_entries",
    "storage.block_cache_bytes",
    "storage.log_segment_bytes",
    "storage.media_warm_bytes_per_second",
    "storage.value_cache_bytes",
];

/// Removes the obsolete settings from a configuration file, and returns them with their values.
pub(crate) fn remove<'a>(file: &mut DeTable<'a>) -> Vec<(&'static str, Spanned<DeValue<'a>>)> {
    SETTINGS
        .iter()
        .filter_map(|name| Some((*name, take(file, name)?)))
        .collect()
}

/// Removes a setting, and the sections that contained nothing else.
fn take<'a>(table: &mut DeTable<'a>, name: &str) -> Option<Spanned<DeValue<'a>>> {
    let Some((first, rest)) = name.split_once('.') else {
        return table.remove(name);
    };
    let DeValue::Table(section) = table.get_mut(first)?.get_mut() else {
        return None;
    };
    let value = take(section, rest)?;
    if section.is_empty() {
        table.remove(first);
    }
    Some(value)
}
