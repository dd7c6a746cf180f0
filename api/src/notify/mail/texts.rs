//! The texts of mails. Each language is one file in `api/mail`, in the format of the web app's locales. English fills
//! its gaps.
use std::collections::BTreeMap;
use std::sync::LazyLock;

use http::HeaderMap;
use http::header::ACCEPT_LANGUAGE;
use model::account::alert::Alert;
use rust_embed::Embed;

use super::MailKind;

/// Further entries of an `Accept-Language` header are ignored.
const ACCEPTED_MAX: usize = 16;

type Texts = BTreeMap<String, String>;
/// The names of placeholders, with their values.
type Values<'a> = [(&'a str, &'a str)];

#[derive(Embed)]
#[folder = "mail"]
struct Files;

/// Always embedded, since a development build may run without its source tree.
static ENGLISH: LazyLock<Texts> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../mail/en.json")).expect("a test parses it")
});

/// By language tag, in lower case.
static TRANSLATIONS: LazyLock<BTreeMap<String, Texts>> = LazyLock::new(|| {
    let load = |name: &str| {
        let tag = name.strip_suffix(".json")?.to_ascii_lowercase();
        let texts = serde_json::from_slice(&Files::get(name)?.data).inspect_err(
            |error| tracing::error!(%error, name, "a translation of mails is invalid"),
        );
        Some((tag, texts.ok()?))
    };
    Files::iter().filter_map(|name| load(&name)).collect()
});

/// A language in which mails can be written. The default is English.
#[derive(Clone, Copy, Default)]
pub(crate) struct Language(Option<&'static Texts>);

impl Language {
    /// Returns the best available language of a request's `Accept-Language` header.
    pub(crate) fn accepted(headers: &HeaderMap) -> Self {
        let header = headers.get(ACCEPT_LANGUAGE).and_then(|it| it.to_str().ok());
        let entries = header.unwrap_or_default().split(',').take(ACCEPTED_MAX);
        let available = entries.filter_map(|entry| {
            let (tag, weight) = entry.split_once(';').unwrap_or((entry, "q=1"));
            let weight: f32 = weight.trim().strip_prefix("q=")?.parse().ok()?;
            (weight > 0.0).then_some((weight, translation(tag.trim())?))
        });
        // Of equal weights, `min_by` returns the first.
        Self(
            available
                .min_by(|one, other| other.0.total_cmp(&one.0))
                .map(|it| it.1),
        )
    }

    /// Returns the account's language if it has one, since anybody can request a reset mail.
    pub(crate) fn unless_set(self, tag: Option<&str>) -> Self {
        tag.map_or(self, |tag| Self(translation(tag)))
    }

    /// Returns the subject and the body. `values` has `site`, `url`, `link` and `code`.
    pub(super) fn code_mail(self, kind: MailKind, values: &Values<'_>) -> (String, String) {
        let name = match kind {
            MailKind::VerifyEmail => "verify_email",
            MailKind::ResetPassword => "reset_password",
        };
        let text = |part| self.text(&format!("{part}.{name}"), values);
        (text("subject"), text("body") + "\n")
    }

    /// Returns the subject and the body. `values` has `site`, `url` and `name`.
    pub(super) fn alert_mail(self, alert: Alert, values: &Values<'_>) -> (String, String) {
        let subject = self.text(&format!("subject.{}", alert.name()), values);
        let opening = self.text(
            "body.alert",
            &[values, &[("subject", subject.as_str())]].concat(),
        );
        let own = format!("advice.{}", alert.name());
        let advice = self.text(
            if ENGLISH.contains_key(&own) {
                &own
            } else {
                "advice.other"
            },
            values,
        );
        (subject, format!("{opening}\n\n{advice}\n"))
    }

    /// Replaces the placeholders in one pass, because a value may look like one.
    fn text(self, key: &str, values: &Values<'_>) -> String {
        let template = self
            .0
            .and_then(|it| it.get(key))
            .filter(|it| !it.is_empty())
            .or_else(|| ENGLISH.get(key));
        let mut parts = template.map_or(key, String::as_str).split('{');
        let mut text = String::from_iter(parts.next());
        for part in parts {
            let known = values.iter().find_map(|&(name, value)| {
                Some([value, part.strip_prefix(name)?.strip_prefix('}')?])
            });
            text.extend(known.unwrap_or(["{", part]));
        }
        text
    }
}

/// Like the web app, prefers the exact tag, and otherwise takes any variant of its language.
fn translation(tag: &str) -> Option<&'static Texts> {
    let tag = tag.to_ascii_lowercase();
    let variant = TRANSLATIONS
        .iter()
        .find(|(it, _)| it.split('-').next() == tag.split('-').next());
    TRANSLATIONS.get(&tag).or(variant.map(|it| it.1))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn translations_keep_all_placeholders_and_links() {
        fn fixed(text: &str) -> BTreeSet<&str> {
            let links = text
                .lines()
                .filter(|it| it.starts_with("{url}/") || *it == "{link}");
            text.split(['{', '}'])
                .skip(1)
                .step_by(2)
                .chain(links)
                .collect()
        }
        assert_eq!(TRANSLATIONS.len(), Files::iter().count());
        for (tag, texts) in &*TRANSLATIONS {
            for (key, text) in texts.iter().filter(|it| !it.1.is_empty()) {
                assert_eq!(fixed(text), fixed(&ENGLISH[key]), "{tag}: {key}");
            }
        }
    }

    #[test]
    fn every_alert_is_translated_and_values_are_not_expanded() {
        let values = [("site", "{name}"), ("url", "https://x"), ("name", "{url}")];
        for alert in Alert::ALL {
            for tag in ["en", "zh"] {
                let (subject, body) = Language(translation(tag)).alert_mail(alert, &values);
                assert!(
                    !subject.contains(alert.name()) && subject.is_ascii() == (tag == "en"),
                    "{subject}"
                );
                for part in [subject.as_str(), "{name}", "@{url}", "\nhttps://x/#/"] {
                    assert!(body.contains(part), "{part}: {body}");
                }
            }
        }
    }

    #[test]
    fn an_empty_translation_is_a_gap() {
        let texts = Texts::from([("subject.reset_password".to_owned(), String::new())]);
        let language = Language(Some(Box::leak(Box::new(texts))));
        let [own, english] =
            [language, Language::default()].map(|it| it.code_mail(MailKind::ResetPassword, &[]));
        assert_eq!(own, english);
    }

    #[test]
    fn the_language_of_the_account_precedes_that_of_the_request() {
        for (account, header, is_english) in [
            (None, "", true),
            (None, "tlh, ZH-tw;q=0.8, en;q=0.7", false),
            (None, "zh;q=0.5, en-GB", true),
            (None, "zh, en", false),
            (None, "zh;q=0, zh;q=NaN, *", true),
            (Some("zh-Hans"), "en", false),
            (Some("en"), "zh", true),
            (Some("tlh"), "zh", true),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT_LANGUAGE, header.parse().unwrap())]);
            let language = Language::accepted(&headers).unless_set(account);
            let (subject, body) = language.code_mail(MailKind::ResetPassword, &[]);
            assert_eq!(
                [subject.is_ascii(), body.is_ascii()],
                [is_english; 2],
                "{account:?} {header}"
            );
        }
    }
}
