//! Keeps the values of arguments and variables out of the help and of usage errors. Any of them may be a secret.
use api_common::redact;
use clap::Command;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Makes the help name each variable without its value.
pub(super) fn without_variable_values(command: Command) -> Command {
    let command = command.mut_args(|argument| argument.hide_env_values(true));
    command.mut_subcommands(without_variable_values)
}

/// Hides the value that an error repeats. The error still names the flag, and what it accepts.
pub(super) fn without_values(mut error: Error) -> Error {
    let context = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    let Some(ContextValue::String(given)) = error.get(context) else {
        return error;
    };
    let is_name = context == ContextKind::InvalidSubcommand
        || (context == ContextKind::InvalidArg && given.starts_with('-'));
    let is_shown = match is_name {
        true => redact::name(given) == given,
        // That means a missing value.
        false => given.is_empty(),
    };
    if !is_shown {
        error.insert(context, ContextValue::String(redact::HIDDEN.to_owned()));
        // Such a tip repeats the argument.
        error.remove(ContextKind::Suggested);
    }
    error
}
