//! The options as each request reads them. They can be replaced while the API runs.
//!
//! A request reads them without a lock, and allocates nothing for that.
use std::ops::Deref;
use std::sync::Arc;

use crate::answer::base_url::BaseUrl;
use crate::import::Importer;
use crate::options::{InvalidSetting, Options};
use crate::request::rate_limit::Limiter;
use crate::request::refusals::Refusals;
use crate::server::app::App;
use crate::server::health::Health;
use crate::server::recent_requests::RecentRequests;
use crate::words::WordFilter;

/// The present options, and what is derived from them.
pub(crate) struct LiveOptions {
    options: Options,
    pub(crate) cdn: Option<BaseUrl>,
    pub(crate) limiter: Limiter,
    pub(crate) word_filter: Arc<WordFilter>,
}

impl LiveOptions {
    /// Reads the file with sensitive words, if there is one.
    ///
    /// # Errors
    /// [`InvalidSetting`] when it cannot be used.
    pub(crate) fn new(options: Options, cdn: Option<BaseUrl>) -> Result<Self, InvalidSetting> {
        let word_filter = WordFilter::load(&options.words).map_err(|why| InvalidSetting {
            name: "words.file",
            why,
        })?;
        Ok(Self {
            limiter: Limiter::new(&options.limits),
            word_filter: Arc::new(word_filter),
            options,
            cdn,
        })
    }

    /// Returns the same with other options. Limits that did not change keep their counts. A list of sensitive
    /// words that cannot be read leaves the one before in force.
    pub(crate) fn with(&self, options: Options, cdn: Option<BaseUrl>) -> Self {
        let (old, new) = (&self.options.words, &options.words);
        let mut word_filter = Arc::clone(&self.word_filter);
        if (&old.list, &old.file) != (&new.list, &new.file) {
            match WordFilter::load(new) {
                Ok(filter) => word_filter = Arc::new(filter),
                Err(why) => tracing::error!(why, "the sensitive words before stay in force"),
            }
        }
        Self {
            limiter: self.limiter.with(&options.limits),
            word_filter,
            options,
            cdn,
        }
    }
}

impl Deref for LiveOptions {
    type Target = Options;

    fn deref(&self) -> &Options {
        &self.options
    }
}

/// Replaces the options of a running API. Clones belong to the same API.
#[derive(Clone)]
pub struct Tuner(pub(crate) App);

impl Tuner {
    /// Lets all further requests use `options`. What the API made of its first options when it started stays:
    /// `request_timeout_ms`, `idle_timeout_ms`, `trusted_proxies`, `time_zone`, `public_url`, `password`, the
    /// readiness checks, and the numbers of parallel uploads and covers.
    ///
    /// A new list of sensitive words blocks the thread until it is read.
    ///
    /// # Errors
    /// [`InvalidSetting`] when one is not valid. Then the old ones stay.
    pub fn set(&self, options: Options) -> Result<(), InvalidSetting> {
        self.0.set_options(options)
    }

    /// Returns the health checks of this API.
    #[must_use]
    pub fn health(&self) -> Health {
        self.0.health.clone()
    }

    /// Returns the count of the requests that limits refused.
    #[must_use]
    pub fn refusals(&self) -> Refusals {
        self.0.refusals.clone()
    }

    /// Returns the counts of all requests.
    #[must_use]
    pub fn recent_requests(&self) -> RecentRequests {
        self.0.recent_requests.clone()
    }

    /// Returns what takes over the data of another system.
    #[must_use]
    pub fn importer(&self) -> Importer {
        Importer::new(self.0.clone())
    }

    /// Measures how long requests wait for a thread, until the API is gone. Without it, no request is refused
    /// for that.
    pub fn measure_waits(&self) -> impl Future<Output = ()> + Send + use<> {
        self.0.waits.measure()
    }

    /// Probes the bucket every few seconds, until the API is gone. Without it, requests wait for the bucket
    /// however long it has been down.
    pub fn watch_bucket(&self) -> impl Future<Output = ()> + Send + use<> {
        self.0.bucket.clone().run()
    }
}
