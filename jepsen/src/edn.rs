//! Writes histories in Jepsen's own format. Chat is written as transactions, which Elle can check.
use std::collections::BTreeMap;
use std::fmt::Write as _;

use checkers::history::{Action, Event, Grant, Kind, Level, View};

/// One map per line, as in Jepsen's `history.edn`.
pub(crate) fn history(events: &[Event]) -> String {
    lines(events.iter().map(|it| (it, it.kind, action(&it.action))))
}

/// Writes conversations as Elle's list-append transactions, with numbers for keys and texts.
///
/// That model has only reads of a whole list. Polls are therefore omitted, and a read with `shown_max` messages, which
/// may be truncated, counts as failed.
pub(crate) fn list_append(events: &[Event], shown_max: usize) -> String {
    let mut numbers = BTreeMap::new();
    let mut number = |text: &String| {
        let next = numbers.len();
        numbers.entry(text.clone()).or_insert(next).to_string()
    };
    lines(events.iter().filter_map(|event| {
        let (kind, f, key, value) = match &event.action {
            Action::Append { key, text, .. } => (event.kind, "append", key, number(text)),
            Action::ReadLog {
                key,
                after: None,
                from: None,
                texts,
            } => match texts {
                None => (event.kind, "r", key, "nil".into()),
                Some(texts) if texts.len() >= shown_max => (Kind::Fail, "r", key, "nil".into()),
                Some(texts) => {
                    let list: Vec<_> = texts.iter().map(&mut number).collect();
                    (event.kind, "r", key, format!("[{}]", list.join(" ")))
                }
            },
            _ => return None,
        };
        Some((
            event,
            kind,
            ("txn", format!("[[:{f} {} {value}]]", number(key))),
        ))
    }))
}

fn lines<'a>(events: impl Iterator<Item = (&'a Event, Kind, (&'static str, String))>) -> String {
    let mut text = String::new();
    for (index, (event, kind, (f, value))) in events.enumerate() {
        let kind = match kind {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        };
        let error = event
            .error
            .as_ref()
            .map_or(String::new(), |error| format!(", :error {}", string(error)));
        // Writing into a string cannot fail.
        writeln!(
            text,
            "{{:index {index}, :time {}, :type :{kind}, :process {}, :f :{f}, :value {value}, :node {}{error}}}",
            event.time_ns,
            event.process,
            string(&event.node)
        )
        .expect("a string takes all");
    }
    text
}

/// EDN has no escapes for other control characters, so they become spaces.
fn string(text: &str) -> String {
    let mut quoted = String::from("\"");
    for character in text.chars() {
        match character {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            other if other.is_control() => quoted.push(' '),
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}

fn maybe(text: Option<&String>) -> String {
    text.map_or("nil".to_owned(), |text| string(text))
}

fn number(value: Option<i64>) -> String {
    value.map_or("nil".to_owned(), |value| value.to_string())
}

fn list(texts: Option<&Vec<String>>, open: &str, close: &str) -> String {
    match texts {
        None => "nil".into(),
        Some(texts) => {
            let inner: Vec<String> = texts.iter().map(|text| string(text)).collect();
            format!("{open}{}{close}", inner.join(" "))
        }
    }
}

fn set(texts: Option<&Vec<String>>) -> String {
    // A set literal can't have duplicates. Then it is written as a list.
    let is_set = texts.is_none_or(|texts| {
        texts
            .iter()
            .collect::<std::collections::BTreeSet<_>>()
            .len()
            == texts.len()
    });
    if is_set {
        list(texts, "#{", "}")
    } else {
        list(texts, "[", "]")
    }
}

fn grant(granted: Option<&Grant>) -> String {
    match granted {
        None => "nil".into(),
        Some(Grant::Rejected) => ":refused".into(),
        Some(Grant::To(user)) => string(user),
    }
}

/// Returns the function and its value, which is `[key value]` if it has a key.
fn action(action: &Action) -> (&'static str, String) {
    let keyed = |key: &str, value: String| format!("[{} {value}]", string(key));
    match action {
        Action::Add { key, element } => ("add", keyed(key, string(element))),
        Action::Remove { key, element } => ("remove", keyed(key, string(element))),
        Action::ReadSet { key, elements } => ("read", keyed(key, set(elements.as_ref()))),
        Action::ReadMember {
            key,
            element,
            is_in,
        } => {
            let is_in = is_in.map_or("nil".to_owned(), |is_in| is_in.to_string());
            (
                "member",
                keyed(key, format!("[{} {is_in}]", string(element))),
            )
        }
        Action::ReadCount { key, count } => ("count", keyed(key, number(*count))),
        Action::Write { key, value } => ("write", keyed(key, value.to_string())),
        Action::Read { key, value } => ("read", keyed(key, number(*value))),
        Action::Append { key, text, .. } => ("send", keyed(key, string(text))),
        Action::ReadLog { key, texts, .. } => ("poll", keyed(key, list(texts.as_ref(), "[", "]"))),
        Action::Follow { from, to } => ("follow", keyed(from, string(to))),
        Action::Unfollow { from, to } => ("unfollow", keyed(from, string(to))),
        Action::ReadGraph { of, view, users } => {
            let f = match view {
                View::Follows => "follows",
                View::Followers => "followers",
                View::Friends => "friends",
            };
            (f, keyed(of, list(users.as_ref(), "[", "]")))
        }
        Action::ReadDegree {
            of,
            follows,
            followers,
        } => {
            let degrees = format!("[{} {}]", number(*follows), number(*followers));
            ("degree", keyed(of, degrees))
        }
        Action::SessionAppend { .. }
        | Action::SessionRead { .. }
        | Action::Register { .. }
        | Action::Login { .. }
        | Action::ReadPages { .. }
        | Action::Upload { .. }
        | Action::Restrict { .. }
        | Action::ReadVideo { .. }
        | Action::Download { .. } => named(action),
    }
}

/// The actions that have a map as value.
fn named(action: &Action) -> (&'static str, String) {
    match action {
        Action::SessionAppend { session, key, text } => map(
            "session-append",
            &[
                ("session", string(session)),
                ("key", string(key)),
                ("text", string(text)),
            ],
        ),
        Action::SessionRead {
            session,
            key,
            level,
            texts,
        } => {
            let level = match level {
                Level::Local => ":local",
                Level::Session => ":session",
                Level::Fresh => ":fresh",
            };
            let texts = list(texts.as_ref(), "[", "]");
            let session = string(session);
            let key = string(key);
            let fields = [
                ("session", session),
                ("key", key),
                ("level", level.to_owned()),
            ];
            map("session-read", &[&fields[..], &[("texts", texts)]].concat())
        }
        Action::Register {
            name,
            password,
            granted,
        } => map("register", &claim(name, password, granted.as_ref())),
        Action::Login {
            name,
            password,
            granted,
        } => map("login", &claim(name, password, granted.as_ref())),
        _ => listed(action),
    }
}

/// Actions on pages, uploads and the visibility of videos.
fn listed(action: &Action) -> (&'static str, String) {
    match action {
        Action::ReadPages {
            key,
            is_fresh,
            is_whole,
            pages,
        } => {
            let fields = [
                ("key", string(key)),
                ("fresh", is_fresh.to_string()),
                ("whole", is_whole.to_string()),
                ("pages", lists(pages.as_ref())),
            ];
            map("pages", &fields)
        }
        Action::Upload { key, name, digest } => map(
            "upload",
            &[
                ("key", string(key)),
                ("name", string(name)),
                ("digest", string(digest)),
            ],
        ),
        Action::Download {
            key,
            name,
            part,
            digest,
        } => {
            let fields = [
                ("key", string(key)),
                ("name", string(name)),
                ("part", string(part)),
                ("digest", maybe(digest.as_ref())),
            ];
            map("download", &fields)
        }
        Action::Restrict { video, by, is_on } => {
            let by = format!(":{by:?}").to_lowercase();
            let fields = [
                ("video", string(video)),
                ("by", by),
                ("on", is_on.to_string()),
            ];
            map("restrict", &fields)
        }
        Action::ReadVideo {
            video,
            route,
            is_guest,
            is_shown,
        } => {
            let fields = [
                ("video", string(video)),
                ("route", string(route)),
                ("guest", is_guest.to_string()),
                ("shown", is_shown.map_or("nil".into(), |it| it.to_string())),
            ];
            map("read-video", &fields)
        }
        _ => ("other", "nil".into()),
    }
}

fn map(f: &'static str, fields: &[(&str, String)]) -> (&'static str, String) {
    let fields = fields
        .iter()
        .map(|(name, value)| format!(":{name} {value}"));
    (f, format!("{{{}}}", fields.collect::<Vec<_>>().join(", ")))
}

fn claim(name: &str, password: &str, granted: Option<&Grant>) -> [(&'static str, String); 3] {
    let granted = grant(granted);
    [
        ("name", string(name)),
        ("password", string(password)),
        ("granted", granted),
    ]
}

fn lists(pages: Option<&Vec<Vec<String>>>) -> String {
    pages.map_or("nil".to_owned(), |pages| {
        let inner: Vec<String> = pages
            .iter()
            .map(|page| list(Some(page), "[", "]"))
            .collect();
        format!("[{}]", inner.join(" "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_map_that_jepsen_reads() {
        let action = Action::Add {
            key: "s".into(),
            element: "a \"b\"".into(),
        };
        let event = Event {
            index: 0,
            time_ns: 5,
            process: 2,
            kind: Kind::Invoke,
            action,
            node: "n1".into(),
            error: None,
        };
        assert_eq!(
            history(&[event]),
            "{:index 0, :time 5, :type :invoke, :process 2, :f :add, \
             :value [\"s\" \"a \\\"b\\\"\"], :node \"n1\"}\n"
        );
    }

    #[test]
    fn only_appends_and_whole_reads_become_transactions() {
        let read = |after: Option<&str>, texts: &[&str]| Action::ReadLog {
            key: "k".into(),
            after: after.map(Into::into),
            from: None,
            texts: Some(texts.iter().map(|it| (*it).into()).collect()),
        };
        let append = Action::Append {
            key: "k".into(),
            sender: "s".into(),
            text: "a".into(),
        };
        let actions = [
            append,
            read(Some("a"), &[]),
            read(None, &["a"]),
            read(None, &["b", "c"]),
        ];
        let events = actions.map(|action| Event {
            index: 9,
            time_ns: 5,
            process: 2,
            kind: Kind::Ok,
            action,
            node: "n1".into(),
            error: None,
        });
        assert_eq!(
            list_append(&events, 2),
            r#"{:index 0, :time 5, :type :ok, :process 2, :f :txn, :value [[:append 1 0]], :node "n1"}
{:index 1, :time 5, :type :ok, :process 2, :f :txn, :value [[:r 1 [0]]], :node "n1"}
{:index 2, :time 5, :type :fail, :process 2, :f :txn, :value [[:r 1 nil]], :node "n1"}
"#
        );
    }

    #[test]
    fn a_set_with_doubles_is_no_set_literal() {
        let doubled = vec!["a".to_owned(), "a".to_owned()];
        assert_eq!(set(Some(&doubled)), "[\"a\" \"a\"]");
        assert_eq!(set(Some(&doubled[..1].to_vec())), "#{\"a\"}");
    }
}
