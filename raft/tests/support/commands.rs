//! A few commands that fill a log, and how to read their results.
use std::sync::atomic::{AtomicU64, Ordering};

use model::account::registration::Register;
use model::account::token::TokenHash;
use model::cluster::{Bootstrap, Identity, NodeInfo};
use model::engine::command::{Operation, Reply, RequestId};
use model::id::UserId;
use model::social::chat::{self, Part};
use model::social::message::SendMessage;

use crate::interface::{Proposal, Reading};

pub(crate) const EPOCH: u32 = 7;
pub(crate) const POSITION_KEY: [u8; 32] = [9; 32];
/// The token of ann.
pub(crate) const TOKEN: TokenHash = TokenHash([1; 32]);

static REQUESTS: AtomicU64 = AtomicU64::new(1);

/// Creates a proposal with a new request id.
pub(crate) fn proposal(operation: Operation) -> Proposal {
    let number = REQUESTS.fetch_add(1, Ordering::Relaxed);
    // The leader's own request ids are a term followed by a small number.
    let mut request = [0xff; 16];
    request[..8].copy_from_slice(&number.to_be_bytes());
    Proposal {
        request: RequestId(request),
        issued: None,
        actor: Some(TOKEN),
        operation,
    }
}

pub(crate) fn bootstrap() -> Operation {
    Operation::Bootstrap(Bootstrap {
        identity: Identity {
            cluster_id: "0123456789abcdef0123456789abcdef".to_owned(),
            epoch: EPOCH,
            position_key: POSITION_KEY,
            ca_certificate: vec![1],
            sealed_ca_key: vec![2],
        },
        node: NodeInfo {
            incarnation: [1; 16],
            zone: String::new(),
        },
    })
}

/// Registers a user. `ann` gets the token that all proposals carry.
pub(crate) fn register(name: &str) -> Operation {
    let token = if name == "ann" {
        TOKEN
    } else {
        let mut token = [0; 32];
        token[..name.len()].copy_from_slice(name.as_bytes());
        TokenHash(token)
    };
    Operation::Register(Register::new(name.to_owned(), "none".to_owned(), token))
}

pub(crate) fn user_of(reply: &Reply) -> UserId {
    match reply {
        Reply::Registered { user } => *user,
        other => panic!("no registration: {other:?}"),
    }
}

/// Sends one message. Applied twice, it would be there twice.
pub(crate) fn send_message(to: UserId, text: &str) -> Operation {
    Operation::SendMessage(SendMessage::text(to, text.to_owned()))
}

/// Returns all messages from `from` to `to`, in order.
pub(crate) fn messages(reading: &Reading, from: UserId, to: UserId) -> Vec<String> {
    let messages = chat::between(&reading.view, from, to, Part::Latest, 100_000)
        .unwrap()
        .unwrap_or_default();
    messages.into_iter().map(|message| message.text).collect()
}
