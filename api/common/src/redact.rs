//! Keeps secrets out of errors and logs.
//!
//! A message about a setting names the setting, and does not repeat its value. These functions are for the messages
//! that are useless without some of what a person has typed, and for those of libraries.
use std::borrow::Cow;
use std::path::Path;

/// What a message has in place of a secret.
pub const HIDDEN: &str = "***";

/// How join tokens, backup keys and sessions begin.
const PREFIXES: [&str; 3] = ["YINJOIN-", "AGE-SECRET-KEY-", "yin1."];
/// No such secret is shorter, but a host name that begins like one usually is.
const SECRET_BYTES_MIN: usize = 56;
/// A text with one of these endings is the name of a file.
const EXTENSIONS: [&str; 7] = [".toml", ".txt", ".csv", ".pem", ".crt", ".key", ".token"];

/// Hides the credentials and the query of each URL in `text`, and the secrets that have a known prefix.
#[must_use]
pub fn secrets(text: &str) -> Cow<'_, str> {
    if !text.contains("://") && !PREFIXES.iter().any(|it| text.contains(it)) {
        return Cow::Borrowed(text);
    }
    let ends_word = |it: char| it.is_whitespace() || matches!(it, '"' | '`');
    let words = text.split_inclusive(ends_word).map(|part| {
        let word = part.trim_end_matches(ends_word);
        let word = word.trim_end_matches([')', ':', ',', '\'']);
        let shown = without_token(word).or_else(|| without_credentials(word));
        shown.unwrap_or_else(|| word.to_owned()) + &part[word.len()..]
    });
    Cow::Owned(words.collect())
}

/// Shows the path of a file that should contain a secret, unless the secret itself may have been given in its place.
#[must_use]
pub fn path(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = |part: &str| {
        let is_allowed = |it: u8| it.is_ascii_lowercase() || b".~".contains(&it);
        part.bytes().all(is_allowed) && (part.len() > 1 || [".", "~"].contains(&part))
    };
    let first = text.trim_start_matches('/').split_once('/');
    let folder = path.parent().filter(|it| it.file_name().is_some());
    let is_path = first.is_some_and(|(folder, _)| is_plain(folder))
        || folder.is_some_and(Path::is_dir)
        || EXTENSIONS.iter().any(|it| text.ends_with(it));
    match (is_path && !text.contains(['\n', '='])) || path.exists() {
        true => text.into_owned(),
        false => format!("{HIDDEN} (give the path of a file, not its contents)"),
    }
}

/// Shows an unknown name of a command or a setting, without a value that was typed after it or in its place.
#[must_use]
pub fn name(text: &str) -> &str {
    let name = text.split(['=', ' ', ':']).next().unwrap_or_default();
    let may_have_digits = name.contains('.') || name.starts_with("--");
    let is_allowed = |it: u8| {
        it.is_ascii_lowercase() || b"._-@".contains(&it) || (may_have_digits && it.is_ascii_digit())
    };
    if name.bytes().all(is_allowed) {
        name
    } else {
        HIDDEN
    }
}

fn without_token(word: &str) -> Option<String> {
    let start = PREFIXES.iter().filter_map(|it| word.find(it)).min()?;
    (word.len() - start >= SECRET_BYTES_MIN).then(|| format!("{}{HIDDEN}", &word[..start]))
}

/// The URL may be invalid: people do not escape the `/` in a password.
fn without_credentials(word: &str) -> Option<String> {
    let (scheme, rest) = word.split_once("://")?;
    let authority = rest.split('/').next().unwrap_or_default();
    let has_no_port = |(_, port): (&str, &str)| port.parse::<u16>().is_err();
    let is_user = |before: &str| {
        // `https://host:8443/@ann` is a profile.
        let is_profile =
            before.ends_with('/') && !authority.rsplit_once(':').is_some_and(has_no_port);
        authority.contains('@') || (authority.contains(':') && !is_profile)
    };
    let (user, rest) = match rest.rsplit_once('@') {
        Some((before, host)) if is_user(before) => (format!("{HIDDEN}@"), host),
        _ => (String::new(), rest),
    };
    Some(match rest.split_once('?') {
        Some((address, _)) => format!("{scheme}://{user}{address}?{HIDDEN}"),
        None => format!("{scheme}://{user}{rest}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_queries_and_tokens_are_hidden() {
        let token = format!("no file \"YINJOIN-1-{}\"", "a".repeat(60));
        for (text, expected) in [
            (
                "at (https://a:b@c/d?e=f): no",
                "at (https://***@c/d?***): no",
            ),
            ("s3://a:b/c?d@e/f", "s3://***@e/f"),
            ("s3://a:b/@e http://a@b", "s3://***@e http://***@b"),
            (&token, "no file \"***\""),
        ] {
            assert_eq!(secrets(text), expected);
        }
        let harmless = "https://yin1.example:8443/@ann, https://a/b@c, why? ann@a";
        assert_eq!(secrets(harmless), harmless);
    }

    #[test]
    fn a_secret_in_place_of_a_path_or_a_name_is_hidden() {
        for shown in ["/run/secrets/key", "./key", "secrets/key", "Yin-2.toml"] {
            assert_eq!(path(Path::new(shown)), shown);
        }
        for secret in ["hunter2", "/K7MDENG/bPxRfi", "-----BEGIN\nab/cd"] {
            assert!(path(Path::new(secret)).starts_with(HIDDEN), "{secret}");
            assert_eq!(name(secret), HIDDEN);
        }
        assert_eq!(name("s3.secret_key=hunter2"), "s3.secret_key");
    }
}
