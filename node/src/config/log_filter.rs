//! Parses log filters: `YIN_LOG`, the cluster setting `log.filter`, and the argument of `yin log-level`.
use anyhow::{Context, Result, bail};
use api_common::redact;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::Directive;

/// The default filter.
pub(crate) const USUAL_FILTER: &str = "info";

/// Prepended to a filter that enables `info` or more for all targets. Otherwise these libraries would dominate the
/// log.
const QUIET_LIBRARIES: &str = "openraft=error,chitchat=warn,object_store=warn,s3s=warn,s3s_fs=warn";

/// Parses a log filter. An empty one means the default.
///
/// # Errors
/// When a part of it is neither a level nor `target=level`.
pub(crate) fn parse_filter(text: &str) -> Result<EnvFilter> {
    let parts = text.split(',').map(str::trim);
    let mut parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    if parts.is_empty() {
        parts.push(USUAL_FILTER);
    }
    for part in &parts {
        // A bare word would be parsed as a target and silence everything else. It is usually a misspelt level.
        let is_level = part.parse::<LevelFilter>().is_ok();
        let target = part.split(['=', '[']).next().unwrap_or_default();
        let is_rule = part.contains('=')
            && target
                .chars()
                .all(|it| it.is_alphanumeric() || "_-:".contains(it))
            && part.parse::<Directive>().is_ok();
        if !is_level && !is_rule {
            let is_plain = part.split(['=', ':']).all(|it| redact::name(it) == it);
            bail!(
                "{:?} is neither a level (error, warn, info, debug, trace, off) nor a rule like access=debug",
                if is_plain { part } else { redact::HIDDEN }
            );
        }
    }
    let levels = parts.iter().map(|part| part.parse::<LevelFilter>());
    let is_verbose = levels.flatten().max() >= Some(LevelFilter::INFO);
    // Later rules take precedence, so each library can still be enabled explicitly.
    let quiet = is_verbose.then_some(QUIET_LIBRARIES);
    let parts: Vec<&str> = quiet.into_iter().chain(parts).collect();
    EnvFilter::try_new(parts.join(",")).context("parsing the filter")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_that_makes_no_sense_is_rejected() {
        let same = |text: &str| parse_filter(text).unwrap().to_string();
        assert_eq!(same(""), same("info"));
        assert_eq!(same(" , "), same(""));
        assert_eq!(same("info, access=debug"), same("info,access=debug"));
        assert_eq!(same("debug"), same(&format!("{QUIET_LIBRARIES},debug")));
        assert!(same("debug,openraft=debug").contains("openraft=debug"));
        assert!(!same("error").contains("openraft"));
        for wrong in [
            "error,raft=loud",
            "verbose",
            "raft",
            "info;raft=debug",
            "=info",
        ] {
            let reason = parse_filter(wrong).unwrap_err().to_string();
            assert!(reason.contains("neither a level"), "{wrong}: {reason}");
        }
    }
}
