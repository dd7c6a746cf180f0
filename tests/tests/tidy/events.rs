//! Checks what the product logs. Each line of its log is a JSON object with the fields of the event and some
//! standard ones. So no event may use their names, and each needs a message.
use crate::assert_none;
use crate::source::{self, File, code, split_tests};

const LEVELS: [&str; 5] = ["trace", "debug", "info", "warn", "error"];
/// What every line has, or may have.
const STANDARD: [&str; 5] = ["timestamp", "level", "node", "message", "target"];

/// Finds events without a message, and those with a field that the line has already. Readers keep one of the
/// two values, or reject the line.
fn wrong_events(path: &str, text: &str) -> Vec<String> {
    let has_events = LEVELS.iter().any(|it| text.contains(&format!("{it}!(")));
    if !has_events {
        return Vec::new();
    }
    let code = code(text);
    let (product_code, _) = split_tests(&code);
    let mut violations = Vec::new();
    for (at, _) in product_code.match_indices("!(") {
        let mut words = product_code[..at].rsplit(|it: char| !it.is_alphanumeric() && it != '_');
        if !words.next().is_some_and(|name| LEVELS.contains(&name)) {
            continue;
        }
        let line = product_code[..at].lines().count();
        let arguments = arguments(&product_code[at + 2..]);
        if !arguments.iter().any(|it| it.starts_with('"')) {
            violations.push(format!("{path}:{line}: this event has no message"));
        }
        let taken = arguments.iter().filter_map(|it| field(it));
        let taken = taken.filter(|it| STANDARD.contains(it));
        violations.extend(taken.map(|name| {
            format!("{path}:{line}: the field `{name}` is in every line: take another name")
        }));
    }
    violations
}

/// Splits the arguments of a macro. `code` begins behind its bracket.
fn arguments(code: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut begin = 0;
    let mut arguments = Vec::new();
    for (at, character) in code.char_indices() {
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth > 0 => depth -= 1,
            ',' | ')' if depth == 0 => {
                arguments.push(code[begin..at].trim());
                begin = at + 1;
                if character == ')' {
                    break;
                }
            }
            _ => {}
        }
    }
    arguments
}

/// Returns the name of a field: `name = value`, or a variable `name`, `%name` or `?name`.
fn field(argument: &str) -> Option<&str> {
    let argument = argument.trim_start_matches(['%', '?']);
    let is_name =
        |character: char| character.is_alphanumeric() || character == '_' || character == '.';
    let name = &argument[..argument
        .find(|it: char| !is_name(it))
        .unwrap_or(argument.len())];
    let rest = argument[name.len()..].trim_start();
    (rest.is_empty() || rest.starts_with('=')).then_some(name)
}

mod rules_can_fail {
    use super::*;

    #[test]
    fn an_event_that_readers_misunderstand() {
        let found = |text: &str| wrong_events("a.rs", text).len();
        let good =
            "fn a() { tracing::info!(target: \"audit\", %error, to = b(1, 2), \"a level\"); }";
        assert_none("good event", &wrong_events("a.rs", good));
        assert_eq!(found("fn a() { tracing::info!(target, \"it\"); }"), 1);
        assert_eq!(
            found("fn a() {\n tracing::warn!(\n level = 1,\n \"it\"\n );\n}"),
            1
        );
        assert_eq!(
            found("fn a() { tracing::info!(target: \"access\", status); }"),
            1
        );
        assert_eq!(found("fn a() { format!(\"{level}\"); vec!(level); }"), 0);
        assert_eq!(
            found("#[cfg(test)]\nmod tests { fn a() { info!(level); } }"),
            0
        );
    }
}

#[test]
fn readers_of_the_log_understand_every_event() {
    let files = source::files();
    let product = files.iter().filter(|file: &&File| file.is_product());
    let violations: Vec<String> = product
        .flat_map(|file| wrong_events(&file.path, &file.text))
        .collect();
    assert_none("events", &violations);
}
