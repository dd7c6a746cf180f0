//! The wire format of relayed requests. It must never change.
//!
//! A request is a [`Header`] in postcard, followed by the original body. A response is one byte for the outcome,
//! followed by the original response or a reason. If a hop rejects the envelope itself, the
//! request has certainly not reached its handler.
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::network::{Error, HandlerError, PeerId, Service, TrafficClass};

/// Has an empty request and response.
pub(super) const PING: Service = service(240, TrafficClass::Urgent, "ping");
/// From the origin to the relay. Each request sets its own class.
pub(super) const FORWARD: Service = service(241, TrafficClass::Bulk, "relay-forward");
/// From the relay to the destination, in the class of the original request.
pub(super) const DELIVER: Service = service(242, TrafficClass::Bulk, "relay-deliver");

const RESPONSE: u8 = 0;
const REJECTED: u8 = 1;
const NO_RESPONSE: u8 = 2;

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) service: u8,
    pub(super) class: TrafficClass,
    /// The destination in [`FORWARD`], and the origin in [`DELIVER`].
    pub(super) peer: PeerId,
    /// The [rotation](super::Trust::rotation) of this hop's sender.
    pub(super) rotation: u64,
    /// Only for log requests.
    pub(super) sequence: Option<Sequence>,
    /// Only for transfers: how long they may make no progress.
    pub(super) stalled: Duration,
}

/// Lets the relay restore the order of the log requests from one origin to one destination.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Sequence {
    pub(super) number: u64,
    /// The previous request, if it was still in progress.
    pub(super) after: Option<u64>,
}

impl Header {
    pub(super) fn encode(&self, body: &[u8]) -> Bytes {
        let mut bytes = postcard::to_vec(self).expect("a header consists of numbers");
        bytes.extend_from_slice(body);
        bytes.into()
    }

    pub(super) fn decode(bytes: &Bytes) -> Result<(Self, Bytes), HandlerError> {
        let (header, body) = postcard::take_from_bytes(bytes)
            .map_err(|error| HandlerError(format!("malformed relay header: {error}")))?;
        Ok((header, bytes.slice_ref(body)))
    }
}

/// Encodes the result of the destination's handler.
pub(super) fn encode_response(response: Result<Bytes, HandlerError>) -> Bytes {
    match response {
        Ok(body) => tagged(RESPONSE, &body),
        Err(HandlerError(reason)) => tagged(REJECTED, reason.as_bytes()),
    }
}

/// Converts the result of the second hop to the relay's response.
pub(super) fn forward_response(response: Result<Bytes, Error>) -> Result<Bytes, HandlerError> {
    response.or_else(|error| match error {
        Error::NoResponse { reason, .. } => Ok(tagged(NO_RESPONSE, reason.as_bytes())),
        Error::Unreachable { .. } | Error::Rejected { .. } => Err(HandlerError(error.to_string())),
    })
}

/// Converts the result of the first hop to that of a request to `peer`.
pub(super) fn decode_response(
    peer: PeerId,
    response: Result<Bytes, Error>,
) -> Result<Bytes, Error> {
    let bytes = response.map_err(|error| {
        let reason = format!("the relay failed: {error}");
        match error {
            Error::NoResponse { .. } => Error::NoResponse { peer, reason },
            Error::Unreachable { .. } | Error::Rejected { .. } => {
                Error::Unreachable { peer, reason }
            }
        }
    })?;
    if bytes.first() == Some(&RESPONSE) {
        return Ok(bytes.slice(1..));
    }
    let reason = String::from_utf8_lossy(bytes.get(1..).unwrap_or_default()).into_owned();
    Err(match bytes.first() {
        Some(&REJECTED) => Error::Rejected { peer, reason },
        _ => Error::NoResponse { peer, reason },
    })
}

fn tagged(outcome: u8, body: &[u8]) -> Bytes {
    [&[outcome], body].concat().into()
}

const fn service(number: u8, class: TrafficClass, name: &'static str) -> Service {
    Service {
        number,
        class,
        name,
    }
}
