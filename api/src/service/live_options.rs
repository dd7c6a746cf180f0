//! Validated options, which can be replaced at run time.
//!
//! Requests read them without locking or allocating.
use std::ops::Deref;
use std::sync::Arc;

use jiff::tz::TimeZone;

use crate::http::address::Networks;
use crate::http::base_url::BaseUrl;
use crate::http::route::Route;
use crate::limits::rate_limit::{Limiter, route_limits};
use crate::options::{InvalidSetting, Options, WordAction};
use crate::service::password::Hasher;
use crate::words::WordFilter;

/// The current options, and what is derived from them.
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
    pub(crate) fn new(
        options: Options,
        cdn: Option<BaseUrl>,
        routes: &[Route],
    ) -> Result<Self, InvalidSetting> {
        let word_filter = WordFilter::load(&options.words).map_err(|reason| InvalidSetting {
            name: "words.file",
            reason,
        })?;
        Ok(Self {
            limiter: Limiter::new(&options.limits, routes),
            word_filter: Arc::new(word_filter),
            options,
            cdn,
        })
    }

    /// Returns the same with other options. Limits that did not change keep their counts. A list of sensitive
    /// words that cannot be read leaves the one before in force.
    pub(crate) fn with(&self, options: Options, cdn: Option<BaseUrl>, routes: &[Route]) -> Self {
        let (old, new) = (&self.options.words, &options.words);
        let mut word_filter = Arc::clone(&self.word_filter);
        if (&old.list, &old.file) != (&new.list, &new.file) {
            match WordFilter::load(new) {
                Ok(filter) => word_filter = Arc::new(filter),
                Err(reason) => {
                    tracing::error!(reason, "keeping the previous list of sensitive words");
                }
            }
        }
        Self {
            limiter: self.limiter.with(&options.limits, routes),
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

/// The settings that are not plain numbers, parsed.
#[derive(Clone, Debug)]
pub(crate) struct ParsedOptions {
    pub(crate) public: Option<BaseUrl>,
    pub(crate) cdn: Option<BaseUrl>,
    pub(crate) zone: TimeZone,
    pub(crate) proxies: Networks,
}

impl Options {
    /// Validates the settings. `routes` are all routes of the node.
    pub(crate) fn parse(&self, routes: &[Route]) -> Result<ParsedOptions, InvalidSetting> {
        for (name, is_set) in [
            ("requests_max", self.requests_max > 0),
            ("lists_max", self.lists_max > 0),
            ("idle_timeout_ms", self.idle_timeout_ms > 0),
            ("body_bytes_max", self.body_bytes_max > 0),
            ("list_items_max", self.list_items_max > 0),
            ("friends_max", self.friends_max > 0),
            ("chat_messages_max", self.chat_messages_max > 0),
            ("upload.parallel_max", self.upload.parallel_max > 0),
        ] {
            if !is_set {
                return Err(InvalidSetting {
                    name,
                    reason: "must be at least 1".to_owned(),
                });
            }
        }
        Hasher::check(&self.password)?;
        route_limits(&self.limits, routes).map_err(|reason| InvalidSetting {
            name: "limits.per_route",
            reason,
        })?;
        for text in &self.push_trusted_origins {
            let origin = url::Url::parse(text).map(|it| it.origin().ascii_serialization());
            if origin.as_ref() != Ok(text) {
                return Err(InvalidSetting {
                    name: "push_trusted_origins",
                    reason: format!(
                        "{text} is not an origin: write it like http://host:8080, without a path or default port"
                    ),
                });
            }
        }
        if self.words.names == WordAction::Mask {
            return Err(InvalidSetting {
                name: "words.names",
                reason: "must be pass or reject: a user with a masked name could not log in"
                    .to_owned(),
            });
        }
        Ok(ParsedOptions {
            public: base("public_url", self.public_url.as_deref())?,
            cdn: base("cdn_url", self.cdn_url.as_deref())?,
            zone: TimeZone::get(&self.time_zone).map_err(|error| InvalidSetting {
                name: "time_zone",
                reason: error.to_string(),
            })?,
            proxies: self.proxies()?,
        })
    }

    pub(crate) fn proxies(&self) -> Result<Networks, InvalidSetting> {
        Networks::parse(&self.trusted_proxies).map_err(|reason| InvalidSetting {
            name: "trusted_proxies",
            reason,
        })
    }
}

fn base(name: &'static str, url: Option<&str>) -> Result<Option<BaseUrl>, InvalidSetting> {
    url.map(|url| BaseUrl::parse(url).map_err(|reason| InvalidSetting { name, reason }))
        .transpose()
}
