//! The command line. Each command has one file with its flags, its requests and its output.
//!
//! `client` sends requests to a running node, whose handlers are in `admin`. `output` prints the responses.
mod backup;
pub(crate) mod bench;
mod bucket;
mod client;
mod clock;
mod config;
mod dev;
mod drain;
mod import;
mod init;
mod jobs;
mod limits;
mod log_level;
mod logs;
mod members;
mod output;
mod recover;
#[cfg(test)]
mod reference;
mod restore;
mod retire;
mod revoke;
mod show;
mod status;
mod token;
mod tokens;
mod trace;
mod traffic;
mod transfer;
mod verify;

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

use crate::cli::client::AdminArgs;
use crate::config::flags::ServeArgs;
use crate::serve::node::{self, ExitReason};

/// A short-video social backend in one binary.
#[derive(Debug, Parser)]
#[command(name = "yin", version = crate::version::VERSION.as_str(), propagate_version = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Makes a new cluster: its CA, the first node's identity, and a join token.
    Init(init::InitArgs),
    /// Runs a node: one made by `init`, one that joined before, or a new one with `--join`.
    Serve(Box<ServeArgs>),
    /// Makes a join token for more nodes (asks the running node).
    Token(token::TokenArgs),
    /// Lists the join tokens that can still be used, and withdraws tokens.
    Tokens(tokens::TokensArgs),
    /// Shows the state of this node and of the cluster; exit 3 if there is a warning.
    Status(status::StatusArgs),
    /// Lists the members as this node sees them.
    Members(AdminArgs),
    /// Lists the background jobs of this node, with their last success and last error.
    Jobs(AdminArgs),
    /// Shows what all nodes logged, by time.
    Logs(logs::LogsArgs),
    /// Shows or changes what this node logs, until it ends.
    LogLevel(log_level::LogLevelArgs),
    /// Shows where the time of slow and failed requests went, on all nodes, in the last ten minutes.
    Trace(AdminArgs),
    /// Shows when and where clients get feeds, summed over all nodes.
    Traffic(traffic::TrafficArgs),
    /// Recounts every counter and index on this node and prints the differences; exit 1 if any.
    Verify(verify::VerifyArgs),
    /// Shows what is stored: a user, a video, a conversation, or records by their key.
    #[command(subcommand)]
    Show(show::ShowCommand),
    /// Commands for the bucket that holds the videos.
    #[command(subcommand)]
    Bucket(bucket::BucketCommand),
    /// Hands leadership to another voter, after checking that it can take over.
    Transfer(transfer::TransferArgs),
    /// Stops this node without failed requests: it reports "not ready", hands over leadership, then ends.
    /// Fails if the other voters would have no majority.
    Drain(drain::DrainArgs),
    /// Removes a node from the cluster for good.
    Retire(retire::RetireArgs),
    /// Shuts out a node at once, because its key or disk may be stolen: every node rejects its certificate.
    /// Withdraws all join tokens and prints what is left to do; exit 3 if the machine may still get in.
    Revoke(revoke::RevokeArgs),
    /// Makes a backup of the running cluster, without stopping writes; `yin backup list` shows all.
    Backup(backup::BackupArgs),
    /// Founds a new cluster from a backup, or from the data directory of one stopped node.
    Restore(Box<restore::RestoreArgs>),
    /// Continues from one stopped node when most voters are lost for good: it becomes the only voter.
    Recover(recover::RecoverArgs),
    /// Shows how wrong the members' clocks are, and whether the cluster's own time follows them.
    Clock(clock::ClockArgs),
    /// Shows which clients this node's limits have refused most, lately. Can also limit this node alone.
    Limits(limits::LimitsArgs),
    /// Shows and changes the settings of the whole cluster. They are in force within 2 s, without a restart.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Brings the data of another system into this cluster.
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Measures any cluster through its public API: rates and latencies. It writes data there.
    Bench(bench::BenchArgs),
    /// Helpers for development.
    #[command(subcommand)]
    Dev(dev::DevCommand),
    /// Used by yin itself.
    #[command(subcommand, hide = true)]
    Internal(InternalCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum InternalCommand {
    /// Reads an uploaded video and draws its cover, in a confined process.
    Cover {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
}

/// What the process does when its command is done.
pub(crate) enum Next {
    Exit(ExitCode),
    /// Replaces this process by a new start. No thread of the old one survives, but a service
    /// manager still sees the same process.
    Restart,
}

/// Runs a command that needs the async runtime.
pub(crate) async fn run(command: CliCommand) -> Result<Next> {
    match command {
        CliCommand::Init(flags) => init::run(&flags)?,
        CliCommand::Serve(flags) => {
            if node::run(&flags).await? != ExitReason::Stopped {
                return Ok(Next::Restart);
            }
        }
        CliCommand::Token(flags) => token::run(&flags).await?,
        CliCommand::Tokens(flags) => tokens::run(&flags).await?,
        CliCommand::Status(flags) => return status::run(&flags).await.map(Next::Exit),
        CliCommand::Members(flags) => members::run(&flags).await?,
        CliCommand::Jobs(flags) => jobs::run(&flags).await?,
        CliCommand::Logs(flags) => logs::run(&flags).await?,
        CliCommand::LogLevel(flags) => log_level::run(&flags).await?,
        CliCommand::Trace(flags) => trace::run(&flags).await?,
        CliCommand::Traffic(flags) => traffic::run(&flags).await?,
        CliCommand::Verify(flags) => return verify::run(&flags).await.map(Next::Exit),
        CliCommand::Show(flags) => show::run(flags).await?,
        CliCommand::Bucket(flags) => bucket::run(flags).await?,
        CliCommand::Transfer(flags) => transfer::run(&flags).await?,
        CliCommand::Drain(flags) => drain::run(&flags).await?,
        CliCommand::Retire(flags) => retire::run(&flags).await?,
        CliCommand::Revoke(flags) => return revoke::run(&flags).await.map(Next::Exit),
        CliCommand::Backup(flags) => backup::run(&flags).await?,
        CliCommand::Restore(flags) => return restore::run(&flags).await.map(Next::Exit),
        CliCommand::Recover(flags) => recover::run(flags).await?,
        CliCommand::Clock(flags) => clock::run(&flags).await?,
        CliCommand::Limits(flags) => limits::run(&flags).await?,
        CliCommand::Config(flags) => config::run(&flags).await?,
        CliCommand::Import(import::ImportCommand::Goyin(flags)) => import::run(&flags).await?,
        CliCommand::Dev(dev::DevCommand::S3(flags)) => dev::run_s3(&flags).await?,
        CliCommand::Bench(_) | CliCommand::Internal(InternalCommand::Cover { .. }) => {
            unreachable!("handled before the runtime")
        }
    }
    Ok(Next::Exit(ExitCode::SUCCESS))
}
