//! What `yin up` adds to `yin serve`: it initialises the data directory, applies the settings of a public site, and
//! prints the link that creates the first admin. Each step is skipped if an earlier run has done it.
use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use api::codes;
use model::account::registration::{self, CreateInvitation};
use model::cluster::setting::{self, ChangeSettings, SettingEdit};
use model::cluster::site;
use model::engine::command::{Operation, Reply};
use model::engine::level;
use raft::interface::Consistency;
use raft::replica::Replica;
use ring::hmac;
use yin_data::bucket::local;
use yin_data::bucket::local::VideoPlace;
use yin_data::directory::{DataDirectory, RESTORING, is_there, repair_advice};

use crate::config::cluster_settings::PUBLIC_PRESET;
use crate::config::settings::Config;
use crate::membership::init;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The first admin's link is valid for this long after the latest start.
const LINK_LIFETIME_H: u64 = 24;
const CLOSED: &str = "Only its members can watch.\n";
const PUBLIC: &str = "Anybody can watch, in spite of --members-only, because the site was made public. To close it, run \
    `yin config set site.access members`.\n";

/// Creates a cluster in a new data directory. Its videos are stored there, unless the settings name a bucket.
///
/// # Errors
/// When the directory is in use or cannot be written, or its videos are in a bucket that is not named.
pub(crate) fn initialise(config: &Config) -> Result<()> {
    let directory = DataDirectory::lock(&config.data)?;
    if !config.cluster.join.is_empty() {
        if directory.identity()?.is_some() || directory.next_identity()?.is_some() {
            return Ok(());
        }
        ensure!(
            config.s3.is_named(),
            "a node that joins needs the cluster's bucket: name it with --s3-endpoint and --s3-bucket"
        );
        return directory.check_unused();
    }
    let shown = config.data.display();
    let is_established = match directory.identity()? {
        Some(identity) => identity.is_established || directory.pending_bootstrap()?.is_none(),
        None if directory.next_identity()?.is_some() => true,
        None => {
            ensure!(
                directory.pending_join()?.is_none() && !is_there(&config.data.join(RESTORING))?,
                "{shown} holds an interrupted join or restore: repeat that command, or choose another directory"
            );
            drop(directory);
            // Nobody learns the join token.
            init::create_cluster(&config.data, &config.cluster.zone, 1, 1)?;
            return initialise(config);
        }
    };
    if config.s3.is_named() && !is_established {
        // An earlier run without a bucket may have failed before it stored anything.
        return directory.remove(local::FILE);
    }
    if config.s3.is_named() || VideoPlace::read(&directory)?.is_some() {
        return Ok(());
    }
    ensure!(
        !is_established || !VideoPlace::is_local(&directory),
        "{shown} has videos, but no videos.json: {}",
        repair_advice(&config.data)
    );
    ensure!(
        !is_established,
        "{shown} has no videos of its own: name its bucket with --s3-endpoint and --s3-bucket. To do without the \
         bucket, restore a backup into a new directory with --with-blobs"
    );
    VideoPlace::set_local(&directory)
}

/// Sets up a site that has no users yet, and prints its address. Must run before clients are served, because
/// registration is open by default.
pub(crate) async fn welcome(
    config: &Config,
    directory: &DataDirectory,
    replica: &Replica,
    http: SocketAddr,
) -> Result<()> {
    let scheme = if config.https.is_set() { "s" } else { "" };
    let url = config.api.public_url.clone();
    let url = url.unwrap_or_else(|| match http.ip().is_unspecified() {
        true => format!("http{scheme}://localhost:{}", http.port()),
        false => format!("http{scheme}://{http}"),
    });
    let mut text = format!("\nYour site is at {url}\n");
    // A node of a larger cluster must be able to start without a quorum.
    let is_alone = config.cluster.join.is_empty() && replica.status().addresses.len() <= 1;
    if config.is_members_only {
        text += close(replica, is_alone).await.context(
            "--members-only could not close the site: start without it, and run `yin config set site.access members` \
             once all nodes run this release",
        )?;
    } else if is_alone
        && site::is_members_only(&replica.read(Consistency::Local, TIMEOUT).await?.view)?
    {
        text += CLOSED;
    }
    if is_alone {
        let code = set_up(directory, replica).await;
        if let Some(code) = code.context("setting up the site")? {
            text += &format!(
                "Create its first admin with this link. It works once, within {LINK_LIFETIME_H} hours; \
                 a restart extends that time:\n\n    {}&admin\n",
                codes::invitation_link(&url, &code)
            );
        }
    }
    let data = std::path::absolute(&config.data)?;
    text += &format!(
        "\nIts data directory, for commands such as `yin status`: --data {}\n",
        data.display()
    );
    // Not logged, because log files are collected.
    writeln!(std::io::stdout(), "{text}").context("printing the site's address")
}

/// Closes the site unless somebody has decided who can watch. Returns a line that says who can.
async fn close(replica: &Replica, is_alone: bool) -> Result<&'static str> {
    let name = site::ACCESS.name;
    // The local state may lag behind the log after a crash.
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        let view = replica.read(consistency, TIMEOUT).await?.view;
        if site::is_members_only(&view)? {
            return Ok(CLOSED);
        }
        if setting::revision_of(&view, name)? > 0
            && (!is_alone || consistency != Consistency::Local)
        {
            return Ok(PUBLIC);
        }
    }
    if is_alone {
        // No other build has to support the level.
        propose(replica, level::raise(level::LATEST)).await?;
    }
    let change = ChangeSettings {
        author: "yin up".to_owned(),
        ..ChangeSettings::one(name, site::MEMBERS, 0)
    };
    propose(replica, change.into()).await?;
    Ok(CLOSED)
}

/// Returns the code of the first admin's invitation; `None` if the site has users, or needs no invitations.
async fn set_up(directory: &DataDirectory, replica: &Replica) -> Result<Option<String>> {
    // The local state may lag behind the log after a crash.
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        if registration::has_users(&replica.read(consistency, TIMEOUT).await?.view)? {
            return Ok(None);
        }
    }
    let view =
        || async { anyhow::Ok(replica.read(Consistency::Linearizable, TIMEOUT).await?.view) };
    let stored = setting::stored(&view().await?)?;
    let mut edits = Vec::new();
    for (name, value) in PUBLIC_PRESET {
        let name = name.to_owned();
        let value = value.to_owned();
        let seen = 0;
        // A value that the operator has set or reset stays.
        if !stored.contains_key(&name) {
            edits.push(SettingEdit { name, value, seen });
        }
    }
    if !edits.is_empty() {
        let change = ChangeSettings {
            edits,
            author: "yin up".to_owned(),
            reason: setting::PRESET_REASON.to_owned(),
        };
        propose(replica, Operation::ChangeSettings(change)).await?;
    }
    if site::value(&view().await?, &site::REGISTRATION)?.as_deref() != Some("invite") {
        tracing::warn!(
            "there is no link for the first admin, because the setting `registration` is not `invite`: sign up, \
             and run `yin user role NAME admin`"
        );
        return Ok(None);
    }
    // Every run derives the same code, so there is only one link.
    let unsealed = directory.unseal(&view().await?)?;
    let (_, secret) = unsealed.context("seal.json is missing or corrupt")?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, &secret.0);
    let tag = hmac::sign(&key, registration::FIRST_ADMIN.as_bytes());
    let code = hex::encode_upper(&tag.as_ref()[..12]);
    let invitation = CreateInvitation {
        code: codes::hash(&code),
        uses: 1,
        lifetime_ms: LINK_LIFETIME_H * 3_600_000,
        note: registration::FIRST_ADMIN.to_owned(),
        is_operator: true,
        follows: false,
    };
    propose(replica, invitation.into()).await?;
    Ok(Some(code))
}

async fn propose(replica: &Replica, operation: Operation) -> Result<()> {
    match replica.propose(operation, TIMEOUT).await? {
        Reply::Rejected(rejection) => bail!("{rejection}"),
        _ => Ok(()),
    }
}
