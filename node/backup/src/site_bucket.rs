//! Decides whether this node's bucket is the site's, and not an empty one or a copy.
//!
//! Names prove nothing, because nodes may reach one bucket at different endpoints. So at each start, a node asks a
//! confirmed peer to write a new mark, and looks for it in its own bucket. Later, it looks for each new mark in the
//! log. Only confirmed nodes write marks, so a wrong node cannot make a right one look wrong, even as the leader.
//!
//! If no peer is confirmed, the node with the lowest id among those with unchanged settings keeps its bucket, and the
//! others ask it for a mark. If all members have changed their settings, as in a planned change or a new site, the
//! leader adopts its own. For the reasons, see
//! `docs/decisions/0040-cluster-deletes-only-blobs-that-it-provably-owns.md`.
mod witness;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use api_video::upload::sweeper::Sweeper;
use futures_util::future::BoxFuture;
use gossip::members::MemberList;
use jobs::{Job, Progress, Spec};
use model::cluster::bucket::{self, Mark};
use raft::interface::{Consistency, Role};
use raft::replica::Replica;
use storage::blob;
use storage::state::SharedView;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use transport::network::{Network, PeerId};
use yin_data::bucket::MonitoredBucket;
use yin_data::bucket::standing::Standing;
use yin_data::directory::DataDirectory;

use self::witness::Survey;
use crate::videos;

const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a question may stay open before the node warns, and rejects uploads without waiting.
const OPEN_MAX: Duration = Duration::from_secs(10);
/// The pause between checks during that time.
const RETRY_AFTER: Duration = Duration::from_millis(300);
/// How long a node with unchanged settings waits for a peer to confirm its bucket first. The peer may lack a leader.
const DEFER_MAX: Duration = Duration::from_secs(5);

/// The parts of a node that compare its bucket with those of its peers.
#[derive(Clone)]
pub struct SiteBucket {
    bucket: MonitoredBucket,
    directory: Arc<DataDirectory>,
    /// Uses the bucket whatever its standing is.
    sweeper: Sweeper,
    network: Arc<dyn Network>,
}

enum Verdict {
    /// The bucket is the site's.
    Same,
    /// This peer has a mark that the bucket lacks.
    Other(PeerId),
    /// No node uses the site's former bucket, but this one lacks the file with this key.
    Incomplete(String),
    /// Undecided, for this reason.
    Open(String),
}

/// An audit that found no file missing.
#[derive(PartialEq, Eq)]
struct CompleteAudit {
    /// The latest mark in the log at that time.
    latest: Option<Mark>,
}

struct Check {
    site: SiteBucket,
    members: watch::Receiver<Arc<MemberList>>,
    /// Whether an operator has declared that silent members and missing files do not matter.
    is_forced: bool,
    /// The latest mark that was found in the bucket.
    found: Option<Mark>,
    /// The file that prevented the latest adoption.
    missing: Option<String>,
    audited: Option<CompleteAudit>,
    /// When this node first waited for a peer to confirm its bucket.
    deferred_at: Option<Instant>,
    /// Since when checks have ended without a decision.
    open_since: Option<Instant>,
}

impl SiteBucket {
    /// `cluster` is the cluster's id.
    pub fn new(
        cluster: &str,
        replica: &Replica,
        bucket: &MonitoredBucket,
        directory: Arc<DataDirectory>,
        network: Arc<dyn Network>,
    ) -> Self {
        let sweeper = Sweeper {
            blobs: bucket.unguarded.clone(),
            ..bucket.sweeper(cluster, replica, Duration::MAX)
        };
        Self {
            bucket: bucket.clone(),
            directory,
            sweeper,
            network,
        }
    }

    /// Returns the job that keeps the bucket's [`Standing`] current.
    pub fn job(self, members: watch::Receiver<Arc<MemberList>>) -> Box<dyn Job> {
        Box::new(Check::new(self, members, false))
    }

    /// Makes this node's bucket the site's, even if members are down or files are missing.
    ///
    /// # Errors
    /// When a running node still uses the site's former bucket, or the bucket or the log does not respond.
    pub async fn adopt(self, members: watch::Receiver<Arc<MemberList>>) -> Result<()> {
        let mut check = Check::new(self, members, true);
        let verdict = check.decide().await?;
        if let Some(reason) = check.warning(&verdict) {
            bail!(reason);
        }
        check.site.bucket.confirm(&check.site.directory);
        Ok(())
    }

    fn is_leader(&self) -> bool {
        self.sweeper.replica.status().role == Role::Leader
    }

    fn standing(&self) -> Standing {
        self.bucket.integrity.standing.borrow().clone()
    }

    async fn view(&self, consistency: Consistency) -> Result<SharedView> {
        let reading = self.sweeper.replica.read(consistency, READ_TIMEOUT);
        Ok(reading.await?.view)
    }

    async fn latest_mark(&self, consistency: Consistency) -> Result<Option<Mark>> {
        let known = bucket::known(&self.view(consistency).await?)?;
        Ok(known.marks.last().copied())
    }

    async fn has(&self, mark: Option<Mark>) -> Result<bool> {
        match mark {
            Some(mark) => Ok(self.sweeper.has_mark(mark).await?),
            None => Ok(false),
        }
    }

    /// Looks for a `mark` that the bucket of `peer` has.
    async fn compare(&self, peer: PeerId, mark: Option<Mark>) -> Result<Verdict> {
        if self.has(mark).await? {
            return Ok(Verdict::Same);
        }
        // Only the latest mark is certain to stay in the bucket.
        if self.latest_mark(Consistency::Linearizable).await? != mark {
            return Ok(Verdict::Open("the mark has changed meanwhile".to_owned()));
        }
        Ok(Verdict::Other(peer))
    }
}

impl Check {
    fn new(site: SiteBucket, members: watch::Receiver<Arc<MemberList>>, is_forced: bool) -> Self {
        Self {
            site,
            members,
            is_forced,
            found: None,
            missing: None,
            audited: None,
            deferred_at: None,
            open_since: None,
        }
    }

    async fn decide(&mut self) -> Result<Verdict> {
        let site = self.site.clone();
        let is_confirmed = site.bucket.is_confirmed();
        if site.bucket.is_local()
            || (is_confirmed && site.latest_mark(Consistency::Local).await? == self.found)
        {
            return Ok(Verdict::Same);
        }
        let latest = site.latest_mark(Consistency::Linearizable).await?;
        let has_latest = site.has(latest).await?;
        if is_confirmed && has_latest {
            self.found = latest;
            return Ok(Verdict::Same);
        }
        let survey = site.survey(latest).await;
        if let Some(holder) = survey.holder.filter(|_| !has_latest) {
            let verdict = site.compare(holder, latest).await?;
            // A copy may have brought that mark just now.
            if is_confirmed || !matches!(verdict, Verdict::Same) {
                return Ok(verdict);
            }
        }
        if let Some(peer) = survey.confirmed.filter(|_| !is_confirmed) {
            match site.request_mark(peer).await {
                Ok(mark) => return site.compare(peer, Some(mark)).await,
                // A full bucket must not prevent deletions.
                Err(_) if site.bucket.is_unchanged() => {}
                Err(error) => return Ok(Verdict::Open(error.to_string())),
            }
        }
        if site.bucket.is_unchanged() {
            if !is_confirmed && let Some(peer) = self.defer_to(&survey) {
                return Ok(Verdict::Open(still_checking(peer)));
            }
            return Ok(self.keep(&survey, latest.is_none() || has_latest));
        }
        self.adopt(&survey, latest, has_latest).await
    }

    /// Returns the peer to wait for, so that only one node keeps its bucket without proof when all start together.
    fn defer_to(&mut self, survey: &Survey) -> Option<PeerId> {
        if self.is_forced || survey.confirmed.is_some() {
            return None;
        }
        let peer = survey.unchanged.filter(|it| *it < self.site.network.me())?;
        let since = self.deferred_at.get_or_insert_with(Instant::now);
        (since.elapsed() < DEFER_MAX).then_some(peer)
    }

    /// Decides for a node with unchanged settings. A mark that no bucket has was rejected, or its writer has crashed.
    fn keep(&self, survey: &Survey, is_current: bool) -> Verdict {
        let members = self.members.borrow();
        let is_alive = |peer: &&PeerId| members.get(*peer).is_some_and(|it| it.is_alive);
        match survey.silent.iter().find(is_alive) {
            Some(peer) if !is_current && !self.is_forced => Verdict::Open(format!(
                "it lacks the site's latest mark, and node {peer} does not say whether its bucket has it"
            )),
            _ => Verdict::Same,
        }
    }

    /// Makes a new bucket the site's, if no node can still be storing uploads in another one.
    async fn adopt(
        &mut self,
        survey: &Survey,
        latest: Option<Mark>,
        has_latest: bool,
    ) -> Result<Verdict> {
        if let Some(peer) = survey.unchanged {
            return Ok(Verdict::Open(still_checking(peer)));
        }
        let mut obstacle = self.obstacle(survey, latest);
        let is_new_site = latest.is_none() && !self.site.bucket.had_another();
        let needs_audit = !self.is_forced && !has_latest && !is_new_site;
        // An earlier audit suffices only for waiting, because a silent node may have stored files since.
        let audit = Some(CompleteAudit { latest });
        if needs_audit && (obstacle.is_none() || self.audited != audit) {
            self.audited = None;
            if let Some(key) = self.find_missing().await? {
                return Ok(Verdict::Incomplete(key));
            }
            self.audited = audit;
            if obstacle.is_none() {
                // An audit can take minutes.
                let survey = self.site.survey(latest).await;
                obstacle = self.obstacle(&survey, latest);
            }
        }
        if let Some(reason) = obstacle {
            return Ok(Verdict::Open(reason));
        }
        self.site.sweeper.renew_mark().await?;
        Ok(Verdict::Same)
    }

    /// Returns why this node may not adopt its bucket now, even if that has all files.
    fn obstacle(&self, survey: &Survey, latest: Option<Mark>) -> Option<String> {
        if let Some(peer) = survey.unchanged {
            return Some(still_checking(peer));
        }
        if self.is_forced {
            return None;
        }
        if let Some(peer) = survey.silent.first().filter(|_| latest.is_some()) {
            return Some(format!(
                "node {peer} may use another one, and does not respond. Start that node, or retire it. If \
                 it will not use the previous bucket again, run `yin bucket claim --force` here"
            ));
        }
        let reason = "the leader has not confirmed its own: run `yin status` there";
        (!self.site.is_leader()).then(|| reason.to_owned())
    }

    /// Returns a file that the bucket lacks, unless it was lost before. Lists the bucket only if a sample is complete.
    async fn find_missing(&mut self) -> Result<Option<String>> {
        let view = self.site.view(Consistency::Local).await?;
        let lost = self.site.bucket.integrity.record.lock().lost.clone();
        let mut keys = Vec::from_iter(self.missing.take());
        keys.extend(videos::sample_keys(&view)?.difference(&lost).cloned());
        for key in keys {
            match self.site.sweeper.blobs.size(&key).await {
                Err(blob::Error::NotFound { .. }) if bucket::is_used(&view, &key)? => {
                    return Ok(Some(self.missing.insert(key).clone()));
                }
                Ok(_) | Err(blob::Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        drop(view);
        let audit = self.site.sweeper.audit().await?;
        let missing = BTreeSet::from_iter(audit.missing_keys.into_iter().map(|(key, _)| key));
        self.missing = missing.difference(&lost).next().cloned();
        Ok(self.missing.clone())
    }

    fn warning(&self, verdict: &Verdict) -> Option<String> {
        let bucket = self.site.bucket.location();
        let cause = match verdict {
            Verdict::Same => return None,
            Verdict::Other(peer) => format!(
                "{bucket} lacks the site's latest mark, which node {peer} finds in its bucket. It is the wrong bucket \
                 or an outdated copy: s3.endpoint and s3.bucket must lead to the same bucket on all nodes"
            ),
            Verdict::Incomplete(key) => format!(
                "files of videos or images are missing or corrupt in {bucket}, such as {key}. It may be the wrong \
                 bucket or an outdated copy: check s3.endpoint and s3.bucket, or add the files with `rclone copy`. \
                 Only if no copy exists, run `yin bucket claim --force`"
            ),
            Verdict::Open(reason) => {
                format!("it cannot confirm that {bucket} is the site's: {reason}")
            }
        };
        Some(format!(
            "this node accepts no uploads or media jobs, because {cause}"
        ))
    }

    fn apply(&mut self, verdict: &Verdict) {
        let bucket = &self.site.bucket;
        if let Verdict::Open(_) = verdict {
            let since = self.open_since.get_or_insert_with(Instant::now);
            if since.elapsed() < OPEN_MAX {
                return;
            }
        } else {
            self.open_since = None;
        }
        if let Verdict::Other(_) = verdict {
            bucket.disown();
        }
        match self.warning(verdict) {
            Some(warning) => bucket.doubt(warning),
            None => bucket.confirm(&self.site.directory),
        }
    }
}

impl Job for Check {
    fn spec(&self) -> Spec {
        Spec::every_node("confirm-bucket").every(Duration::from_secs(3))
    }

    fn work(&mut self) -> BoxFuture<'_, Result<Progress>> {
        Box::pin(async move {
            match self.decide().await {
                Ok(verdict) => self.apply(&verdict),
                Err(error) if self.site.standing() == Standing::Unknown => {
                    self.apply(&Verdict::Open(format!("{error:#}")));
                }
                // A missing quorum and an unusable bucket have their own warnings, and do not disprove the standing.
                Err(error) => tracing::debug!(
                    error = format!("{error:#}"),
                    "cannot check whether the bucket is the site's"
                ),
            }
            Ok(Progress::Done)
        })
    }

    fn wait(&mut self) -> BoxFuture<'_, ()> {
        let is_pending = matches!(self.site.standing(), Standing::Unknown | Standing::Presumed);
        if is_pending && self.site.bucket.problem().is_none() {
            return Box::pin(sleep(RETRY_AFTER));
        }
        Box::pin(std::future::pending())
    }
}

fn still_checking(peer: PeerId) -> String {
    format!("node {peer} is still checking its own")
}
