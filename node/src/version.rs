//! What `yin --version` prints.
use std::sync::LazyLock;

/// For example `0.9.0 (commit 930114cb04c2, feature level 10)`. The level is the highest that this build supports.
///
/// The commit is `YIN_COMMIT` at compile time, or else `unknown`. Only releases set it, because each new value
/// recompiles this crate.
pub(crate) static VERSION: LazyLock<String> = LazyLock::new(|| {
    let commit = option_env!("YIN_COMMIT").filter(|it| !it.is_empty());
    format!(
        "{} (commit {:.12}, feature level {})",
        env!("CARGO_PKG_VERSION"),
        commit.unwrap_or("unknown"),
        model::engine::level::LATEST
    )
});

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::cli::Cli;

    #[test]
    fn the_version_includes_commit_and_feature_level() {
        let printed = Cli::try_parse_from(["yin", "--version"])
            .unwrap_err()
            .to_string();
        let start = concat!("yin ", env!("CARGO_PKG_VERSION"), " (commit ");
        let end = format!(", feature level {})\n", model::engine::level::LATEST);
        assert!(
            printed.starts_with(start) && printed.ends_with(&end),
            "{printed}"
        );
    }
}
