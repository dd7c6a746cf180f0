//! Finds the `YIN_` variables that yin does not read, and the settings that they resemble.
//!
//! They are no error and no warning: Kubernetes sets `YIN_PORT` and others for a service that is named `yin`.
use std::sync::OnceLock;

use clap::Command;

use crate::config::cluster_settings;

const PREFIX: &str = "YIN_";
/// The variables that have no flag, and hold a secret. Each also exists with the suffix `_FILE`.
const SECRETS: [&str; 8] = [
    "YIN_S3_ACCESS_KEY",
    "YIN_S3_SECRET_KEY",
    "YIN_S3_SESSION_TOKEN",
    "YIN_BACKUP_S3_ACCESS_KEY",
    "YIN_BACKUP_S3_SECRET_KEY",
    "YIN_BACKUP_S3_SESSION_TOKEN",
    "YIN_MAIL_PASSWORD",
    "YIN_OIDC_CLIENT_SECRET",
];
/// The other variables without a flag. `import-videos.mjs` reads the token.
const OTHERS: [&str; 3] = ["YIN_LOG", "YIN_DRILL", "YIN_API_TOKEN"];
/// `yin serve` ignores these. The container image sets `YIN_ALL_ADDRESSES` for both commands, so it is not among them.
const ONLY_FOR_UP: [&str; 2] = ["YIN_DOMAIN", "YIN_BEHIND_PROXY"];
/// A test requires it to have every setting of the file.
const EXAMPLE: &str = include_str!("../../../deploy/yin.toml");
/// The similarity, from 0 to 1, from which a name counts as a misspelling.
const SIMILARITY_MIN: f64 = 0.72;
/// The similarity of a name that lacks whole words at one end.
const SIMILARITY_OF_PART: f64 = 0.85;

static UNKNOWN: OnceLock<Vec<UnknownVariable>> = OnceLock::new();

#[derive(Debug)]
struct UnknownVariable {
    name: String,
    /// Describes the variable or the setting that it resembles.
    resembles: Option<String>,
}

/// Compares this process's environment with the variables of the command line `yin`, for the functions below.
pub(crate) fn inspect(yin: &Command) {
    let names = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
    UNKNOWN.get_or_init(|| unknown(names, yin));
}

/// Returns a note for each unknown variable that resembles a setting.
pub(crate) fn likely_mistakes() -> impl Iterator<Item = String> {
    UNKNOWN.get().into_iter().flatten().filter_map(|it| {
        let setting = it.resembles.as_ref()?;
        Some(format!(
            "the environment variable {} is unknown, and has no effect: did you mean {setting}?",
            it.name
        ))
    })
}

/// Returns notes that name all variables without effect.
pub(crate) fn notes() -> impl Iterator<Item = String> {
    let all = UNKNOWN.get().into_iter().flatten();
    let others = all.filter(|it| it.resembles.is_none());
    let others = Vec::from_iter(others.map(|it| it.name.as_str())).join(", ");
    let note = format!("these environment variables are unknown, and have no effect: {others}");
    let notes = likely_mistakes().chain(ignored_by_serve());
    notes.chain((!others.is_empty()).then_some(note))
}

/// Fails if `yin serve` would ignore the wish for a closed site.
pub(crate) fn check_serve() -> anyhow::Result<()> {
    anyhow::ensure!(
        std::env::var_os("YIN_MEMBERS_ONLY").is_none_or(|it| it == "false"),
        "only `yin up` reads YIN_MEMBERS_ONLY, so this site might be public: remove the variable, and run `yin config \
         set site.access members` before anybody posts"
    );
    Ok(())
}

fn ignored_by_serve() -> impl Iterator<Item = String> {
    let is_serve = std::env::args_os().nth(1).is_some_and(|it| it == "serve");
    let names = ONLY_FOR_UP.into_iter();
    names
        .filter(move |it| is_serve && std::env::var_os(it).is_some())
        .map(|it| format!("the environment variable {it} has no effect: only `yin up` reads it"))
}

fn unknown(names: impl Iterator<Item = String>, yin: &Command) -> Vec<UnknownVariable> {
    let mut known = of_flags(yin);
    known.extend(SECRETS.iter().chain(&OTHERS).map(|it| (*it).to_owned()));
    known.extend(SECRETS.map(|it| format!("{it}_FILE")));
    let is_unknown = |it: &String| it.to_uppercase().starts_with(PREFIX) && !known.contains(it);
    let mut names = Vec::from_iter(names.filter(is_unknown));
    names.sort();
    let described = names.into_iter().map(|name| UnknownVariable {
        resembles: closest(&name, &known),
        name,
    });
    described.collect()
}

fn of_flags(command: &Command) -> Vec<String> {
    let own = command.get_arguments().filter_map(clap::Arg::get_env);
    let own = own.map(|it| it.to_string_lossy().into_owned());
    own.chain(command.get_subcommands().flat_map(of_flags))
        .collect()
}

/// Describes the most similar setting. Of equally similar ones, the last wins: a variable, if there is one.
fn closest(name: &str, variables: &[String]) -> Option<String> {
    let words = |name: &str| {
        let name = name.to_uppercase().replace(['.', '-'], "_");
        name.trim_start_matches(PREFIX).replace("__", "_")
    };
    let of_file = file_settings().map(|it| (words(&it), format!("{it} in the configuration file")));
    let of_cluster = cluster_settings::specs()
        .map(|it| (words(it.name), format!("`yin config set {}`", it.name)));
    let variables = variables.iter().map(|it| (words(it), it.clone()));
    let name = words(name);
    let all = of_file.chain(of_cluster).chain(variables);
    let scored = all.map(|(known, text)| (similarity(&name, &known), text));
    let (score, text) = scored.max_by(|one, other| one.0.total_cmp(&other.0))?;
    (score >= SIMILARITY_MIN).then_some(text)
}

fn similarity(name: &str, known: &str) -> f64 {
    let spelling = strsim::normalized_damerau_levenshtein(name, known);
    let is_part = known.starts_with(&format!("{name}_")) || known.ends_with(&format!("_{name}"));
    match is_part && name.contains('_') {
        // The closest of several such names still has the highest score.
        true => spelling.max(SIMILARITY_OF_PART + spelling / 100.0),
        false => spelling,
    }
}

/// Returns the dotted names of the file's settings. The example has many of them in comments.
fn file_settings() -> impl Iterator<Item = String> {
    let mut section = String::new();
    EXAMPLE.lines().filter_map(move |line| {
        let line = line.trim_start_matches("# ");
        if let Some(name) = line.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            section = format!("{name}.");
        }
        let (key, _) = line.split_once(" = ")?;
        (!key.contains([' ', '`'])).then(|| format!("{section}{key}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_variable_gets_the_setting_that_it_resembles() {
        let serve = Command::new("serve").arg(clap::Arg::new("url").env("YIN_PUBLIC_URL"));
        let yin = Command::new("yin").subcommand(serve);
        let found = |name: &str| unknown([name.to_owned()].into_iter(), &yin).pop();
        for known in ["PATH", "YIN_PUBLIC_URL", "YIN_MAIL_PASSWORD_FILE"] {
            assert!(found(known).is_none(), "{known}");
        }
        for (name, expected) in [
            ("YIN_BACKUP_KEY_FILE", "backup.key_file in"),
            ("YIN_BACKUP_KEY", "backup.key_file in"),
            ("YIN_BACKUP_S3_ENDPOINT", "backup.s3.endpoint in"),
            ("YIN_REGISTRATION", "`yin config set registration`"),
            ("YIN_PUBILC_URL", "YIN_PUBLIC_URL"),
            ("yin_log", "YIN_LOG"),
            ("YIN_SECRET_KEY", "YIN_S3_SECRET_KEY"),
        ] {
            let resembles = found(name).unwrap().resembles.unwrap();
            assert!(resembles.starts_with(expected), "{name}: {resembles}");
        }
        for name in ["YIN_PORT", "YIN_SERVICE_HOST", "YIN_PORT_8080_TCP_ADDR"] {
            assert_eq!(found(name).unwrap().resembles, None, "{name}");
        }
    }
}
