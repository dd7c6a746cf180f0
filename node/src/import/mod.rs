//! `yin import goyin`: brings the data of GoYin, the predecessor, into a running cluster.
//!
//! The command reads dumps or running servers ([`dump`]), puts GoYin's tables right ([`goyin`]), and sends the
//! records to the node in the order of their times ([`transfer`]). It keeps no notes of its own: the cluster
//! knows what it has, so the command can be stopped and run again.
mod dump;
mod goyin;
mod mysql_dump;
mod redis_dump;
mod report;
mod transfer;
mod video_files;

use anyhow::{Context, Result, ensure};
use model::level;

use crate::admin::client;
use crate::admin::shapes::StatusShape;
use crate::config::cli::GoyinArgs;
use crate::config::settings::environment_secret;
use crate::import::dump::Dump;
use crate::import::goyin::GoyinData;
use crate::import::report::ImportReport;
use crate::import::transfer::Transfer;
use crate::import::video_files::VideoFiles;

/// The password for `--try-login`.
const LOGIN_PASSWORD: &str = "GOYIN_LOGIN_PASSWORD";

/// Imports everything and prints what was read, taken and refused.
///
/// # Errors
/// When a source cannot be read, or the node does not answer. What was taken until then stays.
pub(crate) async fn run(flags: &GoyinArgs) -> Result<()> {
    let status: StatusShape = client::request::<(), _>(&flags.admin.data, "/status", None).await?;
    ensure!(
        status.level >= level::IMPORTS,
        "the cluster is at feature level {} and imports need {}: start this build on all nodes first",
        status.level,
        level::IMPORTS
    );
    let files = VideoFiles::open(&flags.videos)?;
    let (mysql, redis) = (flags.mysql.clone(), flags.redis.clone());
    let reading = tokio::task::spawn_blocking(move || read(&mysql, &redis));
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
    crate::print(&flags.admin, &report, ImportReport::table)
}

fn read(mysql: &[String], redis: &[String]) -> Result<GoyinData> {
    let mut data = GoyinData::default();
    for place in mysql {
        let mut dump = Dump::of_mysql(place)?;
        let read = data.read_mysql(&mut dump);
        read.with_context(|| format!("reading the MySQL dump {place}"))?;
        dump.finish()?;
    }
    for place in redis {
        let mut dump = Dump::of_redis(place)?;
        let read = data.read_redis(&mut dump);
        read.with_context(|| format!("reading the Redis dump {place}"))?;
        dump.finish()?;
    }
    Ok(data)
}
