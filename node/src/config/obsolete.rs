//! Settings that earlier releases had, and that no longer have an effect. A file that contains them remains valid.

const SETTINGS: [&str; 8] = [
    "api.limits.login_per_name",
    "api.password.lanes",
    "api.password.waiting_max",
    "api.ready_lag_entries_max",
    "api.upload.cover_wait_ms",
    "storage.media_warm_bytes_per_second",
    "storage.block_cache_bytes",
    "storage.value_cache_bytes",
];

/// Removes the obsolete settings from a configuration file, and returns their names.
pub(crate) fn remove(file: &mut toml::Table) -> Vec<&'static str> {
    SETTINGS
        .into_iter()
        .filter(|name| take(file, name).is_some())
        .collect()
}

fn take(table: &mut toml::Table, name: &str) -> Option<toml::Value> {
    match name.split_once('.') {
        Some((first, rest)) => take(table.get_mut(first)?.as_table_mut()?, rest),
        None => table.remove(name),
    }
}
