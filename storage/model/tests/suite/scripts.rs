//! Golden transcripts: `tests/scripts/*.txt`, one file per noun.
//!
//! Lines that begin with `>` are commands, with `?` queries, and `at` sets the clock. The lines
//! after them, up to the next blank line, are the expected output. `UPDATE=1` rewrites it: read the
//! diff.
//!
//! A command is `> actor: word arguments option=value`. The actor is the label of a token; a user's
//! first token has the user's name. Users are called by their names, videos `v1`, `v2` in the order
//! of publishing, comments `c1`, messages `m1`. The output is the reply, the events and the changed
//! keys. `show all` also shows the remembered reply and the totals. `> again` repeats the last
//! request. `show replies` omits events and keys. A group is called by its first name.
//! `> actor: idempotent key word …` is a write with a client's own key.
//!
//! A script runs at the current feature level. One that contains `raise_level` starts without a level, and one
//! that contains `levels` [compares several](levels).
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use model::engine::apply::Outcome;
use model::engine::key;
use model::error::Rejection;
use model::privacy::visibility::{Access, Standing};

use crate::samples;

mod deletion;
mod levels;
pub(crate) mod line;
pub(crate) mod media;
mod moderation;
pub(crate) mod player;
mod remix;
mod social;

use line::Line;
use player::Player;

#[test]
fn scripts_play_as_written() {
    let is_update = std::env::var_os("UPDATE").is_some();
    let mut wrong = Vec::new();
    for (path, text) in scripts() {
        let played = play(&text);
        if is_update {
            // In one step, since the other tests read the file at the same time.
            let new = path.with_extension("new");
            fs::write(&new, played).unwrap();
            fs::rename(new, &path).unwrap();
        } else if played != text {
            let first = played
                .lines()
                .zip(text.lines())
                .position(|(now, then)| now != then);
            let line = first.unwrap_or_else(|| played.lines().count().min(text.lines().count()));
            let now = played.lines().nth(line).unwrap_or("<the end>");
            let then = text.lines().nth(line).unwrap_or("<the end>");
            wrong.push(format!(
                "{}:{}\n  was {then}\n  now {now}",
                path.display(),
                line + 1
            ));
        }
    }
    assert!(
        wrong.is_empty(),
        "{}\nUPDATE=1 rewrites them: read the diff",
        wrong.join("\n")
    );
}

#[test]
fn every_script_reaches_the_current_level() {
    for (path, text) in scripts() {
        let is_current = !text.contains("> raise_level")
            || text.contains("> raise_level latest")
            || text.contains("\nlevels ");
        assert!(is_current, "{path:?}");
    }
}

#[test]
fn every_operation_has_a_script() {
    let mut played = BTreeSet::new();
    for (_, text) in scripts() {
        for line in text.lines() {
            if let Some(Line::Command { word, .. }) = Line::parse(line) {
                played.insert(word);
            }
        }
    }
    for operation in samples::operations() {
        let word = samples::word(&operation);
        assert!(played.contains(&word), "no script plays `{word}`");
    }
}

#[test]
fn every_rejection_has_a_script() {
    let all: String = scripts().into_iter().map(|(_, text)| text).collect();
    // These limits are too high for a script: see `limits.rs`, `login.rs`, `site.rs` and `details.rs`.
    let is_scripted = |it: &Rejection| {
        !matches!(
            it,
            Rejection::ThreadFull
                | Rejection::TooManyInvitations
                | Rejection::TooManyCaptions
                | Rejection::TooManyCredentials
                | Rejection::GroupFull
                | Rejection::TooManyGroups
        )
    };
    for rejection in samples::rejections().into_iter().filter(is_scripted) {
        let name = format!("{rejection:?}");
        let name = name.split(['(', ' ']).next().unwrap();
        assert!(
            all.contains(&format!("rejected {name}")),
            "no script is rejected with {name}"
        );
    }
}

fn scripts() -> Vec<(PathBuf, String)> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut paths: Vec<_> = fs::read_dir(folder)
        .unwrap()
        .map(|it| it.unwrap().path())
        .filter(|path| path.extension().is_some_and(|it| it == "txt"))
        .collect();
    paths.sort();
    paths
        .into_iter()
        .map(|path| (path.clone(), fs::read_to_string(path).unwrap()))
        .collect()
}

/// Returns the script with its actual output.
fn play(text: &str) -> String {
    if text.contains("\nlevels ") {
        return levels::play(text);
    }
    let mut player = if text.contains("> raise_level") {
        Player::default()
    } else {
        Player::at_latest_level()
    };
    let mut out = String::new();
    let mut is_output = false;
    for line in text.lines() {
        if line.is_empty() {
            is_output = false;
        }
        match Line::parse(line) {
            Some(line_in) => {
                out.push_str(line);
                out.push('\n');
                out.push_str(&player.play(line_in));
                is_output = true;
            }
            None if is_output => {}
            None => {
                out.push_str(line);
                out.push('\n');
            }
        }
    }
    out
}

/// Returns reply, events and changed keys, one per line.
fn transcript(outcome: &Outcome, shows_all: bool) -> String {
    let mut lines = Vec::new();
    let reply = format!("{:?}", outcome.reply);
    lines.push(match reply.strip_prefix("Rejected(") {
        Some(rejection) => format!("rejected {}", &rejection[..rejection.len() - 1]),
        None => reply,
    });
    lines.extend(
        outcome
            .events
            .iter()
            .map(|event| format!("  event {event:?}")),
    );
    for (key, value) in &outcome.changes {
        let row = key::row(key).unwrap();
        let is_plain = row.name == "Watermarks" || row.name == "Request";
        if is_plain && !shows_all {
            continue;
        }
        let key = key::describe(key);
        lines.push(match value {
            Some(value) => format!("  put {key} = {}", (row.describe_value)(value).unwrap()),
            None => format!("  delete {key}"),
        });
    }
    // Fields that a record gained later are hidden while unset, as in its stored form. Older scripts
    // therefore stay unchanged.
    let unset = [
        ", display_name: \"\", bio: \"\", avatar: None",
        ", like_count: 0, edited: None",
        ", reply_to: None, reply_count: 0",
        ", guest_play_count: 0",
        ", media: None",
        ", origin: Upload, schedule: None",
        ", imports: 0",
        ", view_count: 0",
        ", scopes: Scopes(0)",
        ", provider_only_since: None",
        ", held: HoldFilter(0)",
        ", allows_downloads: false",
        ", allows_remixes: false",
        ", remix: None",
        ", remix_count: 0",
        ", added_by: None",
        ", earlier: []",
        ", follows: false",
        &format!(", standing: {:?}", Standing::default()),
        &format!(", access: {:?}", Access::default()),
        ", is_source_unavailable: false",
    ];
    let text = lines.join("\n");
    let text = text.replace(", kind: Ordinary, reply_to: None, reactions: []", "");
    unset
        .iter()
        .fold(text.replace("), video: None }", ") }") + "\n", |out, it| {
            out.replace(it, "")
        })
}
