//! Typed calls between nodes. One [`Rpc`] constant names a service's number, its types and their encodings, for both
//! the caller and the handler.
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::network::{
    Error, Handler, HandlerError, HandlerFuture, Network, PeerId, Service, TrafficClass,
};

/// A service that takes a `Request` in the encoding `In`, and returns a `Response` in the encoding `Out`. Other releases
/// depend on all four.
pub struct Rpc<Request, Response, In = Postcard, Out = In> {
    pub service: Service,
    request: PhantomData<fn(Request) -> In>,
    response: PhantomData<fn(Response) -> Out>,
}

/// The server side of an [`Rpc`].
pub trait Responder<Request, Response>: Send + Sync + 'static {
    /// Like [`Handler::handle`], with a decoded request.
    fn respond(
        &self,
        from: PeerId,
        request: Request,
        left: Duration,
    ) -> HandlerFuture<'_, Response>;
}

/// An encoding that can write a `T`.
pub trait Encode<T>: 'static {
    /// # Errors
    /// The reason, if the encoding cannot represent `value`.
    fn encode(value: &T) -> Result<Bytes, String>;
}

/// An encoding that can read a `T`.
pub trait Decode<T>: 'static {
    /// # Errors
    /// The reason, if `body` is malformed.
    fn decode(body: Bytes) -> Result<T, String>;
}

/// The postcard format. `()` is an empty body. Trailing bytes are ignored, so a new field must be the last one.
pub struct Postcard;

/// JSON. A new field needs `#[serde(default)]`.
pub struct Json;

/// [`Bytes`], unchanged and without a copy.
pub struct Raw;

struct TypedHandler<Request, Response, In, Out> {
    responder: Arc<dyn Responder<Request, Response>>,
    encodings: PhantomData<fn(In) -> Out>,
}

impl<Request: Send + 'static, Response: 'static, In, Out> Rpc<Request, Response, In, Out> {
    /// The arguments are the fields of [`Service`].
    #[must_use]
    pub const fn new(number: u8, class: TrafficClass, name: &'static str) -> Self {
        Self {
            service: Service {
                number,
                class,
                name,
            },
            request: PhantomData,
            response: PhantomData,
        }
    }

    /// For a service whose `Response` is an untagged enum: returns the same service with the contents of one variant as
    /// its response. The caller knows the variant from its request.
    #[must_use]
    pub const fn returning<Variant: 'static>(&self) -> Rpc<Request, Variant, In, Out> {
        Rpc::new(self.service.number, self.service.class, self.service.name)
    }

    /// Sends `request` to `peer`, and waits at most `timeout` for the response.
    ///
    /// # Errors
    /// As [`Network::request`]. A request that cannot be encoded is [`Error::Unreachable`], because it is not sent. A
    /// malformed response is [`Error::NoResponse`], because the request may have taken effect.
    pub fn call<'a>(
        &self,
        network: &'a dyn Network,
        peer: PeerId,
        request: &Request,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Response, Error>>
    where
        In: Encode<Request>,
        Out: Decode<Response>,
    {
        let service = self.service;
        let body = In::encode(request).map_err(|reason| Error::Unreachable {
            peer,
            reason: format!("cannot encode a request for `{}`: {reason}", service.name),
        });
        Box::pin(async move {
            let response = network.request(peer, service, body?, timeout).await?;
            Out::decode(response).map_err(|reason| Error::NoResponse {
                peer,
                reason: format!("malformed response from `{}`: {reason}", service.name),
            })
        })
    }

    /// Returns an entry for [`crate::network::Handlers::requests`]. It rejects malformed requests.
    pub fn handler(
        &self,
        responder: Arc<dyn Responder<Request, Response>>,
    ) -> (Service, Arc<dyn Handler>)
    where
        In: Decode<Request>,
        Out: Encode<Response>,
    {
        let handler = TypedHandler::<Request, Response, In, Out> {
            responder,
            encodings: PhantomData,
        };
        (self.service, Arc::new(handler))
    }
}

impl<Request, Response, In, Out> Handler for TypedHandler<Request, Response, In, Out>
where
    Request: Send + 'static,
    Response: 'static,
    In: Decode<Request>,
    Out: Encode<Response>,
{
    fn handle(&self, from: PeerId, body: Bytes, left: Duration) -> HandlerFuture<'_> {
        Box::pin(async move {
            let request = In::decode(body).map_err(HandlerError)?;
            let response = self.responder.respond(from, request, left).await?;
            Out::encode(&response).map_err(HandlerError)
        })
    }
}

impl<T: Serialize> Encode<T> for Postcard {
    fn encode(value: &T) -> Result<Bytes, String> {
        let body = postcard::to_vec(value).map_err(|error| error.to_string())?;
        Ok(body.into())
    }
}

impl<T: DeserializeOwned> Decode<T> for Postcard {
    fn decode(body: Bytes) -> Result<T, String> {
        postcard::from_bytes(&body).map_err(|error| error.to_string())
    }
}

impl<T: Serialize> Encode<T> for Json {
    fn encode(value: &T) -> Result<Bytes, String> {
        let body = serde_json::to_vec(value).map_err(|error| error.to_string())?;
        Ok(body.into())
    }
}

impl<T: DeserializeOwned> Decode<T> for Json {
    fn decode(body: Bytes) -> Result<T, String> {
        serde_json::from_slice(&body).map_err(|error| error.to_string())
    }
}

impl Encode<Bytes> for Raw {
    fn encode(value: &Bytes) -> Result<Bytes, String> {
        Ok(value.clone())
    }
}

impl Decode<Bytes> for Raw {
    fn decode(body: Bytes) -> Result<Bytes, String> {
        Ok(body)
    }
}
