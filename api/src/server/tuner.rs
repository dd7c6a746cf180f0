//! Validates options, and gives the node access to a running API.
use std::sync::Arc;

use crate::delivery::slice_server::SliceServer;
use crate::delivery::zone::ZoneNetwork;
use crate::federation::refetch::Refetcher;
use crate::http::recent_requests::RecentRequests;
use crate::limits::rejections::Rejections;
use crate::options::{InvalidSetting, Options};
use crate::server::routes;
use crate::service::app::App;
use crate::service::health::Health;
use crate::service::import::Importer;
use crate::service::operator::Operator;
use crate::service::processing::MediaProcessor;
use crate::service::resumable;
use crate::service::search::Searcher;
use crate::service::views::ViewRecorder;

impl Options {
    /// Validates the settings.
    ///
    /// # Errors
    /// [`InvalidSetting`] names the first invalid setting.
    pub fn check(&self) -> Result<(), InvalidSetting> {
        self.parse(routes::all()).map(drop)
    }
}

/// Replaces the options of a running API. Clones belong to the same API.
#[derive(Clone)]
pub struct Tuner(pub(crate) App);

impl Tuner {
    /// Applies `options` to all later requests. These keep their startup values:
    /// `request_timeout_ms`, `idle_timeout_ms`, `trusted_proxies`, `time_zone`, `public_url`,
    /// `password`, the readiness checks, and the concurrency limits for uploads and covers.
    ///
    /// A new list of sensitive words blocks the thread until it is read.
    ///
    /// # Errors
    /// [`InvalidSetting`] when one is not valid. Then the old ones stay.
    pub fn set(&self, options: Options) -> Result<(), InvalidSetting> {
        self.0.set_options(options)
    }

    /// Enables the admin area for as long as the caller keeps `operator`. Only the first call has an effect.
    pub fn set_operator(&self, operator: &Arc<dyn Operator>) {
        self.0.operator.get_or_init(|| Arc::downgrade(operator));
    }

    /// Returns the health checks of this API.
    #[must_use]
    pub fn health(&self) -> Health {
        self.0.health.clone()
    }

    /// Returns the counts of requests that limits rejected.
    #[must_use]
    pub fn rejections(&self) -> Rejections {
        self.0.rejections.clone()
    }

    /// Returns the counts of all requests.
    #[must_use]
    pub fn recent_requests(&self) -> RecentRequests {
        self.0.recent_requests.clone()
    }

    /// Returns the importer for data from another system.
    #[must_use]
    pub fn importer(&self) -> Importer {
        Importer::new(self.0.clone())
    }

    /// Returns what the jobs for views use.
    #[must_use]
    pub fn views(&self) -> ViewRecorder {
        ViewRecorder(self.0.clone())
    }

    /// Returns what the media jobs of this node use to process videos.
    #[must_use]
    pub fn processor(&self) -> MediaProcessor {
        MediaProcessor(self.0.clone())
    }

    /// Returns what the job that checks remote comments uses.
    #[must_use]
    pub fn refetcher(&self) -> Refetcher {
        Refetcher::new(self.0.clone())
    }

    /// Returns `None` if mail is not configured.
    #[must_use]
    pub fn mailer(&self) -> Option<crate::mail::Mailer> {
        self.0.parts.mailer.clone()
    }

    /// Measures how long requests wait for a thread, until the API is dropped. Load shedding works
    /// only while this runs.
    pub fn measure_waits(&self) -> impl Future<Output = ()> + Send + use<> {
        self.0.waits.measure()
    }

    /// Makes this node fill its media cache through `network`, and returns what responds to its peers. Call it once.
    #[must_use]
    pub fn join_zone(&self, network: Box<dyn ZoneNetwork>) -> SliceServer {
        let (fetcher, parts) = (self.0.fetcher.clone(), &self.0.parts);
        SliceServer::connect(fetcher, parts.replica.clone(), parts.node, network)
    }

    /// Deletes this node's copies of resumable uploads that have ended or exceed a limit. Call it every few seconds.
    ///
    /// # Errors
    /// The reason, if the state cannot be read.
    pub async fn trim_upload_copies(&self) -> Result<(), String> {
        resumable::trim_copies(&self.0)
            .await
            .map_err(|error| error.message)
    }

    /// Returns the search index, for connecting it with those of other nodes.
    #[must_use]
    pub fn searcher(&self) -> &Arc<Searcher> {
        &self.0.search
    }
}
