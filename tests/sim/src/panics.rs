//! Collects panics of the tested code. Otherwise a task that panics would end unnoticed.

use parking_lot::Mutex;

static PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Collects panics from now on, instead of printing them.
pub fn collect() {
    std::panic::set_hook(Box::new(|panic| {
        let mut panics = PANICS.lock();
        panics.push(panic.to_string());
    }));
}

/// Returns the panics since the last call.
pub(crate) fn take() -> Vec<String> {
    std::mem::take(&mut *PANICS.lock())
}
