//! How many objects of each kind a state of a given size holds.
use crate::world::Ring;

/// 1 user, 5 videos, 100 likes, 50 follows (10,000 : 50,000 : 1 M : 500,000), 20 comments and 24
/// messages: 200 objects.
pub const OBJECTS_PER_USER: usize = 200;
pub const VIDEOS_PER_USER: usize = 5;
const LIKES_PER_USER: usize = 100;
const FOLLOWS_PER_USER: usize = 50;
const COMMENTS_PER_USER: usize = 20;
const MESSAGES_PER_USER: usize = 24;
/// Each user writes to three others, which makes eight messages for each of them.
const PEERS_PER_USER: usize = 3;

/// The contents of a state.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub users: usize,
    pub videos: usize,
    pub comments: usize,
    pub messages: usize,
    /// Likes, from users to videos.
    pub likes: Ring,
    /// Follows, from users to other users; see [`Plan::followee`].
    pub follows: Ring,
}

/// What users do after they have registered and published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Like,
    Follow,
    Comment,
    Message,
}

impl Plan {
    /// Returns a plan with about `objects` objects and whole users. With 50 users or fewer, each
    /// user follows all others.
    #[must_use]
    pub fn of(objects: usize) -> Self {
        let users = (objects / OBJECTS_PER_USER).max(2);
        let videos = users * VIDEOS_PER_USER;
        Self {
            users,
            videos,
            comments: users * COMMENTS_PER_USER,
            messages: users * MESSAGES_PER_USER,
            likes: Ring {
                targets: videos,
                taken: LIKES_PER_USER.min(videos / 2),
                salt: 1,
            },
            follows: Ring {
                targets: users - 1,
                taken: FOLLOWS_PER_USER.min(users - 1),
                salt: 2,
            },
        }
    }

    #[must_use]
    pub fn objects(&self) -> usize {
        let interactions: usize = self.interactions().iter().map(|(_, count)| count).sum();
        self.users + self.videos + interactions
    }

    #[must_use]
    pub fn interactions(&self) -> [(Kind, usize); 4] {
        [
            (Kind::Like, self.users * self.likes.taken),
            (Kind::Follow, self.users * self.follows.taken),
            (Kind::Comment, self.comments),
            (Kind::Message, self.messages),
        ]
    }

    /// Returns the `step`-th user that `user` follows, never the user itself.
    #[must_use]
    pub fn followee(&self, user: usize, step: usize) -> usize {
        let other = self.follows.target(user, step);
        other + usize::from(other >= user)
    }

    /// Returns the receiver of the `step`-th message of `user`.
    #[must_use]
    pub fn peer(&self, user: usize, step: usize) -> usize {
        self.followee(user, step % PEERS_PER_USER.min(self.follows.taken))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_all_of_them_together() {
        assert_eq!(Plan::of(10_000_000).objects(), 10_000_000);
        // One follow less per user, since there are only 49 others.
        assert_eq!(Plan::of(10_000).objects(), 9_950);
        assert!(Plan::of(0).objects() > 0);
    }

    #[test]
    fn nobody_follows_themselves() {
        let plan = Plan::of(10_000);
        for user in 0..plan.users {
            let others: std::collections::BTreeSet<_> = (0..plan.follows.taken)
                .map(|step| plan.followee(user, step))
                .collect();
            assert!(others.len() == 49 && !others.contains(&user));
        }
    }
}
