//! Tests typed calls against the bytes that other releases send and expect.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use transport::memory::Hub;
use transport::network::{Error, HandlerFuture, Handlers, Network as _, PeerId, TrafficClass};
use transport::rpc::{Json, Responder, Rpc};

use crate::support::PLENTY;

const BINARY: Rpc<u16, Half> = Rpc::new(1, TrafficClass::Forward, "binary");
const TEXT: Rpc<u16, Half, Json> = Rpc::new(2, TrafficClass::Forward, "text");
const SERVER: PeerId = PeerId(2);

#[derive(Serialize)]
#[serde(untagged)]
enum Half {
    Exact(u16),
    Odd,
}

struct Halve;

impl Responder<u16, Half> for Halve {
    fn respond(&self, _: PeerId, number: u16, _: Duration) -> HandlerFuture<'_, Half> {
        let half = match number % 2 {
            0 => Half::Exact(number / 2),
            _ => Half::Odd,
        };
        Box::pin(async { Ok(half) })
    }
}

fn handlers() -> Handlers {
    Handlers {
        requests: vec![
            BINARY.handler(Arc::new(Halve)),
            TEXT.handler(Arc::new(Halve)),
        ],
        transfers: Vec::new(),
    }
}

#[tokio::test]
async fn a_body_has_only_the_encoded_value() {
    let hub = Hub::new();
    let client = hub.join(PeerId(1));
    let server = hub.join(SERVER);
    server.serve(handlers());
    let send = |service, body| client.request(SERVER, service, Bytes::from_static(body), PLENTY);
    assert_eq!(send(TEXT.service, b"84").await.unwrap(), "42");
    assert_eq!(send(BINARY.service, &[84]).await.unwrap()[..], [42]);
    assert!(send(BINARY.service, &[85]).await.unwrap().is_empty());
    let with_new_field = send(BINARY.service, &[84, 1]).await;
    assert_eq!(with_new_field.unwrap()[..], [42]);
    let malformed = send(BINARY.service, &[]).await;
    assert!(matches!(malformed, Err(Error::Rejected { .. })));

    let exact = BINARY.returning::<u16>();
    assert_eq!(exact.call(&*client, SERVER, &600, PLENTY).await, Ok(300));
    let unreadable = exact.call(&*client, SERVER, &601, PLENTY).await;
    assert!(matches!(unreadable, Err(Error::NoResponse { .. })));
}

#[test]
fn a_repeated_number_is_an_error() {
    assert_eq!(handlers().check(), Ok(()));
    for (number, owner) in [(2, "text"), (240, "relay")] {
        let new: Rpc<u16, Half> = Rpc::new(number, TrafficClass::Bulk, "new");
        let mut handlers = handlers();
        handlers.requests.push(new.handler(Arc::new(Halve)));
        let message = handlers.check().unwrap_err().to_string();
        let expected = format!("`{owner}` and `new` both have the number {number}");
        assert!(message.contains(&expected), "{message}");
    }
}
