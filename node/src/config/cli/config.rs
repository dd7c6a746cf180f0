//! The command line of `yin config`.
use clap::{Args, Subcommand};

use crate::config::cli::AdminArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Lists all settings: the value that this node uses, and where it comes from.
    List(AdminArgs),
    /// Shows one setting with its default and the allowed values.
    Get {
        #[command(flatten)]
        admin: AdminArgs,
        /// For example `api.list_items_max`.
        name: String,
    },
    /// Changes a setting. Prints the old and the new value, and the nodes on which it has no effect.
    Set(ConfigSetArgs),
    /// Opens all settings in $VISUAL or $EDITOR, and applies what was changed there: all of it or nothing.
    Edit {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        note: ChangeNote,
    },
    /// Lists the latest changes with author, time and reason.
    History {
        #[command(flatten)]
        admin: AdminArgs,
        /// Only the changes of this setting.
        name: Option<String>,
        /// The most changes to list.
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Shows what differs between two revisions.
    Diff {
        #[command(flatten)]
        admin: AdminArgs,
        /// A revision, as `yin config history` shows it; 0: no setting was changed yet.
        from: u64,
        /// Default: the latest.
        to: Option<u64>,
    },
    /// Sets all settings as they were at a revision, and prints what changed.
    Rollback {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        note: ChangeNote,
        /// Default: the one before the latest change that is still in force, so each rollback goes further back.
        to: Option<u64>,
    },
    /// Prints each further change, until it is interrupted.
    Watch(AdminArgs),
    /// Shows which settings each node uses.
    Status(AdminArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigSetArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    #[command(flatten)]
    pub(crate) note: ChangeNote,
    pub(crate) name: String,
    #[arg(required_unless_present = "default")]
    pub(crate) value: Option<String>,
    /// Takes the cluster's value back, so that the default holds again.
    #[arg(long, conflicts_with = "value")]
    pub(crate) default: bool,
    /// Tries the value on this node only. The next value for all nodes ends that.
    #[arg(long, value_name = "NODE")]
    pub(crate) canary: Option<u64>,
}

/// What the history tells of a change besides its time.
#[derive(Debug, Args)]
pub(crate) struct ChangeNote {
    /// Why the setting is changed, for the history.
    #[arg(long, default_value = "")]
    pub(crate) reason: String,
    /// Default: the user of this shell.
    #[arg(long)]
    pub(crate) author: Option<String>,
}
