//! Output formats and exit codes that the commands share.
use std::io::{self, ErrorKind, IsTerminal as _, Write};
use std::process::ExitCode;

use anyhow::Result;
use clap::ValueEnum;
use comfy_table::{Table, presets};
use serde::Serialize;

use crate::cli::client::AdminArgs;

/// The exit code of a command that succeeded, but found something that needs an operator. Errors exit with 1, and
/// an invalid command line with 2.
const NEEDS_ATTENTION: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Table,
    Json,
}

/// Prints `value` to standard output: as JSON, or as the text that `table` returns.
pub(crate) fn print<T: Serialize>(
    args: &AdminArgs,
    value: &T,
    table: impl Fn(&T) -> String,
) -> Result<()> {
    let text = match args.output {
        Output::Table => escape_lines(&table(value)),
        Output::Json => escape_json(&serde_json::to_string_pretty(value)?),
    };
    Ok(write_line(io::stdout(), &text)?)
}

/// Describes an error, without the secrets and the control characters that it may quote.
pub(crate) fn error_text(error: &anyhow::Error) -> String {
    escape_lines(&api_common::redact::secrets(&format!("{error:#}")))
}

/// Escapes what JSON allows in a string, but a terminal would act on. The value stays the same.
pub(crate) fn escape_json(json: &str) -> String {
    let is_escaped = |it: char| it > '~' && is_control(it);
    replace(json, is_escaped, |it| format!("\\u{:04x}", u32::from(it)))
}

/// Escapes the characters with which a text could move the cursor, begin a line, or reverse what follows it.
fn escape(text: &str) -> String {
    replace(text, is_control, |it| it.escape_default().to_string())
}

fn escape_lines(text: &str) -> String {
    Vec::from_iter(text.split('\n').map(escape)).join("\n")
}

pub(crate) fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn replace(
    text: &str,
    is_escaped: impl Fn(char) -> bool,
    escaped: impl Fn(char) -> String,
) -> String {
    let mut result = String::with_capacity(text.len());
    for character in text.chars() {
        match is_escaped(character) {
            true => result.push_str(&escaped(character)),
            false => result.push(character),
        }
    }
    result
}

/// Returns a link that contains the secret `code`, for standard error. Unless that is a terminal, it may be a script's
/// log, so a placeholder replaces the code.
pub(crate) fn secret_link(link: &str, code: &str) -> String {
    if io::stderr().is_terminal() {
        return link.to_owned();
    }
    format!(
        "{} (replace CODE with the code)",
        link.replace(code, "CODE")
    )
}

/// Writes a line. It is no error if the reader has closed the pipe, as `head` does.
fn write_line(mut output: impl Write, text: &str) -> io::Result<()> {
    match writeln!(output, "{text}") {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

/// Returns exit code 0 if `is_healthy`, and 3 otherwise.
pub(crate) fn exit_code(is_healthy: bool) -> ExitCode {
    ExitCode::from(if is_healthy { 0 } else { NEEDS_ATTENTION })
}

/// Formats rows as columns that are two spaces apart, without borders. Cells may contain any user's text.
pub(crate) fn table(
    rows: impl IntoIterator<Item = impl IntoIterator<Item = impl AsRef<str>>>,
) -> String {
    let rows = rows
        .into_iter()
        .map(|row| Vec::from_iter(row.into_iter().map(|it| escape(it.as_ref()))));
    let mut table = Table::new();
    table.load_style(presets::NOTHING).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

pub(crate) fn gib(bytes: u64) -> String {
    #[allow(
        clippy::cast_precision_loss,
        reason = "the size is rounded to one decimal"
    )]
    let gib = bytes as f64 / (1u64 << 30) as f64;
    format!("{gib:.1} GiB")
}

/// Like [`gib`], but uses smaller units below 1 GiB.
pub(crate) fn size(bytes: u64) -> String {
    if bytes < 1 << 20 {
        format!("{} KiB", bytes >> 10)
    } else if bytes < 1 << 30 {
        format!("{} MiB", bytes >> 20)
    } else {
        gib(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_pipe_is_no_error_but_a_full_output_is() {
        let (reader, writer) = io::pipe().unwrap();
        drop(reader);
        write_line(writer, "text").unwrap();
        write_line(&mut [0; 2][..], "text").unwrap_err();
    }
}
