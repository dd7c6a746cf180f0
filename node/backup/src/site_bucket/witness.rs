//! The requests with which nodes compare their buckets.
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use model::cluster::bucket::Mark;
use serde::{Deserialize, Serialize};
use transport::network::{
    Error, Handler, HandlerError, HandlerFuture, PeerId, Service, TrafficClass,
};
use transport::rpc::{Responder, Rpc};

use super::SiteBucket;

/// Asks whether a node's bucket has a mark.
const FIND_MARK: Rpc<Option<Mark>, Testimony> = Rpc::new(93, TrafficClass::Forward, "find_mark");
/// Asks a confirmed node to write a new mark.
const WRITE_MARK: Rpc<(), Mark> = Rpc::new(94, TrafficClass::Forward, "write_mark");

const FIND_TIMEOUT: Duration = Duration::from_secs(3);
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);

/// What the other members have said. It may be incomplete if one is confirmed and has the mark.
#[derive(Default)]
pub(super) struct Survey {
    /// A member whose bucket is confirmed.
    pub(super) confirmed: Option<PeerId>,
    /// The member with the lowest id whose bucket was the site's when it was last checked.
    pub(super) unchanged: Option<PeerId>,
    /// Such a member whose bucket has the mark.
    pub(super) holder: Option<PeerId>,
    /// The members that gave no answer.
    pub(super) silent: Vec<PeerId>,
}

#[derive(Serialize, Deserialize)]
enum Testimony {
    /// The node's bucket is new, or not the site's.
    Changed,
    Unchanged {
        is_confirmed: bool,
        has_mark: bool,
    },
}

impl SiteBucket {
    /// Returns the services that respond to other nodes.
    pub fn services(self) -> [(Service, Arc<dyn Handler>); 2] {
        let site = Arc::new(self);
        [FIND_MARK.handler(site.clone()), WRITE_MARK.handler(site)]
    }

    /// Asks all other members whether their buckets have `mark`.
    pub(super) async fn survey(&self, mark: Option<Mark>) -> Survey {
        let network = &*self.network;
        let members = self.sweeper.replica.status().addresses.into_keys();
        let peers = members.map(|node| PeerId(node.0));
        let mut responses = FuturesUnordered::new();
        for peer in peers.filter(|it| *it != network.me()) {
            let response = FIND_MARK.call(network, peer, &mark, FIND_TIMEOUT);
            responses.push(async move { (peer, response.await) });
        }
        let mut survey = Survey::default();
        while let Some((peer, response)) = responses.next().await {
            match response {
                Ok(Testimony::Changed) => {}
                Ok(Testimony::Unchanged {
                    is_confirmed,
                    has_mark,
                }) => {
                    survey.unchanged = Some(survey.unchanged.map_or(peer, |it| it.min(peer)));
                    survey.confirmed = is_confirmed.then_some(peer).or(survey.confirmed);
                    survey.holder = has_mark.then_some(peer).or(survey.holder);
                    if is_confirmed && has_mark {
                        break;
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "a node did not report on its bucket");
                    survey.silent.push(peer);
                }
            }
        }
        survey.silent.sort();
        survey
    }

    /// Returns a mark that `peer` has written to its bucket since this call began.
    pub(super) async fn request_mark(&self, peer: PeerId) -> Result<Mark, Error> {
        let response = WRITE_MARK.call(&*self.network, peer, &(), WRITE_TIMEOUT);
        response.await
    }
}

impl Responder<Option<Mark>, Testimony> for SiteBucket {
    fn respond(
        &self,
        _from: PeerId,
        mark: Option<Mark>,
        _left: Duration,
    ) -> HandlerFuture<'_, Testimony> {
        Box::pin(async move {
            if !self.bucket.is_unchanged() {
                return Ok(Testimony::Changed);
            }
            let has_mark = self.has(mark).await;
            Ok(Testimony::Unchanged {
                is_confirmed: self.bucket.is_confirmed(),
                has_mark: has_mark.map_err(|error| HandlerError(format!("{error:#}")))?,
            })
        })
    }
}

impl Responder<(), Mark> for SiteBucket {
    fn respond(&self, _from: PeerId, (): (), _left: Duration) -> HandlerFuture<'_, Mark> {
        Box::pin(async move {
            if !self.bucket.is_confirmed() {
                return Err(HandlerError("its bucket is not confirmed".to_owned()));
            }
            let mark = self.sweeper.renew_mark().await;
            let mark = mark.map_err(|error| HandlerError(error.to_string()))?;
            mark.ok_or_else(|| HandlerError("its bucket rejects writes".to_owned()))
        })
    }
}
