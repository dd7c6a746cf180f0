//! `yin`: the only binary. It starts and stops the parts of a node in order, and runs the other
//! commands.
mod admin;
mod backup;
mod bench;
mod config;
mod data;
mod import;
mod log_writer;
mod logs;
mod membership;
mod metric_table;
mod pprof;
mod process_metrics;
mod random;
mod serve;
mod telemetry;
mod traces;
mod traffic;

use std::io::IsTerminal as _;
use std::os::unix::process::CommandExt as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Parser as _;
use serde::Serialize;

use crate::admin::blobs::{self, BlobsShape};
use crate::admin::shapes::{MemberShape, StatusShape, VerifyShape};
use crate::admin::{
    client, clocks, cluster_config, drain, limits, retire, revoke, show, table, tokens, transfer,
};
use crate::backup::restore;
use crate::config::cli::{
    AdminArgs, BucketCommand, Cli, CliCommand, DevCommand, DevS3Args, ImportCommand,
    InternalCommand, Output, StatusArgs,
};
use crate::config::settings;
use crate::data::permissions;
use crate::membership::{init, recover};
use crate::pprof::sampler;
use crate::serve::node::{self, ExitReason};
use crate::serve::signals;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// How long the process waits at its end until its last log lines were read.
const LAST_LINES: Duration = Duration::from_secs(1);
/// The exit code of `yin status`, `yin restore` and `yin revoke` when something needs an operator. 1 is for all
/// errors, and 2 for a wrong command line.
const NOT_WELL: u8 = 3;

fn main() -> ExitCode {
    permissions::restrict_new_files();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return explain_usage(&error),
    };
    // The confined child must not start threads before it is confined.
    if let CliCommand::Internal(InternalCommand::Cover { arguments }) = cli.command {
        return media::worker::child_main(arguments.into_iter());
    }
    // The benchmark needs neither this runtime nor logs.
    if let CliCommand::Bench(flags) = &cli.command {
        return ended(bench::run(flags).map(|()| ExitCode::SUCCESS), false);
    }
    let is_server = matches!(cli.command, CliCommand::Serve(_) | CliCommand::Dev(_));
    rustls::crypto::ring::default_provider()
        .install_default()
        .expect("nothing else installs a TLS provider");
    let (logs, runtime) = match (telemetry::logs(), tokio::runtime::Runtime::new()) {
        (Ok(logs), Ok(runtime)) => (logs, runtime),
        (Err(error), _) | (_, Err(error)) => {
            eprintln!("error: starting threads: {error}");
            return ExitCode::FAILURE;
        }
    };
    let result = telemetry::filter().and_then(|_| runtime.block_on(run(cli.command)));
    let result = result.and_then(|next| match next {
        Next::Exit(code) => Ok(code),
        Next::Restart => {
            logs.flush(LAST_LINES);
            Err(restart()).context("starting anew")
        }
    });
    let code = ended(result, is_server);
    logs.flush(LAST_LINES);
    code
}

/// Prints help, or what is wrong with the command line and the environment. For a server that no terminal
/// shows, this is a line of its log.
fn explain_usage(error: &clap::Error) -> ExitCode {
    let command = std::env::args_os().nth(1).unwrap_or_default();
    let is_server = command == "serve" || command == "dev";
    if !is_server || !error.use_stderr() || std::io::stderr().is_terminal() {
        error.exit();
    }
    if let Ok(logs) = telemetry::logs() {
        let text = error.to_string();
        tracing::error!(target: "fatal", "{}", text.trim_start_matches("error: ").trim_end());
        logs.flush(LAST_LINES);
    }
    ExitCode::from(2)
}

/// What the process does when its command is done.
enum Next {
    Exit(ExitCode),
    /// Replaces this process by a new start. No thread of the old one survives, but a service
    /// manager still sees the same process.
    Restart,
}

/// Replaces this program by itself. Returns only if that fails.
fn restart() -> std::io::Error {
    // If the file was replaced meanwhile, `/proc/self/exe` still leads to the running program.
    let program = std::env::current_exe().and_then(|path| path.canonicalize());
    let program = program.unwrap_or_else(|_| "/proc/self/exe".into());
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "yin".into());
    // The timer of a running profile would go on, and end the new program.
    sampler::halt();
    std::process::Command::new(program)
        .arg0(name)
        .args(arguments)
        .exec()
}

/// Says why a command failed. For a server, this is a line of its log, which collectors and the journal read.
fn ended(result: Result<ExitCode>, is_server: bool) -> ExitCode {
    result.unwrap_or_else(|error| {
        if is_server && !std::io::stderr().is_terminal() {
            tracing::error!(target: "fatal", "{error:#}");
        } else {
            eprintln!("error: {error:#}");
        }
        ExitCode::FAILURE
    })
}

async fn run(command: CliCommand) -> Result<Next> {
    match command {
        CliCommand::Init(flags) => init::run(&flags)?,
        CliCommand::Serve(flags) => {
            if node::run(&flags).await? != ExitReason::Stopped {
                return Ok(Next::Restart);
            }
        }
        CliCommand::Token(flags) => tokens::run_make(&flags).await?,
        CliCommand::Tokens(flags) => tokens::run_list(&flags).await?,
        CliCommand::Status(flags) => return status(&flags).await,
        CliCommand::Members(args) => {
            let members: Vec<MemberShape> = get(&args, "/members").await?;
            print(&args, &members, |members| table::members(members))?;
        }
        CliCommand::Logs(flags) => logs::command::run(&flags).await?,
        CliCommand::LogLevel(flags) => logs::command::run_level(&flags).await?,
        CliCommand::Trace(args) => admin::traces::run(&args).await?,
        CliCommand::Traffic(flags) => admin::traffic::run(&flags).await?,
        CliCommand::Verify(flags) if flags.blobs => {
            let report: BlobsShape = client::recount(&flags.admin.data, "/verify/blobs").await?;
            print(&flags.admin, &report, blobs::table)?;
            if report.missing_count > 0 {
                return Ok(Next::Exit(ExitCode::FAILURE));
            }
        }
        CliCommand::Verify(flags) => {
            let report: VerifyShape = client::recount(&flags.admin.data, "/verify").await?;
            print(&flags.admin, &report, table::verify)?;
            if report.difference_count > 0 {
                return Ok(Next::Exit(ExitCode::FAILURE));
            }
        }
        CliCommand::Show(command) => show::run(command).await?,
        CliCommand::Bucket(BucketCommand::Claim {
            admin,
            old_names,
            force,
        }) => {
            let path = format!("/bucket/claim?force={force}");
            client::request::<_, ()>(&admin.data, &path, Some(&old_names)).await?;
            print(&admin, &(), |()| blobs::claimed(old_names))?;
        }
        CliCommand::Transfer(flags) => transfer::run(&flags).await?,
        CliCommand::Drain(flags) => drain::run(&flags).await?,
        CliCommand::Retire(flags) => retire::run(&flags).await?,
        CliCommand::Revoke(flags) => {
            if !revoke::run(&flags).await? {
                return Ok(Next::Exit(ExitCode::from(NOT_WELL)));
            }
        }
        CliCommand::Limits(args) => limits::run(&args).await?,
        CliCommand::Config(command) => cluster_config::run(&command).await?,
        CliCommand::Recover(flags) => recover::run(&flags).await?,
        CliCommand::Backup(flags) => backup::client::run(&flags).await?,
        CliCommand::Restore(flags) => {
            if !restore::run(&flags).await? {
                return Ok(Next::Exit(ExitCode::from(NOT_WELL)));
            }
        }
        CliCommand::Clock(flags) => clocks::run(&flags).await?,
        CliCommand::Import(ImportCommand::Goyin(flags)) => import::run(&flags).await?,
        CliCommand::Dev(DevCommand::S3(flags)) => dev_s3(&flags).await?,
        CliCommand::Bench(_) | CliCommand::Internal(InternalCommand::Cover { .. }) => {
            unreachable!("handled before the runtime")
        }
    }
    Ok(Next::Exit(ExitCode::SUCCESS))
}

async fn status(flags: &StatusArgs) -> Result<Next> {
    let is_well = if flags.ready {
        let readiness = client::readiness(&flags.admin.data).await?;
        print(&flags.admin, &readiness, table::readiness)?;
        readiness.ready
    } else {
        let status: StatusShape = get(&flags.admin, "/status").await?;
        print(&flags.admin, &status, table::status)?;
        status.warnings.is_empty()
    };
    let code = if is_well { 0 } else { NOT_WELL };
    Ok(Next::Exit(ExitCode::from(code)))
}

async fn get<T: serde::de::DeserializeOwned>(args: &AdminArgs, path: &str) -> Result<T> {
    client::request(&args.data, path, None::<&()>).await
}

fn print<T: Serialize>(args: &AdminArgs, value: &T, table: impl Fn(&T) -> String) -> Result<()> {
    match args.output {
        Output::Table => println!("{}", table(value)),
        Output::Json => println!("{}", serde_json::to_string_pretty(value)?),
    }
    Ok(())
}

async fn dev_s3(flags: &DevS3Args) -> Result<()> {
    signals::outlive_hangups()?;
    let secret = |name: &str| -> Result<String> {
        settings::environment_secret(name, None)?
            .with_context(|| format!("set {name} (or {name}_FILE) to the key clients will use"))
    };
    let server = dev_s3::Server::start(dev_s3::Options {
        listen: flags.listen,
        dir: flags.dir.clone(),
        access_key: secret("YIN_S3_ACCESS_KEY")?,
        secret_key: secret("YIN_S3_SECRET_KEY")?,
        buckets: flags.bucket.clone(),
        ..Default::default()
    })
    .await
    .context("starting the S3 server")?;
    tracing::info!(address = %server.addr, dir = %flags.dir.display(), "S3 is up");
    signals::signalled().await;
    server.shutdown().await;
    Ok(())
}
