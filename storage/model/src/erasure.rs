//! The erasure deadline: how long data that was removed from the state may remain in files.
use crate::error::Fault;
use crate::setting::{self, SettingKind, SettingSpec};
use crate::view::View;

pub(crate) const DEADLINE: SettingSpec = SettingSpec {
    name: "erasure.deadline_s",
    kind: SettingKind::Number {
        min: 10,
        max: 3_650 * 86_400,
    },
    unit: "s",
    default: Some("2592000"),
    purpose: "The time after which deleted data is in no file. Backups are deleted after three quarters of it.",
};

/// Returns the erasure deadline in milliseconds; 30 days by default.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn deadline_ms(view: &impl View) -> Result<u64, Fault> {
    Ok(setting::applied::<u64>(view, &DEADLINE)?.saturating_mul(1_000))
}
