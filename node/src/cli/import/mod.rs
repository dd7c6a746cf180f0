//! `yin import`: sends the data of another system to a running cluster, and prints a report.
mod transfer;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use yin_data::secrets::environment_secret;

use crate::admin::protocol::StatusResponse;
use crate::cli::client::{self, AdminArgs};
use crate::cli::import::transfer::Transfer;
use crate::cli::output::{self, table};
use crate::import;
use crate::import::report::ImportReport;
use crate::import::video_files::VideoFiles;

/// The password for `--try-login`.
const LOGIN_PASSWORD: &str = "GOYIN_LOGIN_PASSWORD";

/// The maximum number of notes below the table. The last line counts the rest.
const NOTES_MAX: usize = 100;

#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Imports GoYin's users, videos, comments, likes, follows and messages. Can be repeated at any time; records
    /// that were already imported are skipped.
    Goyin(GoyinArgs),
}

#[derive(Debug, Args)]
pub(crate) struct GoyinArgs {
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
    /// GoYin's MySQL data: a `mysqldump` file, `-` for standard input, or `mysql://USER@HOST:PORT/DATABASE` with
    /// the password in MYSQL_PWD. May be repeated.
    #[arg(long, required = true)]
    pub(crate) mysql: Vec<String>,
    /// GoYin's Redis data, which is authoritative for follows: its `dump.rdb`, `-`, or `redis://HOST:PORT` with
    /// the password in REDISCLI_AUTH. May be repeated.
    #[arg(long)]
    pub(crate) redis: Vec<String>,
    /// GoYin's videos: a copy of its bucket in a directory, or `http://HOST:PORT/BUCKET` with the keys in
    /// GOYIN_S3_ACCESS_KEY and GOYIN_S3_SECRET_KEY.
    #[arg(long)]
    pub(crate) videos: String,
    /// GoYin's password salt: `mysql.salt` of its user service, in Nacos. If the salt was ever changed, repeat the
    /// flag with the old value.
    #[arg(long, required = true)]
    pub(crate) salt: Vec<String>,
    /// Verifies the salt with this GoYin user's password, from GOYIN_LOGIN_PASSWORD, before writing anything.
    #[arg(long, value_name = "NAME")]
    pub(crate) try_login: Option<String>,
}

/// Imports all records and prints a report.
///
/// # Errors
/// When a source cannot be read, or the node does not respond. Records imported until then are kept.
pub(crate) async fn run(flags: &GoyinArgs) -> Result<()> {
    // Fails early if the node is not running.
    client::get::<StatusResponse>(&flags.admin.data, "/status").await?;
    let files = VideoFiles::open(&flags.videos)?;
    let mysql = flags.mysql.clone();
    let redis = flags.redis.clone();
    let reading = tokio::task::spawn_blocking(move || import::read(&mysql, &redis));
    let data = reading.await.context("reading GoYin's data")??;
    if let Some(name) = &flags.try_login {
        let password = environment_secret(LOGIN_PASSWORD, None)?;
        let password =
            password.with_context(|| format!("set {LOGIN_PASSWORD} to the password of {name}"))?;
        data.check_login(name, &password, &flags.salt)?;
    }
    let transfer = Transfer {
        node: &flags.admin.data,
        salts: &flags.salt,
        files: &files,
    };
    let report = transfer.run(data).await?;
    output::print(&flags.admin, &report, text)
}

fn text(report: &ImportReport) -> String {
    let header = [
        "",
        "read",
        "imported",
        "already present",
        "skipped",
        "reason",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    for tally in &report.tallies {
        let left_out: u64 = tally.rejected.values().sum();
        let mut reasons = tally
            .rejected
            .iter()
            .map(|(cause, count)| format!("{count}: {cause}"));
        let numbers = [tally.read, tally.taken, tally.known, left_out].map(|it| it.to_string());
        let [read, taken, known, left_out] = numbers;
        let first = reasons.next().unwrap_or_default();
        rows.push([tally.noun.to_owned(), read, taken, known, left_out, first]);
        for reason in reasons {
            rows.push(["", "", "", "", "", &reason].map(str::to_owned));
        }
    }
    // Above the table, because there may be thousands.
    let left_out = report.tallies.iter().flat_map(|tally| &tally.left_out);
    let mut lines: Vec<String> = left_out.map(|it| format!("skipped: {it}")).collect();
    lines.push(table(rows));
    let mut text = lines.join("\n");
    for tally in report.tallies.iter().filter(|tally| tally.late > 0) {
        text.push_str(&format!(
            "\nnote: {} {} have a later date than in GoYin, because newer ones already existed",
            tally.late, tally.noun
        ));
    }
    // Those about whole tables come after those about single users.
    let (earlier, last) = report
        .notes
        .split_at(report.notes.len().saturating_sub(NOTES_MAX));
    for note in last {
        text.push_str(&format!("\nnote: {note}"));
    }
    if !earlier.is_empty() {
        text.push_str(&format!("\nand {} more notes, above", earlier.len()));
    }
    text
}
