//! Lists the users and videos of a filled state, for clients that use HTTP only.
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;

use crate::plan::{Plan, VIDEOS_PER_USER};
use crate::world::{Ring, World, name, secret};

/// All users and videos, and the counts that every profile shows.
#[derive(Debug, Serialize)]
pub struct Roster {
    /// Shuffled: neighbours in this list are far apart in the state.
    pub users: Vec<User>,
    /// Video ids in the order of a ring, along which users like them.
    pub videos: Vec<u64>,
    pub follow_count: usize,
    pub work_count: usize,
    /// Each user likes this number of consecutive videos on the ring.
    pub favorite_count: usize,
}

/// A user and the credentials to act as that user.
#[derive(Debug, Serialize)]
pub struct User {
    pub id: u64,
    pub name: String,
    pub token: String,
    /// Place on the ring of the first video that this user likes.
    pub likes_from: usize,
}

impl Roster {
    /// Lists a state that was filled by `plan` with `world`.
    #[must_use]
    pub fn of(plan: &Plan, world: &World) -> Self {
        let mixed = Ring {
            targets: plan.users,
            taken: 0,
            salt: 0,
        };
        let users = (0..plan.users).map(|place| {
            let number = mixed.at(place);
            User {
                id: world.users[number].0,
                name: name(number),
                token: token(number),
                likes_from: plan.likes.begin(number),
            }
        });
        let videos = (0..plan.videos).map(|place| world.videos[plan.likes.at(place)].0);
        Self {
            users: users.collect(),
            videos: videos.collect(),
            follow_count: plan.follows.taken,
            work_count: VIDEOS_PER_USER,
            favorite_count: plan.likes.taken,
        }
    }
}

/// Returns the token as the api writes it. Its log index is 0, which every node has reached.
pub(crate) fn token(number: usize) -> String {
    format!("yin1.0.{}", URL_SAFE_NO_PAD.encode(secret(number)))
}
