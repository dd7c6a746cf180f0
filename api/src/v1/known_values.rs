//! Fills the lists of values into the OpenAPI document, from the tables that parse and print them.
//!
//! Schemas declare enumerations as strings, so that clients accept new values. A description names a list as `{Role}`,
//! with the backquotes, and a pattern as `^({Role})$`.
use index::feed::Reason;
use model::account::alert::Alert;
use model::account::api_token::Scope;
use model::cluster::setting::SettingKind;
use model::cluster::site::{ACCESS, REGISTRATION};
use model::federation::{member, policy};
use model::moderation::Subject;
use model::moderation::action::{AppealStatus, Measure};
use model::moderation::outcome::Restriction;
use model::moderation::queue::{Decider, Queue};
use model::moderation::report::{CaseStatus, Category};
use model::names::Named;
use model::privacy::visibility::{Audience, Labels, MessagesFrom, Role};
use model::social::conversation::Folder;
use model::social::message::{Emoji, MessageKind};
use model::social::notification;

use crate::service::operator::{NodeRole, SettingGroup};
use crate::v1::{action, admin, comment, event, moderation, site, source, video_state};

/// Names, each with a note that may be empty.
type List = Vec<(&'static str, &'static str)>;

/// Replaces the placeholders in the JSON text of the document. Notes must need no escaping in JSON.
pub(super) fn fill(mut text: String) -> String {
    for (title, list) in lists() {
        let names = Vec::from_iter(list.iter().map(|(name, _)| *name));
        let described = Vec::from_iter(list.iter().map(|(name, note)| match *note {
            "" => format!("`{name}`"),
            note => format!("`{name}` ({note})"),
        }));
        text = text.replace(&format!("`{{{title}}}`"), &described.join(", "));
        text = text.replace(&format!("{{{title}}}"), &names.join("|"));
    }
    let ranges = member::HANDLE_CHARACTERS.map(|(first, last)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    });
    text.replace("{HandleCharacters}", &ranges.concat())
}

fn lists() -> Vec<(&'static str, List)> {
    let new_measures = Vec::from_iter(action::new_measures(Labels::default(), None));
    vec![
        ("Alert", all::<Alert>()),
        ("AppealStatus", all::<AppealStatus>()),
        ("Audience", all::<Audience>()),
        ("Capability", all::<site::Capability>()),
        ("CaseStatus", all::<CaseStatus>()),
        ("Category", all::<Category>()),
        ("CommentOrder", all::<comment::CommentOrder>()),
        ("Decider", all::<Decider>()),
        ("DiskState", all::<moderation::DiskState>()),
        ("Emoji", all::<Emoji>()),
        ("EventKind", all::<event::EventKind>()),
        (
            "Feature",
            site::FEATURES.iter().map(|it| (*it, "")).collect(),
        ),
        ("FederationMode", words(policy::MODE.kind)),
        ("Folder", all::<Folder>()),
        ("InputKind", all::<admin::InputKind>()),
        ("Label", all::<video_state::Label>()),
        ("LabelReason", all::<video_state::LabelReason>()),
        (
            "Measure",
            those::<Measure>(|it| it != Measure::TakeDownPost),
        ),
        ("MessageKind", all::<MessageKind>()),
        ("MessagesFrom", all::<MessagesFrom>()),
        ("NewMeasure", those(|it| new_measures.contains(&it))),
        ("NodeRole", all::<NodeRole>()),
        ("NotificationKind", all::<notification::Kind>()),
        ("Queue", all::<Queue>()),
        ("Reason", all::<Reason>()),
        ("Registration", words(REGISTRATION.kind)),
        ("RemixKind", all::<model::video::remix::Kind>()),
        ("Restriction", all::<Restriction>()),
        ("Role", all::<Role>()),
        ("Scope", all::<Scope>()),
        ("SettingGroup", all::<SettingGroup>()),
        ("SiteAccess", words(ACCESS.kind)),
        ("SourceKind", all::<source::SourceKind>()),
        ("Subject", all::<Subject>()),
        ("TakedownScope", all::<action::TakedownScope>()),
        ("UrgentCategory", those(Category::is_urgent)),
        ("VideoStatus", all::<video_state::VideoStatus>()),
        ("VideoWarning", all::<video_state::VideoWarning>()),
    ]
}

fn all<T: Named>() -> List {
    those(|_: T| true)
}

fn those<T: Named>(is_listed: impl Fn(T) -> bool) -> List {
    let listed = T::NAMES.iter().filter(|it| is_listed(it.value));
    listed.map(|it| (it.name, it.note)).collect()
}

fn words(kind: SettingKind) -> List {
    let SettingKind::Word(words) = kind else {
        unreachable!("only settings with words are listed");
    };
    words.iter().map(|word| (*word, "")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::openapi::{DOCUMENT, template};

    #[test]
    fn no_list_or_pattern_is_written_by_hand() {
        let lists = lists();
        for line in template().lines() {
            let needs_list = line.contains("Known value") || line.contains("\"pattern\":");
            assert!(!needs_list || has_placeholder(line), "name a list: {line}");
            for (title, list) in lists.iter().filter(|(_, list)| list.len() > 1) {
                let is_copy = list.iter().all(|it| line.contains(&format!("`{}`", it.0)));
                assert!(!is_copy, "write `{{{title}}}`: {line}");
            }
        }
        let unknown = DOCUMENT.lines().find(|line| has_placeholder(line));
        assert_eq!(unknown, None, "add it to `lists`");
    }

    fn has_placeholder(line: &str) -> bool {
        let mut after_braces = line.split('{').skip(1);
        after_braces.any(|it| it.starts_with(char::is_uppercase))
    }
}
