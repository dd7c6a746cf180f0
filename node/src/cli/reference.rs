//! Generates the manual's reference pages for the command line and the cluster settings.
//!
//! The tests fail when a page is out of date. `make reference` rewrites the pages.
use clap::{Arg, Command, CommandFactory as _};
use expect_test::expect_file;

use crate::cli::{Cli, help};
use crate::config::cluster_options::ClusterOptions;
use crate::config::cluster_settings::{COMMUNITY, SETTINGS, specs};

const CLI_HEAD: &str = "\
# Command-line reference

<!-- Generated from the command definitions by `make reference`. Do not edit. -->

Every command also accepts `--help` and `--version`. [Administer nodes](../guides/nodes.md#connect-to-a-node) explains how commands reach a running node.
";

const SETTINGS_HEAD: &str = "\
# Cluster settings reference

<!-- Generated from node/src/config/cluster_settings.rs by `make reference`. Do not edit. -->

These settings are replicated and [changed with `yin config`](../guides/cluster-settings.md). A cluster value overrides the same setting in the [node configuration](configuration.md). The default applies if neither sets it.

| Setting | Default | Unit | Allowed values | Description | In the [admin area](../guides/public-site.md#the-admin-area) |
|---|---|---|---|---|---|
";

/// Returns the documented subcommands of `parent`.
fn subcommands(parent: &Command) -> impl Iterator<Item = &Command> {
    let all = parent.get_subcommands();
    all.filter(|command| !command.is_hide_set() && command.get_name() != "help")
}

/// Returns `text` as the content of a Markdown table cell.
fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ")
}

/// Returns `text` as inline code, or an empty string for an empty text.
fn code(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    format!("`{}`", cell(text))
}

fn about(command: &Command) -> String {
    let about = command.get_long_about().or(command.get_about());
    about.map(ToString::to_string).unwrap_or_default()
}

/// Returns the table row of one option or positional argument.
fn argument_row(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help());
    let mut help = help.map(ToString::to_string).unwrap_or_default();
    let mut default = String::new();
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values: Vec<String> = values.iter().map(|it| code(it.get_name())).collect();
        if !values.is_empty() {
            let stop = if help.is_empty() { "" } else { ". " };
            let sentence = help.trim_end_matches('.');
            help = format!("{sentence}{stop}Values: {}", values.join(", "));
        }
        let defaults = argument.get_default_values().iter();
        let defaults: Vec<_> = defaults.map(|it| it.to_string_lossy()).collect();
        default = defaults.join(",");
    }
    let variable = argument.get_env().unwrap_or_default().to_string_lossy();
    format!(
        "| {} | {} | {} | {} |\n",
        code(&argument.to_string()),
        code(&variable),
        code(&default),
        cell(&help)
    )
}

/// Appends the section of `command`, followed by those of its subcommands.
fn push_section(page: &mut String, parents: &str, command: &Command) {
    let name = format!("{parents} {}", command.get_name());
    let level = "#".repeat(name.split(' ').count());
    let about = about(command);
    let usage = command.clone().render_usage();
    page.push_str(&format!(
        "\n{level} {name}\n\n{about}\n\n```text\n{usage}\n```\n"
    ));
    let rows: String = command
        .get_arguments()
        .filter(|it| !it.is_hide_set() && !["help", "version"].contains(&it.get_id().as_str()))
        .map(argument_row)
        .collect();
    if !rows.is_empty() {
        page.push_str("\n| Argument | Environment | Default | Description |\n|---|---|---|---|\n");
        page.push_str(&rows);
    }
    for subcommand in subcommands(command) {
        push_section(page, &name, subcommand);
    }
}

#[test]
fn the_help_has_one_short_line_for_each_command() {
    let text = help::grouped(Cli::command()).render_long_help().to_string();
    for command in subcommands(&Cli::command()) {
        let start = format!("\n  {} ", command.get_name());
        assert_eq!(text.matches(&start).count(), 1, "{start}");
    }
    assert!(text.lines().all(|line| line.len() <= 80), "{text}");
}

#[test]
fn the_command_line_page_is_current() {
    let mut yin = Cli::command();
    yin.build();
    let mut page = CLI_HEAD.to_owned();
    for (heading, commands) in help::groups(&yin) {
        page.push_str(&format!("\n| {heading} | |\n|---|---|\n"));
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().unwrap();
            page.push_str(&format!("| [`yin {name}`](#yin-{name}) | {about} |\n"));
        }
    }
    for command in subcommands(&yin) {
        push_section(&mut page, "yin", command);
    }
    expect_file!["../../../docs/reference/cli.md"].assert_eq(&page);
}

#[test]
fn the_cluster_settings_page_is_current() {
    let defaults = ClusterOptions::of_program();
    let mut specs: Vec<_> = specs().collect();
    specs.sort_by_key(|spec| spec.name);
    let is_community = |name| COMMUNITY.iter().any(|(_, names)| names.contains(&name));
    let mut page = SETTINGS_HEAD.to_owned();
    for spec in specs {
        let default = match SETTINGS.iter().find(|row| row.spec.name == spec.name) {
            Some(row) => defaults.value(row),
            None => spec.default.unwrap_or_default().to_owned(),
        };
        page.push_str(&format!(
            "| `{}` | {} | {} | {} | {} | {} |\n",
            spec.name,
            code(&default),
            spec.unit,
            cell(&spec.kind.range()),
            cell(spec.purpose),
            if is_community(spec.name) { "yes" } else { "" }
        ));
    }
    expect_file!["../../../docs/reference/cluster-settings.md"].assert_eq(&page);
}
