//! The record that every command reads and writes.
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::{Record, encode_as, read_body, unknown_version};
use crate::engine::level;
use crate::error::Fault;
use crate::privacy::hold::HoldFilter;
use crate::time::Timestamp;

/// The counters and times that nearly every command changes. They share one record, so updating
/// them takes one write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Log time: the latest stamp of a command that was not rejected.
    pub clock: Timestamp,
    /// How many ids of each noun were assigned.
    pub users: u64,
    pub videos: u64,
    pub comments: u64,
    pub messages: u64,
    pub nodes: u64,
    /// Counts follows, likes and notifications, and so orders them in all lists.
    pub sequence: u64,
    /// Counts changes of settings.
    pub revision: u64,
    /// Publish time of the newest video.
    pub newest: Timestamp,
    /// All remembered requests that were issued before this are deleted.
    pub requests_swept: Timestamp,
    /// All tokens that expired before this are deleted.
    pub expiries_swept: Timestamp,
    /// The feature level; see [`crate::engine::level`]. This field and the next two came with version 2.
    pub level: u32,
    /// The stamp of the last command that was not rejected. Unlike `clock` it may decrease.
    pub stamped: Timestamp,
    /// The time by which remembered requests expire; see [`crate::time`].
    pub request_time: Timestamp,
    /// The log time at which `login.provider_only` was turned on. Every token check needs it, and reads this record
    /// anyway. It came with version 3.
    pub provider_only_since: Option<Timestamp>,
    /// Tells most commands without a read that they concern no user under legal hold. It came with version 4.
    pub held: HoldFilter,
}

impl Totals {
    #[cold]
    fn encode_without_level(&self) -> Vec<u8> {
        let ids = [
            self.users,
            self.videos,
            self.comments,
            self.messages,
            self.nodes,
        ];
        let times = [self.newest, self.requests_swept, self.expiries_swept];
        encode_as(1, &(self.clock, ids, self.sequence, self.revision, times))
    }
}

/// Version 1 is written at level 0, and lacks the last five fields. Versions 3 and 4 are written only if their fields are set.
impl Record for Totals {
    const VERSION: u8 = 4;

    fn encode(&self) -> Vec<u8> {
        if self.level == level::UNSET && self.provider_only_since.is_none() && self.held.is_empty()
        {
            return self.encode_without_level();
        }
        let mut bytes = encode_as(Self::VERSION, self);
        if self.held.is_empty() {
            let unset = 1 + u8::from(self.provider_only_since.is_none());
            bytes[0] -= unset;
            bytes.truncate(bytes.len() - usize::from(unset));
        }
        bytes
    }

    fn migrate(version: u8, body: &[u8]) -> Result<Self, Fault> {
        if let 2 | 3 = version {
            let mut padded = SmallVec::<u8, 256>::from(body);
            (version..Self::VERSION).for_each(|_| padded.push(0));
            return read_body(&padded);
        }
        if version != 1 {
            return Err(unknown_version(version, Self::VERSION));
        }
        let body = [body, &[0; 5]].concat();
        let totals: Self = read_body(&body)?;
        Ok(Self {
            stamped: totals.clock,
            request_time: totals.clock,
            ..totals
        })
    }
}
