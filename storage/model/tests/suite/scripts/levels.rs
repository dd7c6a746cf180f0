//! Scripts that compare the rules of feature levels.
//!
//! `levels 10 11` begins a case with an empty cluster at each of these levels, and the following lines run on all of
//! them. The output is the reply if all agree, followed by the events and keys that only some have,
//! or by all of them if there is one level.
//! `show values` also compares their values. At the end of a case, each cluster must reach
//! the current level with a consistent state.
use std::collections::BTreeSet;
use std::fmt::Write as _;

use model::engine::command::Reply;
use model::engine::level;

use super::line::Line;
use super::player::Player;

/// Returns the script with its actual output.
pub(super) fn play(text: &str) -> String {
    let mut players = Vec::new();
    let mut shows_values = false;
    let mut out = String::new();
    for line in text.lines() {
        if let Some(levels) = line.strip_prefix("levels ") {
            upgrade(players);
            shows_values = false;
            let levels = levels.split(' ').map(|it| it.parse().expect("a level"));
            players = Vec::from_iter(levels.map(|it| (it, Player::at_level(it))));
        }
        shows_values |= line == "show values";
        if !line.starts_with("  ") {
            writeln!(out, "{line}").unwrap();
        }
        let play = |(level, player): &mut (u32, Player)| {
            Line::parse(line).map(|line| (*level, player.play(line)))
        };
        out += &compare(
            &Vec::from_iter(players.iter_mut().filter_map(play)),
            shows_values,
        );
    }
    upgrade(players);
    out
}

fn compare(outputs: &[(u32, String)], shows_values: bool) -> String {
    let reply = |output: &str| output.lines().next().map(str::to_owned);
    let is_same = outputs
        .iter()
        .all(|it| reply(&it.1) == reply(&outputs[0].1));
    let mut lines = Vec::<(bool, &str, BTreeSet<u32>)>::new();
    for (level, output) in outputs {
        let shown = output.lines().take(if is_same { usize::MAX } else { 1 });
        for (number, line) in shown.map(str::trim_start).enumerate() {
            let separator = if line.starts_with("event") {
                " {"
            } else {
                " = "
            };
            let short = line.split_once(separator).filter(|_| !shows_values);
            let line = short.map_or(line, |it| it.0);
            match lines.iter_mut().find(|it| it.1 == line) {
                Some((.., levels)) => drop(levels.insert(*level)),
                None => lines.push((number == 0, line, [*level].into())),
            }
        }
    }
    let mut out = String::new();
    for (is_reply, line, levels) in lines {
        if levels.len() < outputs.len() || (outputs.len() == 1 && !is_reply) {
            let levels = Vec::from_iter(levels.iter().map(u32::to_string));
            writeln!(out, "  {}: {line}", levels.join(" ")).unwrap();
        } else if is_reply {
            writeln!(out, "  {line}").unwrap();
        }
    }
    out
}

fn upgrade(players: Vec<(u32, Player)>) {
    for (from, Player { mut world, .. }) in players {
        assert_eq!(world.run("", level::raise(level::LATEST)), Reply::Done);
        assert_eq!(world.recount().differences, [], "from level {from}");
    }
}
