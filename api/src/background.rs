//! Passes the parts of a running API to the background jobs of its features.
use std::sync::Arc;
use std::time::Duration;

use activitypub::key::PrivateKey;
use api_video::delivery::maintenance::CacheKeeper;
use api_video::transcode::jobs::MediaJobs;
use api_video::transcode::{MediaProcessor, backlog};
use api_video::upload::piece_cache;
use index::search::MutedWords;
use jobs::Job;
use jobs::alerts::Announcer;
use jobs::ranking::CommentRanker;
use model::moderation::outbox::Hook;
use model::social::push::Lane;

use crate::federation::client::PublicClient;
use crate::federation::outgoing::{Federation, Timing};
use crate::federation::status;
use crate::notify::mail::alerts::MailAlerts;
use crate::notify::push::job::Push;
use crate::notify::webhooks::Deliver;
use crate::service::account::extension;
use crate::service::account::names::NameIndexer;
use crate::service::app::App;
use crate::service::video::{details, views};

/// Returns the jobs of this crate and of `api_video`, with their production intervals, except the sweep of the bucket.
/// Up to `media_jobs_max` media jobs run concurrently; with 0, or without ffmpeg, this node does not transcode.
#[must_use]
pub fn jobs(app: &App, media_jobs_max: usize) -> Vec<Box<dyn Job>> {
    let replica = || app.parts.replica.for_node();
    let media_url = app.current(|it| it.cdn_url.as_ref().or(it.public_url.as_ref()).cloned());
    let mut jobs = vec![
        Box::new(Announcer::new(replica(), MutedWords::any_in)) as Box<dyn Job>,
        Box::new(CommentRanker { replica: replica() }),
        MailAlerts::job(replica(), app.parts.mailer.clone()),
        Box::new(NameIndexer { replica: replica() }),
        extension::job(app.clone()),
        piece_cache::job(app.uploads.clone(), replica()),
        backlog::metrics_job(replica()),
        status::metrics_job(replica()),
    ];
    let trusted_origins = || app.current(|it| it.push_trusted_origins.clone());
    jobs.extend(Lane::ALL.map(|lane| Push::job(lane, replica(), trusted_origins())));
    jobs.extend(Hook::ALL.map(|hook| Deliver::job(hook, replica(), media_url.clone())));
    jobs.extend(views::jobs(app.clone(), Duration::from_secs(1)));
    jobs.extend(federation(app).jobs(app));
    jobs.extend(media_jobs(app, media_jobs_max));
    if let Some(cache) = &app.parts.cache {
        jobs.push(Box::new(CacheKeeper::new(cache.clone(), replica())));
    }
    jobs
}

fn federation(app: &App) -> Federation {
    Federation {
        replica: app.parts.replica.for_node(),
        public_url: app.options().public_url.clone(),
        // Not the API's client, so that the DNS lookups which strangers cause cannot delay deliveries.
        client: Arc::new(PublicClient::default()),
        clock: app.parts.clock.clone(),
        random: app.parts.random.clone(),
        blocking: app.parts.blocking.clone(),
        generate_key: PrivateKey::generate,
        timing: Timing::default(),
    }
}

fn media_jobs(app: &App, jobs_max: usize) -> Vec<Box<dyn Job>> {
    let processor = processor(app.clone());
    let workers = match jobs_max {
        1.. if processor.enable_transcoding() => jobs_max,
        _ => 0,
    };
    let jobs = MediaJobs {
        node: app.parts.node,
        replica: app.parts.replica.for_node(),
        processor: Arc::new(processor),
        random: app.parts.random.clone(),
        lease: Duration::from_secs(20),
        interval: Duration::from_secs(1),
        cpus: std::thread::available_parallelism().map_or(1, usize::from),
        published: app.uploads.published.subscribe(),
    };
    jobs.all(workers)
}

fn processor(app: App) -> MediaProcessor {
    let health = app.health.clone();
    let is_bucket_usable = app.parts.is_bucket_usable.clone();
    MediaProcessor {
        uploads: app.uploads.clone(),
        fetcher: app.fetcher.clone(),
        replica: app.parts.replica.for_node(),
        cover_worker: app.parts.cover_worker.clone(),
        options: app.current(|it| it.upload.clone()),
        is_ready: Arc::new(move || health.has_settings() && is_bucket_usable()),
        memory: app.parts.memory.process,
        reserved_bytes: app.parts.memory.media_jobs_bytes,
        faults: app.parts.faults.clone(),
        mask: Box::new(move |captions| details::masked(&app, captions)),
    }
}
