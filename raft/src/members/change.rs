//! A requested change of the membership, and what it assumes about the current one.
//!
//! A request is retried at later leaders for half a minute. Without its precondition, a deposed leader's plan could
//! undo what its successor has done meanwhile.
use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use transport::network::Service;

use crate::codec::{self, Malformed, WireLogId};
use crate::interface::Error;
use crate::message::{Admin, AdminOutcome, service};
use crate::types::StoredMembership;

const STALE: &str = "the membership has changed since this change was planned";

/// Names one version of the membership: the log entry that set it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipId(Option<WireLogId>);

/// What the requester has observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Precondition {
    Membership(MembershipId),
    /// Only the entry of one node, so that nodes which join together do not obstruct each other. `None`: it is not a
    /// member.
    Address {
        node: u64,
        address: Option<SocketAddr>,
    },
    /// This membership, or any in which `node` does not vote: a voter's removal that is interrupted half way leaves
    /// it a learner.
    MembershipOrDemoted {
        id: MembershipId,
        node: u64,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) admin: Admin,
    pub(crate) precondition: Option<Precondition>,
}

impl MembershipId {
    pub(crate) fn of(membership: &StoredMembership) -> Self {
        Self(membership.log_id().map(WireLogId::from))
    }
}

impl Error {
    /// Returns whether a change was certainly not made, because it was planned from another membership.
    #[must_use]
    pub fn is_stale_plan(&self) -> bool {
        matches!(self, Self::Unavailable { reason, .. } if reason == STALE)
    }
}

impl From<Admin> for Change {
    fn from(admin: Admin) -> Self {
        Self {
            admin,
            precondition: None,
        }
    }
}

impl Admin {
    /// Makes this change valid only on top of the membership that it was planned `from`.
    pub(crate) fn planned(self, from: MembershipId) -> Change {
        Change::new(self, Precondition::Membership(from))
    }
}

impl Change {
    fn new(admin: Admin, precondition: Precondition) -> Self {
        Self {
            admin,
            precondition: Some(precondition),
        }
    }

    /// Makes `node` a member with this `address`, provided that it still has the `known` one.
    pub(crate) fn settle(node: u64, known: Option<SocketAddr>, address: SocketAddr) -> Self {
        let unchanged = Precondition::Address {
            node,
            address: known,
        };
        Self::new(Admin::AddLearner { node, address }, unchanged)
    }

    /// Removes `node` from the membership `id`. A learner's removal needs exactly that membership, because a deposed
    /// leader takes every learner for lost.
    pub(crate) fn remove(node: u64, is_voter: bool, id: MembershipId) -> Self {
        let precondition = if is_voter {
            Precondition::MembershipOrDemoted { id, node }
        } else {
            Precondition::Membership(id)
        };
        Self::new(Admin::Remove { node }, precondition)
    }

    /// Decodes a request of [`service::ADMIN`] or [`service::ADMIN_IF`].
    pub(crate) fn decode(service: Service, body: &[u8]) -> Result<Self, Malformed> {
        if service == service::ADMIN {
            return codec::decode::<Admin>(service.name, body).map(Self::from);
        }
        let (admin, precondition) = codec::decode(service.name, body)?;
        Ok(Self::new(admin, precondition))
    }

    /// Returns the outcome if this change must not be proposed on top of `current`. A change whose result exists is
    /// done whatever its precondition, because an earlier attempt may have caused it.
    pub(crate) fn outcome_on(
        &self,
        current: &StoredMembership,
        committed: &StoredMembership,
    ) -> Option<AdminOutcome> {
        let is_achieved = self.is_achieved_in(current);
        // The leader that began a joint consensus is still at work, or `membership::finish` will end it.
        if current.get_joint_config().len() > 1 || is_achieved && !self.is_achieved_in(committed) {
            return Some(AdminOutcome::Later {
                reason: "a previous membership change is still in progress".to_owned(),
            });
        }
        if is_achieved {
            return Some(AdminOutcome::Done);
        }
        let is_stale = self.precondition.is_some_and(|it| !it.holds_in(current));
        is_stale.then(|| AdminOutcome::Rejected {
            reason: STALE.to_owned(),
        })
    }

    fn is_achieved_in(&self, membership: &StoredMembership) -> bool {
        match &self.admin {
            Admin::AddLearner { node, address } | Admin::SetAddress { node, address } => {
                address_in(membership, *node) == Some(*address)
            }
            Admin::SetVoters { voters } => {
                let is_wanted = |set: &BTreeSet<u64>| set == voters;
                membership.get_joint_config().iter().all(is_wanted)
            }
            Admin::Remove { node } => address_in(membership, *node).is_none(),
            Admin::TransferLeader { .. } | Admin::AcceptClocks => false,
        }
    }
}

impl Precondition {
    fn holds_in(self, membership: &StoredMembership) -> bool {
        match self {
            Self::Membership(id) => id == MembershipId::of(membership),
            Self::Address { node, address } => address == address_in(membership, node),
            Self::MembershipOrDemoted { id, node } => {
                id == MembershipId::of(membership) || membership.voter_ids().all(|it| it != node)
            }
        }
    }
}

fn address_in(membership: &StoredMembership, node: u64) -> Option<SocketAddr> {
    membership.get_node(&node).map(|member| member.address)
}
