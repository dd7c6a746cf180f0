//! The `yin` binary: sets up logging and the async runtime, runs a command, and exits or restarts.
mod acme;
mod admin;
mod cli;
mod config;
mod import;
mod membership;
mod rpc;
mod serve;
mod settings;
mod telemetry;
mod version;

use std::io::IsTerminal as _;
use std::os::unix::process::CommandExt as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use yin_data::permissions;

use crate::cli::{Cli, CliCommand, InternalCommand, Next};
use crate::config::variables;
use crate::telemetry::pprof::sampler;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// How long an exiting process waits for its log lines to be written.
const LOG_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    #[allow(unsafe_code, reason = "the environment cannot be changed safely")]
    // SAFETY: no other thread has been started yet.
    unsafe {
        config::source::unset_empty_variables();
    }
    permissions::restrict_new_files();
    let cli = match Cli::from_arguments() {
        Ok(cli) => cli,
        Err(error) => return explain_usage(&error),
    };
    // The child must not start threads before it is sandboxed.
    if let CliCommand::Internal(InternalCommand::Cover { arguments }) = cli.command {
        return media::worker::child_main(arguments.into_iter());
    }
    // The benchmark needs neither this runtime nor logs.
    if let CliCommand::Bench(flags) = &cli.command {
        return exit_code(cli::bench::run(flags).map(|()| ExitCode::SUCCESS), false);
    }
    let is_server = matches!(
        cli.command,
        CliCommand::Up(_) | CliCommand::Serve(_) | CliCommand::Dev(_)
    );
    #[expect(deprecated, reason = "see `rustls` in the workspace's Cargo.toml")]
    rustls::crypto::ring::default_provider()
        .install_default()
        .expect("no other TLS provider is installed");
    let (logs, runtime) = match (telemetry::logs(), tokio::runtime::Runtime::new()) {
        (Ok(logs), Ok(runtime)) => (logs, runtime),
        (Err(error), _) | (_, Err(error)) => {
            eprintln!("error: starting threads: {error}");
            return ExitCode::FAILURE;
        }
    };
    name_unknown_variables(is_server);
    let result = telemetry::filter().and_then(|_| runtime.block_on(cli::run(cli.command)));
    let result = result.and_then(|next| match next {
        Next::Exit(code) => Ok(code),
        Next::Restart => {
            logs.flush(LOG_FLUSH_TIMEOUT);
            Err(restart()).context("restarting the process")
        }
    });
    let code = exit_code(result, is_server);
    logs.flush(LOG_FLUSH_TIMEOUT);
    code
}

/// A command omits those that resemble no setting, which a platform may set for every command.
fn name_unknown_variables(is_server: bool) {
    if is_server {
        variables::notes().for_each(|note| tracing::info!("{note}"));
    } else {
        variables::likely_mistakes().for_each(|note| eprintln!("note: {note}"));
    }
}

/// Prints help or a usage error. A server without a terminal logs the error instead.
fn explain_usage(error: &clap::Error) -> ExitCode {
    let command = std::env::args_os().nth(1).unwrap_or_default();
    let is_server = command == "up" || command == "serve" || command == "dev";
    if !is_server || !error.use_stderr() || std::io::stderr().is_terminal() {
        error.exit();
    }
    if let Ok(logs) = telemetry::logs() {
        let text = error.to_string();
        tracing::error!(target: "fatal", "{}", text.trim_start_matches("error: ").trim_end());
        logs.flush(LOG_FLUSH_TIMEOUT);
    }
    ExitCode::from(2)
}

/// Re-executes this program. Returns only on failure.
fn restart() -> std::io::Error {
    // If the file was replaced meanwhile, `/proc/self/exe` still leads to the running program.
    let program = std::env::current_exe().and_then(|path| path.canonicalize());
    let program = program.unwrap_or_else(|_| "/proc/self/exe".into());
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "yin".into());
    // A profiling timer survives `exec`, and its signal would kill the new program.
    sampler::halt();
    std::process::Command::new(program)
        .arg0(name)
        .args(arguments)
        .exec()
}

/// Returns the exit code, and prints the error, if any. A server without a terminal logs it instead.
fn exit_code(result: Result<ExitCode>, is_server: bool) -> ExitCode {
    result.unwrap_or_else(|error| {
        let error = permissions::with_user_id(cli::output::error_text(&error));
        if is_server && !std::io::stderr().is_terminal() {
            tracing::error!(target: "fatal", "{error}");
        } else {
            eprintln!("error: {error}");
        }
        ExitCode::FAILURE
    })
}
