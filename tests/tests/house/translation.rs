//! Checks that `README.zh.md` has the same commands as `README.md`. Its text is shorter, but a reader must be able
//! to do the same.
use std::collections::BTreeSet;

use crate::assert_none;
use crate::source;

/// Returns the commands in the shell examples of a Markdown text, without comments. A command that continues on the
/// next line is one command.
fn commands(text: &str) -> BTreeSet<String> {
    let mut commands = BTreeSet::new();
    let mut is_shell = false;
    let mut begun = String::new();
    for line in text.lines() {
        if line.starts_with("```") {
            is_shell = line == "```sh";
            continue;
        }
        // Comments behind a command have at least two spaces before them.
        let command = line.split("  #").next().unwrap_or_default().trim();
        if !is_shell || command.is_empty() || command.starts_with('#') {
            continue;
        }
        begun.push_str(command.trim_end_matches('\\'));
        if !command.ends_with('\\') {
            commands.insert(std::mem::take(&mut begun));
        }
    }
    commands
}

/// Finds commands that only one of two texts has.
fn differences(english: &str, chinese: &str) -> Vec<String> {
    let (english, chinese) = (commands(english), commands(chinese));
    let missing = english.difference(&chinese);
    let missing = missing.map(|it| format!("README.zh.md lacks this command of README.md: {it}"));
    let surplus = chinese.difference(&english);
    let surplus = surplus.map(|it| format!("README.md lacks this command of README.zh.md: {it}"));
    missing.chain(surplus).collect()
}

#[test]
fn a_missing_command_is_found() {
    let english = "```sh\n# Why.\nmake demo    # starts it\ncurl a \\\n  | sed b\n```\n`make x`";
    let same = "```sh\ncurl a \\\n  | sed b\n# 注释\nmake demo  # 启动\n```\n```toml\na = 1\n```";
    assert_none("same commands", &differences(english, same));
    let other = same.replace("sed b", "sed c");
    assert_eq!(differences(english, &other).len(), 2);
}

#[test]
fn both_readmes_have_the_same_commands() {
    let english = source::file("README.md");
    assert!(commands(&english).len() > 20, "no commands were found");
    let chinese = source::file("README.zh.md");
    assert_none("commands", &differences(&english, &chinese));
}
