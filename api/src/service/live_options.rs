//! Validated options, which can be replaced at run time.
//!
//! Requests read them without locking or allocating.
use std::ops::Deref;
use std::sync::Arc;

use api_common::http::address::Networks;
use api_common::http::base_url::BaseUrl;
use api_common::http::route::Route;
use api_common::limits::rate_limit::{Limiter, route_limits};
use api_common::options::{InvalidSetting, Options, WordAction};
use api_common::words::WordFilter;
use jiff::tz::TimeZone;

use crate::service::account::password::Hasher;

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
        let old = &self.options.words;
        let new = &options.words;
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

/// Validates the settings. `routes` are all routes of the node.
pub(crate) fn parse(options: &Options, routes: &[Route]) -> Result<ParsedOptions, InvalidSetting> {
    for (name, is_set) in [
        ("requests_max", options.requests_max > 0),
        ("lists_max", options.lists_max > 0),
        ("idle_timeout_ms", options.idle_timeout_ms > 0),
        ("upload.parallel_max", options.upload.parallel_max > 0),
    ] {
        if !is_set {
            return Err(InvalidSetting {
                name,
                reason: "must be at least 1".to_owned(),
            });
        }
    }
    Hasher::check(&options.password)?;
    route_limits(&options.limits, routes).map_err(|reason| InvalidSetting {
        name: "limits.per_route",
        reason,
    })?;
    for text in &options.push_trusted_origins {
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
    if options.words.names == WordAction::Mask {
        return Err(InvalidSetting {
            name: "words.names",
            reason: "must be pass or reject: a user with a masked name could not log in".to_owned(),
        });
    }
    Ok(ParsedOptions {
        public: base("public_url", options.public_url.as_deref())?,
        cdn: base("cdn_url", options.cdn_url.as_deref())?,
        zone: TimeZone::get(&options.time_zone).map_err(|error| InvalidSetting {
            name: "time_zone",
            reason: error.to_string(),
        })?,
        proxies: proxies(options)?,
    })
}

pub(crate) fn proxies(options: &Options) -> Result<Networks, InvalidSetting> {
    Networks::parse(&options.trusted_proxies).map_err(|reason| InvalidSetting {
        name: "trusted_proxies",
        reason,
    })
}

fn base(name: &'static str, url: Option<&str>) -> Result<Option<BaseUrl>, InvalidSetting> {
    url.map(|url| BaseUrl::parse(url).map_err(|reason| InvalidSetting { name, reason }))
        .transpose()
}
