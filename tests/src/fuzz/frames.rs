//! What a faulty member sends to the cluster port: malformed frames, and requests that every node must
//! reject.
//!
//! Nodes trust a member's commands and Raft messages: it can depose the leader or retire a node. Random
//! mutations could form such a message, which would prove nothing about robustness. These tests therefore
//! send nothing that a node could legitimately obey:
//! - Votes and leader messages claim to be from another node. A node must parse and then reject them. Only
//!   the part after the sender is mutated.
//! - Commands, membership changes and joins begin with a nonexistent version or kind. Certificate requests
//!   have random bytes as their key.
//! - Gossip names another sender, or violates the protocol.
//! - Read-only requests are mutated anywhere.
use harness::rng::Rng;
use quinn::Connection;

use crate::fuzz::mutate::{mutate, noise};
use crate::fuzz::port::{Ports, Side, exchange};
use crate::fuzz::record::Record;

pub const FRAMES: &str = "frames";
pub const MESSAGES: &str = "messages";

/// The layout of frames: see the table in `raft/transport/src/frame.rs`.
const VERSION: u8 = 1;
/// Bytes that a frame's length counts in addition to its body.
const COUNTED_BYTES: u32 = 14;
const BODY_BYTES_MAX: u32 = 64 << 20;
/// Offset of the response's code, and the code that means "done".
const CODE_AT: usize = 5;
const DONE: u8 = 0;

/// Services of votes and leaders. Their messages begin with a vote (`raft/src/message.rs`).
const LEADING: [u8; 6] = [1, 2, 3, 4, 8, 9];
/// Services that change something: commands, members, joins, certificates (also in
/// `node/src/membership/admission.rs`).
const CHANGING: [u8; 6] = [7, 11, 64, 65, 66, 68];
/// Requests: how far the log is committed, the node's status, the voters.
const REQUESTING: [u8; 3] = [6, 10, 13];

/// Kinds of streams: one urgent request, log, forwarded requests, one request that may wait, a
/// transfer.
const KINDS: [u8; 5] = [1, 2, 3, 4, 5];

/// A stream from a member, and whether a node may do what it asks.
struct Stream {
    bytes: Vec<u8>,
    may_be_done: bool,
}

/// Returns a valid stream with one request that changes nothing. A member would get a response.
pub fn random_request(rng: &mut Rng) -> Vec<u8> {
    let service = *rng.pick(&REQUESTING).expect("there are some");
    [vec![1], frame(service, 0, &[])].concat()
}

fn frame(service: u8, number: u64, body: &[u8]) -> Vec<u8> {
    let length = COUNTED_BYTES + u32::try_from(body.len()).expect("bodies here are small");
    // How long the sender waits.
    let left_ms = 1_000_u32;
    let mut frame = length.to_be_bytes().to_vec();
    frame.extend([VERSION, service]);
    frame.extend(number.to_be_bytes());
    frame.extend(left_ms.to_be_bytes());
    frame.extend(body);
    frame
}

/// Returns a stream that node `me` opens.
fn stream(me: u64, rng: &mut Rng) -> Stream {
    let mut bytes = vec![*rng.pick(&KINDS).expect("there are some")];
    let mut may_be_done = false;
    for number in 0..rng.between(1, 4) {
        let (service, body) = match rng.below(4) {
            0 => (
                *rng.pick(&LEADING).expect("there are some"),
                in_others_name(me, rng),
            ),
            1 => (
                *rng.pick(&CHANGING).expect("there are some"),
                unreadable(rng),
            ),
            2 => {
                may_be_done = true;
                (
                    *rng.pick(&REQUESTING).expect("there are some"),
                    noise(200, rng),
                )
            }
            // No service has such a number. Those of the relay begin at 240.
            _ => (rng.between(200, 239).to_le_bytes()[0], noise(200, rng)),
        };
        bytes.extend(frame(service, number, &body));
    }
    if rng.in_thousand(300) {
        break_rules(&mut bytes, rng);
    }
    Stream { bytes, may_be_done }
}

/// Returns an append, a vote or the head of a snapshot that names another leader than its sender.
fn in_others_name(me: u64, rng: &mut Rng) -> Vec<u8> {
    /// Of an append: the entry before, the last committed entry, and one entry of 16 bytes. That
    /// entry makes node 1 at 127.0.0.1 the only member.
    const REST: &[u8] = &[
        1, 1, 5, 1, 1, 4, 1, 16, 1, 1, 6, 2, 1, 1, 1, 1, 1, 0, 127, 0, 0, 1, 0x89, 0x37,
    ];
    // Term, node, and that a majority agreed. The named node is older than this one.
    let vote = (rng.between(1, 1_000), rng.between(1, me - 1), true);
    let mut rest = REST.to_vec();
    mutate(&mut rest, rng);
    let vote = postcard::to_vec(&vote).expect("numbers can be written");
    [vec![VERSION], vote, rest].concat()
}

/// Returns bytes that begin like no version and no kind of request.
fn unreadable(rng: &mut Rng) -> Vec<u8> {
    [vec![0x7f], noise(500, rng)].concat()
}

/// Adds a frame that breaks the rules, or cuts off the last one.
fn break_rules(bytes: &mut Vec<u8>, rng: &mut Rng) {
    let mut last = frame(200, 9, b"body");
    let length = match rng.below(6) {
        0 => rng.below(COUNTED_BYTES.into()),
        1 => rng.between(
            u64::from(COUNTED_BYTES + BODY_BYTES_MAX) + 1,
            u32::MAX.into(),
        ),
        // A body that never comes.
        2 => rng.between(100, BODY_BYTES_MAX.into()),
        3 => {
            last[4] = VERSION + 1;
            18
        }
        4 => {
            bytes[0] = noise(1, rng)[0] | 0x80;
            18
        }
        _ => {
            last.truncate(last.len() - 3);
            18
        }
    };
    last[..4].copy_from_slice(&length.to_be_bytes()[4..]);
    bytes.extend(last);
}

/// Returns a message that gossip must ignore.
fn message(rng: &mut Rng) -> Vec<u8> {
    /// The protocol's mark and version, and a greeting with one node in it: node 0, which does not
    /// exist.
    const GREETING: &[u8] = &[0x53, 0xb0, 0, 0, 1, 0, 1, 0, b'0'];
    match rng.below(8) {
        0 => Vec::new(),
        1 => vec![VERSION; 80_000],
        2 => [vec![VERSION + 1], noise(100, rng)].concat(),
        3 | 4 => [vec![VERSION, 0], noise(1_000, rng)].concat(),
        _ => [vec![VERSION], GREETING.to_vec(), noise(1_000, rng)].concat(),
    }
}

/// A member that breaks the rules. It connects again when a node closes the connection.
pub struct Member<'a> {
    ports: &'a Ports,
    connection: Option<Connection>,
}

impl<'a> Member<'a> {
    pub fn new(ports: &'a Ports) -> Self {
        Self {
            ports,
            connection: None,
        }
    }

    /// Sends a stream or a message to one of the nodes.
    pub async fn send(&mut self, record: &Record, rng: &mut Rng) {
        let open = self.connection.take();
        let open = open.filter(|it| it.close_reason().is_none() && !rng.in_thousand(50));
        let connection = match open {
            Some(connection) => connection,
            None => match self.ports.connect(Side::Member, self.ports.any(rng)).await {
                Some(connection) => connection,
                None => return,
            },
        };
        if rng.in_thousand(200) {
            let message = message(rng);
            record.sent(MESSAGES, &message);
            // The node may close while this still writes.
            if let Ok(mut stream) = connection.open_uni().await {
                let _ = stream.write_all(&message).await;
                let _ = stream.finish();
            }
        } else {
            let Stream { bytes, may_be_done } = stream(self.ports.me(), rng);
            record.sent(FRAMES, &bytes);
            let response = exchange(&connection, &bytes).await.unwrap_or_default();
            evaluate(record, &response, may_be_done);
        }
        self.connection = Some(connection);
    }
}

/// Records the first response on a stream.
fn evaluate(record: &Record, response: &[u8], may_be_done: bool) {
    let Some(code) = response.get(CODE_AT) else {
        return;
    };
    record.record_response(FRAMES);
    if *code == DONE && !may_be_done {
        let reported = response.escape_ascii();
        record.fault(format!(
            "a member's invalid request was executed: {reported}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use transport::frame::take;

    use super::*;

    #[test]
    fn frames_are_understood_and_some_break_the_rules() {
        let mut understood = 0;
        let mut broken = 0;
        for seed in 0..1_000 {
            let Stream { bytes, .. } = stream(4, &mut Rng::for_purpose(seed, "frames"));
            let mut buffer = BytesMut::from(&bytes[1..]);
            while let Some(frame) = take(&mut buffer).transpose() {
                if frame.is_err() {
                    broken += 1;
                    break;
                }
                understood += 1;
            }
        }
        assert!(understood > 2_000, "only {understood} were understood");
        assert!((50..300).contains(&broken), "{broken} broke the rules");
    }

    #[test]
    fn a_member_never_leads_in_its_own_name() {
        let me = 4;
        for seed in 0..1_000 {
            let body = in_others_name(me, &mut Rng::for_purpose(seed, "votes"));
            let vote = postcard::take_from_bytes::<(u64, u64, bool)>(&body[1..]);
            let ((_, node, _), _) = vote.unwrap();
            assert!((1..me).contains(&node), "seed {seed} votes for node {node}");
        }
    }

    #[test]
    fn accepted_invalid_input_is_a_fault() {
        let record = Record::default();
        let rejected = frame(1, 0, b"no");
        let done = frame(DONE, 0, b"");
        evaluate(&record, &rejected, false);
        evaluate(&record, &done, true);
        evaluate(&record, b"", false);
        assert_eq!(record.faults(), [""; 0]);
        evaluate(&record, &done, false);
        assert_eq!(record.faults().len(), 1);
    }
}
