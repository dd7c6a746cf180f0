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
mod help;
mod import;
mod init;
mod invite;
mod jobs;
mod limits;
mod local_site;
mod log_level;
mod logs;
mod members;
mod models;
mod moderation;
pub(crate) mod output;
mod recover;
#[cfg(test)]
mod reference;
mod repair;
mod restore;
mod retire;
mod revoke;
mod rollback;
mod show;
mod status;
mod token;
mod trace;
mod traffic;
mod transfer;
mod up;
mod usage;
mod user;
mod verify;
mod video;
mod webhook;

use std::process::ExitCode;

use anyhow::Result;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::cli::client::AdminArgs;
use crate::config::flags::ServeArgs;
use crate::config::settings::Config;
use crate::serve::node::{self, ExitReason};

/// A short-video social service in one binary.
#[derive(Debug, Parser)]
#[command(name = "yin", version = crate::version::VERSION.as_str(), propagate_version = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Runs a site on this machine, and creates it on first use.
    ///
    /// A new site has videos on the local disk, registration by invitation, and a link for the first admin.
    Up(Box<up::UpArgs>),
    /// Creates a cluster: its CA, its first node and a join token.
    Init(init::InitArgs),
    /// Runs a node of a cluster.
    ///
    /// The node was created by `init`, is an existing member, or is a new one with `--join`.
    Serve(Box<ServeArgs>),
    /// Creates, lists and withdraws the tokens with which nodes join.
    Token(token::TokenArgs),
    /// Manages accounts: roles, suspensions, passwords and deletion.
    #[command(subcommand)]
    User(user::UserCommand),
    /// Creates an invitation to register.
    ///
    /// Users need one while the setting `registration` is `invite`.
    Invite(invite::InviteArgs),
    /// Manages the webhooks for moderation and for purging a CDN.
    #[command(subcommand)]
    Webhook(webhook::WebhookCommand),
    /// Takes down, restores and deletes videos.
    #[command(subcommand)]
    Video(video::VideoCommand),
    /// Shows the health of this node and the cluster.
    ///
    /// Exits with 3 if there is a warning.
    Status(status::StatusArgs),
    /// Lists the nodes of the cluster, as this node sees them.
    Members(AdminArgs),
    /// Lists background jobs and media jobs.
    ///
    /// Shows the last success and the last error of each job on this node.
    Jobs(jobs::JobsArgs),
    /// Prints the logs of all nodes, merged by time.
    Logs(logs::LogsArgs),
    /// Shows this node's log filter, or changes it until a restart.
    LogLevel(log_level::LogLevelArgs),
    /// Shows the slow and failed requests of the last ten minutes.
    Trace(AdminArgs),
    /// Shows feed requests by hour and location, for all nodes.
    Traffic(traffic::TrafficArgs),
    /// Recounts every counter and index on this node.
    ///
    /// Exits with 1 if any differs.
    Verify(verify::VerifyArgs),
    /// Shows a stored user, video or conversation, or records by key.
    #[command(subcommand)]
    Show(show::ShowCommand),
    /// Manages the bucket that stores the videos.
    #[command(subcommand)]
    Bucket(bucket::BucketCommand),
    /// Transfers leadership to another voter.
    ///
    /// First checks that the voter can take over.
    Transfer(transfer::TransferArgs),
    /// Stops this node gracefully.
    ///
    /// It reports "not ready", transfers leadership and exits. Fails if the remaining voters would have no quorum.
    Drain(drain::DrainArgs),
    /// Permanently removes a node from the cluster.
    Retire(retire::RetireArgs),
    /// Locks out a stolen node, and replaces the keys that it had.
    ///
    /// Also withdraws all join tokens, and lists the remaining steps. Exits with 3 if the machine may still have access.
    Revoke(revoke::RevokeArgs),
    /// Replaces the cluster's keys after a backup has leaked.
    ///
    /// Sessions and playback continue. Asks users to set up their authenticator apps again, and lists the remaining
    /// steps. Exits with 3 if the old keys are still valid. For the disk of a node, use `yin revoke`.
    RotateKeys(AdminArgs),
    /// Creates an online backup, or lists backups.
    Backup(backup::BackupArgs),
    /// Creates a new cluster from a backup or a stopped node's data.
    Restore(Box<restore::RestoreArgs>),
    /// Rebuilds a stopped single node that has corrupt data.
    ///
    /// Uses its intact state, log, snapshot or backup. Shows the plan and any loss first, and deletes nothing. Exits
    /// with 3 if the plan was not carried out.
    Repair(repair::RepairArgs),
    /// Repeats later removals in an older copy of a single node's data.
    ///
    /// Reads the deletions, restrictions and revocations from the backup location. A node does this by itself when it
    /// starts. Use the command before you start the previous release, or to choose what is repeated.
    Rollback(rollback::RollbackArgs),
    /// Makes one stopped node the only voter after a quorum is lost.
    ///
    /// Use it only if the loss is permanent.
    Recover(recover::RecoverArgs),
    /// Compares the clocks of the nodes with cluster time.
    Clock(clock::ClockArgs),
    /// Shows rate-limited clients, or tightens this node's limits.
    Limits(limits::LimitsArgs),
    /// Shows and changes cluster settings.
    ///
    /// Changes take effect within 2 s, without a restart.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Imports data from another system.
    #[command(subcommand)]
    Import(import::ImportCommand),
    /// Installs the models for automatic captions.
    ///
    /// The node also needs `whisper-cli` of whisper.cpp, and a restart.
    Models(models::ModelsArgs),
    /// Measures throughput and latency; writes test data to the cluster.
    Bench(bench::BenchArgs),
    /// Runs an S3 server for development.
    #[command(subcommand)]
    Dev(dev::DevCommand),
    /// Prints a completion script for a shell.
    ///
    /// For bash, add `source <(yin completion bash)` to ~/.bashrc; likewise for zsh, after `compinit`. For fish, run
    /// `yin completion fish > ~/.config/fish/completions/yin.fish`.
    Completion { shell: clap_complete::Shell },
    /// Internal commands.
    #[command(subcommand, hide = true)]
    Internal(InternalCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum InternalCommand {
    /// Validates an uploaded video and extracts its cover, in a sandboxed process.
    Cover {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<std::ffi::OsString>,
    },
}

/// What the process does when its command is done.
pub(crate) enum Next {
    Exit(ExitCode),
    /// Re-executes the program. No thread survives, but the service manager still sees the same process id.
    Restart,
}

impl Cli {
    /// Parses the arguments of this process. The error may also be the requested help.
    pub(crate) fn from_arguments() -> Result<Self, clap::Error> {
        let yin = local_site::as_default(Self::command());
        crate::config::variables::inspect(&yin);
        let matches = help::grouped(usage::without_variable_values(yin)).try_get_matches();
        Self::from_arg_matches(&matches.map_err(usage::without_values)?)
    }
}

/// Runs a command that needs the async runtime.
pub(crate) async fn run(command: CliCommand) -> Result<Next> {
    match command {
        CliCommand::Init(flags) => init::run(&flags)?,
        CliCommand::Up(flags) => return serve(up::prepare(*flags)?).await,
        CliCommand::Serve(flags) => {
            crate::config::variables::check_serve()?;
            return serve(Config::load(&flags)?).await;
        }
        CliCommand::Token(flags) => token::run(flags).await?,
        CliCommand::User(command) => user::run(&command).await?,
        CliCommand::Video(command) => video::run(&command).await?,
        CliCommand::Status(flags) => return status::run(&flags).await.map(Next::Exit),
        CliCommand::Invite(flags) => invite::run(&flags).await?,
        CliCommand::Webhook(command) => webhook::run(command).await?,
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
        CliCommand::RotateKeys(flags) => return revoke::rotate_keys(&flags).await.map(Next::Exit),
        CliCommand::Backup(flags) => backup::run(&flags).await?,
        CliCommand::Restore(flags) => return restore::run(&flags).await.map(Next::Exit),
        CliCommand::Repair(flags) => return repair::run(flags).await.map(Next::Exit),
        CliCommand::Rollback(flags) => rollback::run(&flags).await?,
        CliCommand::Recover(flags) => recover::run(flags).await?,
        CliCommand::Clock(flags) => clock::run(&flags).await?,
        CliCommand::Limits(flags) => limits::run(&flags).await?,
        CliCommand::Config(flags) => config::run(&flags).await?,
        CliCommand::Import(import::ImportCommand::Goyin(flags)) => import::run(&flags).await?,
        CliCommand::Models(flags) => models::run(&flags).await?,
        CliCommand::Dev(dev::DevCommand::S3(flags)) => dev::run_s3(&flags).await?,
        CliCommand::Completion { shell } => help::print_completion(Cli::command(), shell)?,
        CliCommand::Bench(_) | CliCommand::Internal(InternalCommand::Cover { .. }) => {
            unreachable!("handled before the runtime")
        }
    }
    Ok(Next::Exit(ExitCode::SUCCESS))
}

async fn serve(config: Config) -> Result<Next> {
    Ok(match node::run(config).await? {
        ExitReason::Stopped => Next::Exit(ExitCode::SUCCESS),
        ExitReason::Corrupt | ExitReason::Moved => Next::Restart,
    })
}
