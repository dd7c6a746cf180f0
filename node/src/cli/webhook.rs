//! `yin webhook`: manages the moderation webhook and the CDN purge webhook.
use anyhow::Result;
use clap::{Args, Subcommand, ValueEnum};
use model::moderation::outbox::Hook;

use crate::admin::community::{WebhookChange, WebhookInfo};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output::{self, table};

#[derive(Debug, Subcommand)]
pub(crate) enum WebhookCommand {
    /// Lists the webhooks with their receivers and queues.
    List(AdminArgs),
    /// Sets the URL of a webhook. The first time, it prints the signing secret, which is never shown again.
    Set {
        #[command(flatten)]
        args: WebhookArgs,
        /// The URL that receives the events.
        url: String,
        /// Replaces the signing secret, and prints the new one.
        #[arg(long)]
        new_secret: bool,
    },
    /// Disables a webhook, and discards its secret and its queued events.
    Remove(WebhookArgs),
    /// Discards the oldest queued event, if the receiver will never accept it.
    Skip(WebhookArgs),
}

#[derive(Debug, Args)]
pub(crate) struct WebhookArgs {
    #[command(flatten)]
    admin: AdminArgs,
    /// The webhook.
    name: HookName,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum HookName {
    Moderation,
    Cdn,
}

pub(crate) async fn run(command: WebhookCommand) -> Result<()> {
    let (args, change) = match command {
        WebhookCommand::List(admin) => {
            let all: Vec<WebhookInfo> = client::get(&admin.data, "/webhooks").await?;
            return output::print(&admin, &all, |all| list(all));
        }
        WebhookCommand::Set {
            args,
            url,
            new_secret,
        } => (args, WebhookChange::Set { url, new_secret }),
        WebhookCommand::Remove(args) => (args, WebhookChange::Remove),
        WebhookCommand::Skip(args) => (args, WebhookChange::Skip),
    };
    let hook = match args.name {
        HookName::Moderation => Hook::Moderation,
        HookName::Cdn => Hook::Cdn,
    };
    let info: WebhookInfo = client::post(&args.admin.data, "/webhooks", &(hook, change)).await?;
    if info.secret.is_some() {
        eprintln!("give this signing secret to the receiver; it is not shown again");
    }
    output::print(&args.admin, &info, |info| match &info.secret {
        Some(secret) => secret.clone(),
        None => list(std::slice::from_ref(info)),
    })
}

fn list(all: &[WebhookInfo]) -> String {
    let header = ["webhook", "receiver", "queued", "oldest", "dropped"].map(str::to_owned);
    let rows = all.iter().map(|it| {
        [
            it.name.clone(),
            it.receiver.as_deref().unwrap_or("none").to_owned(),
            it.queued.to_string(),
            format!("{} s", it.oldest_age_s),
            it.dropped.to_string(),
        ]
    });
    table(std::iter::once(header).chain(rows))
}
