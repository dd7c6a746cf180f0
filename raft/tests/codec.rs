//! The fixed bytes of every format. A changed format gets a new version; never edit the bytes here.
use std::collections::BTreeSet;
use std::net::SocketAddr;

use bytes::Bytes;
use model::account::token::TokenHash;
use model::engine::command::{Command, Operation, Reply, RequestId};
use model::error::Rejection;
use model::id::UserId;
use model::social::relation::Follow;
use model::time::Timestamp;
use openraft::entry::RaftEntry;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};

use crate::codec::{self, Malformed, SequenceBuilder};
use crate::members::change::{MembershipId, Precondition};
use crate::message::{
    Admin, AdminOutcome, Appended, NodeInfo, ReadIndex, Revocation, Revoked, SessionGrant,
    SessionResponse, SnapshotHead, SnapshotRest, SnapshotTaken, StartAnnouncement, StartResponse,
    Transfer, Transferred, WireVoteRequest, WireVoteResponse, Write, WriteOutcome, Yielded,
    decode_append, encode_append,
};
use crate::read::session_lease::SessionKey;
use crate::types::{
    CommandBatch, Entry, Member, Membership, StoredMembership, Types, Vote, log_id,
};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn operation() -> Operation {
    Operation::Follow(Follow { user: UserId(5) })
}

fn batch() -> CommandBatch {
    let mut builder = SequenceBuilder::new();
    builder.push(&Command {
        request: RequestId([7; 16]),
        issued: Timestamp(300),
        stamp: Timestamp(301),
        actor: Some(TokenHash([3; 32])),
        operation: operation(),
    });
    CommandBatch(builder.finish())
}

fn membership() -> Membership {
    let address: SocketAddr = "10.0.0.1:7".parse().unwrap();
    let voters = BTreeSet::from([1]);
    let nodes = std::collections::BTreeMap::from([(1, Member { address })]);
    Membership::new(vec![voters], nodes).unwrap()
}

const BATCH: &str = "0107070707070707070707070707070707ac02ad0201\
    0303030303030303030303030303030303030303030303030303030303030303\
    0805";

#[test]
fn entries_votes_and_markers_keep_their_bytes() {
    assert_eq!(hex(&codec::encode_log_id(log_id(2, 300))), "0102ac02");
    assert_eq!(
        hex(&codec::encode_vote(Vote::new_committed(2, 3))),
        "01020301"
    );
    assert_eq!(hex(&batch().0), BATCH);
    let blank = codec::encode_entry(&Entry::new_blank(log_id(2, 5)));
    assert_eq!(hex(&blank), "01020500");
    let normal = codec::encode_entry(&Entry::new_normal(log_id(2, 5), batch()));
    assert_eq!(
        hex(&normal),
        format!("01020501{:02x}{BATCH}", BATCH.len() / 2)
    );
    let members = codec::encode_entry(&Entry::new_membership(log_id(2, 5), membership()));
    assert_eq!(hex(&members), "010205020101010101000a00000107");
    let stored = StoredMembership::new(Some(log_id(1, 4)), membership());
    let marker = codec::encode_marker(Some(log_id(2, 300)), &stored);
    assert_eq!(hex(&marker), "010102ac020101040101010101000a00000107");
}

#[test]
fn entries_votes_and_markers_come_back() {
    for entry in [
        Entry::new_blank(log_id(2, 5)),
        Entry::new_normal(log_id(2, 6), batch()),
        Entry::new_membership(log_id(2, 7), membership()),
    ] {
        let bytes = codec::encode_entry(&entry);
        assert_eq!(codec::decode_entry(&bytes).unwrap(), entry);
    }
    for vote in [Vote::new(3, 4), Vote::new_committed(5, 6)] {
        assert_eq!(codec::decode_vote(&codec::encode_vote(vote)).unwrap(), vote);
    }
    let stored = StoredMembership::new(Some(log_id(1, 4)), membership());
    let marker = codec::encode_marker(Some(log_id(2, 300)), &stored);
    let meta = codec::decode_marker(&marker).unwrap();
    assert_eq!(meta.last_log_id, Some(log_id(2, 300)));
    assert_eq!(meta.last_membership, stored);
    assert_eq!(codec::marker_index(&marker), Ok(300));
    assert_eq!(codec::marker_index(b""), Ok(0));
    assert_eq!(codec::decode_batch(&batch()).unwrap().len(), 1);
}

#[test]
fn a_batch_in_an_entry_is_not_copied() {
    let bytes = codec::encode_entry(&Entry::new_normal(log_id(2, 6), batch()));
    let entry = codec::decode_entry(&bytes).unwrap();
    let openraft::EntryPayload::Normal(CommandBatch(inner)) = &entry.payload else {
        panic!("{entry:?}");
    };
    assert!(bytes.as_ptr_range().contains(&inner.as_ptr()));
}

#[test]
fn votes_and_appends_keep_their_bytes() {
    let mut request = VoteRequest::<Types>::new(Vote::new(2, 3), Some(log_id(1, 9)));
    request.leadership_transfer_from = Some(Vote::new_committed(1, 1));
    let give = VoteResponse::<Types>::new(Vote::new(2, 3), Some(log_id(1, 9)), true);
    let append = AppendEntriesRequest::<Types> {
        vote: Vote::new_committed(2, 3),
        prev_log_id: Some(log_id(1, 4)),
        entries: vec![Entry::new_blank(log_id(2, 5))],
        leader_commit: None,
    };
    let vote = Vote::new_committed(2, 3);
    let held = [
        (
            codec::encode(&WireVoteRequest::from(request)),
            "0102030001010901".to_owned(),
        ),
        (
            codec::encode(&WireVoteResponse::from(give)),
            "0102030001010901".to_owned(),
        ),
        (
            encode_append(&append),
            "01020301010104000104010205 00".replace(' ', ""),
        ),
        (codec::encode(&Appended::All), "0100".to_owned()),
        (codec::encode(&Appended::Conflict), "0102".to_owned()),
        (
            codec::encode(&Appended::HintedConflict(vec![log_id(1, 9).into()])),
            "0104010109".to_owned(),
        ),
        (
            codec::encode(&Appended::HigherVote(vote.into())),
            "0103020301".to_owned(),
        ),
        (
            codec::encode(&SnapshotHead {
                vote: vote.into(),
                bytes: 300,
                marker: codec::Raw(&[8, 9]),
            }),
            "01020301ac02020809".to_owned(),
        ),
        (
            codec::encode(&SnapshotRest {
                head: SnapshotHead {
                    vote: vote.into(),
                    bytes: 300,
                    marker: codec::Raw(&[8, 9]),
                },
                id: "ab".to_owned(),
                skipped: 3,
            }),
            "01020301ac0202080902616203".to_owned(),
        ),
        (
            codec::encode(&SnapshotTaken { vote: vote.into() }),
            "01020301".to_owned(),
        ),
        (
            codec::encode(&Transfer {
                from: vote.into(),
                to: 4,
                last: None,
            }),
            "010203010400".to_owned(),
        ),
        (codec::encode(&Transferred::Done), "0100".to_owned()),
    ];
    assert_held(&held);
}

#[test]
fn requests_and_outcomes_keep_their_bytes() {
    let write = Write {
        request: RequestId([7; 16]),
        issued: Timestamp(300),
        actor: None,
        operation: operation(),
    };
    let mut two = SequenceBuilder::new();
    two.push(&write);
    two.push(&write);
    let address: SocketAddr = "10.0.0.1:7".parse().unwrap();
    let seven = "07070707070707070707070707070707";
    let held = [
        (
            two.finish(),
            format!("01{seven}ac02000805{seven}ac02000805"),
        ),
        (
            codec::encode(&Vec::<WriteOutcome>::new()),
            "0100".to_owned(),
        ),
        (
            codec::encode(&WriteOutcome::Done {
                reply: Reply::Rejected(Rejection::NameTaken),
                index: 300,
            }),
            "01000101ac02".to_owned(),
        ),
        (
            codec::encode(&WriteOutcome::NotLeader { leader: Some(3) }),
            "01010103".to_owned(),
        ),
        (
            codec::encode(&WriteOutcome::Rejected {
                reason: "no".to_owned(),
                retry_after_ms: 200,
            }),
            "0102026e6fc801".to_owned(),
        ),
        (
            codec::encode(&(
                Vec::<WriteOutcome>::new(),
                codec::WireLogId::from(log_id(2, 300)),
            )),
            "010002ac02".to_owned(),
        ),
        (codec::encode(&ReadIndex::At(300)), "0100ac02".to_owned()),
        (codec::encode(&ReadIndex::NoQuorum), "0102".to_owned()),
        (
            codec::encode(&Admin::AddLearner { node: 4, address }),
            "010004000a00000107".to_owned(),
        ),
        (
            codec::encode(&Admin::TransferLeader { to: None }),
            "010400".to_owned(),
        ),
        (codec::encode(&AdminOutcome::Done), "0100".to_owned()),
        (codec::encode(&Admin::AcceptClocks), "0105".to_owned()),
        (NodeInfo::request(), "0101".to_owned()),
        (codec::encode(&about()), "01ac020102".to_owned()),
    ];
    assert_held(&held);
}

#[test]
fn starts_keep_their_bytes() {
    assert_held(&[
        (
            codec::encode(&StartAnnouncement {
                number: 300,
                names: vec![1, 2],
                takes_part: true,
            }),
            "01ac0202010201".to_owned(),
        ),
        (
            codec::encode(&StartResponse::Plausible { had: 300 }),
            "0100ac02".to_owned(),
        ),
        (
            codec::encode(&StartResponse::Later { number: 3 }),
            "010103".to_owned(),
        ),
    ]);
}

#[test]
fn session_leases_keep_their_bytes() {
    let sessions = vec![SessionKey(1), SessionKey(300)];
    assert_held(&[
        (codec::encode(&sessions), "010201ac02".to_owned()),
        (
            codec::encode(&SessionResponse::Given {
                term: 2,
                index: 300,
                lease: Some(5),
                sessions: vec![
                    SessionGrant::Holder { number: 6 },
                    SessionGrant::Once,
                    SessionGrant::Later,
                ],
            }),
            "010002ac0201050300060102".to_owned(),
        ),
        (
            codec::encode(&SessionResponse::NotLeader),
            "0101".to_owned(),
        ),
        (
            codec::encode(&Revocation {
                term: 2,
                number: 300,
                sessions: vec![SessionKey(1)],
            }),
            "0102ac020101".to_owned(),
        ),
        (
            codec::encode(&Revoked { applied: 300 }),
            "01ac02".to_owned(),
        ),
        (
            codec::encode(&Yielded {
                heard_ms_ago: 300,
                lent: Some(BTreeSet::from([1, 3])),
            }),
            "01ac0201020103".to_owned(),
        ),
    ]);
}

fn about() -> NodeInfo {
    NodeInfo {
        now: Timestamp(300),
        is_disk_low: true,
        level: 2,
    }
}

fn assert_held(held: &[(Bytes, String)]) {
    for (number, (bytes, expected)) in held.iter().enumerate() {
        assert_eq!(&hex(bytes), expected, "message {number}");
    }
}

#[test]
fn appends_come_back() {
    let append = AppendEntriesRequest::<Types> {
        vote: Vote::new_committed(2, 3),
        prev_log_id: Some(log_id(1, 4)),
        entries: vec![
            Entry::new_blank(log_id(2, 5)),
            Entry::new_normal(log_id(2, 6), batch()),
        ],
        leader_commit: Some(log_id(1, 3)),
    };
    let back = decode_append(&encode_append(&append)).unwrap();
    assert_eq!(back.leader, 3);
    assert_eq!(back.request.vote, append.vote);
    assert_eq!(back.request.prev_log_id, append.prev_log_id);
    assert_eq!(back.request.leader_commit, append.leader_commit);
    assert_eq!(back.request.entries, append.entries);
    for response in [
        Ok(Some(log_id(1, 5))),
        Err(AppendError::Conflict {
            log_id: log_id(1, 2),
            hint: None,
        }),
        Err(AppendError::HigherVote(Vote::new(9, 1))),
    ] {
        let bytes = codec::encode(&Appended::from(response.clone()));
        let back: Appended = codec::decode("an answer", &bytes).unwrap();
        let back = back.into_result(Some(log_id(1, 2)), Some(log_id(1, 5)));
        assert_eq!(back, Some(response));
    }
}

#[test]
fn positions_that_do_not_fit_an_append_are_not_passed_on() {
    let result = |response: Appended| response.into_result(Some(log_id(1, 2)), Some(log_id(1, 5)));
    let hinted = |index| result(Appended::HintedConflict(vec![log_id(1, index).into()]));
    assert_ne!(hinted(1), result(Appended::Conflict));
    assert_eq!(hinted(2), result(Appended::Conflict));
    assert_eq!(result(Appended::UpTo(Some(log_id(1, 6).into()))), None);
}

#[test]
fn invalid_bytes_are_rejected_with_a_reason() {
    let newer = Bytes::from_static(&[2, 0, 0, 0]);
    let what = codec::decode_entry(&newer).unwrap_err();
    assert!(
        matches!(what, Malformed::Version { found: 2, .. }),
        "{what}"
    );
    for bad in [&[][..], &[1], &[1, 2, 5, 9], &[1, 2, 5, 0, 0]] {
        let what = codec::decode_entry(&Bytes::copy_from_slice(bad)).unwrap_err();
        assert!(matches!(what, Malformed::Bytes { .. }), "{what}");
    }
    let mut cut = batch().0.to_vec();
    cut.pop();
    assert!(codec::decode_batch(&CommandBatch(cut.into())).is_err());
}

#[test]
fn preconditions_and_idle_times_keep_their_bytes() {
    let stored = StoredMembership::new(Some(log_id(3, 300)), membership());
    let unchanged = Precondition::Membership(MembershipId::of(&stored));
    let removal = (Admin::Remove { node: 4 }, unchanged);
    assert_eq!(hex(&codec::encode(&removal)), "010204000103ac02");
    let absent = Precondition::Address {
        node: 4,
        address: None,
    };
    assert_eq!(hex(&codec::encode(&absent)), "01010400");
    let idle_times = vec![None, Some(std::time::Duration::new(9, 300))];
    assert_eq!(hex(&codec::encode(&idle_times)), "0102000109ac02");
}
