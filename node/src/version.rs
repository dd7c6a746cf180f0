//! What `yin --version` prints.
use std::sync::LazyLock;

/// For example `0.1.0 (commit 3dda11e04c2f, feature level 6)`. `build.rs` determines the commit. The level is the
/// highest that this build supports.
pub(crate) static VERSION: LazyLock<String> = LazyLock::new(|| {
    format!(
        "{} (commit {}, feature level {})",
        env!("CARGO_PKG_VERSION"),
        env!("YIN_BUILD_COMMIT"),
        model::level::LATEST
    )
});
