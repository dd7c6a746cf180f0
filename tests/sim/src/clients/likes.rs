//! Likes and follows: registers with one writer each.
use checkers::history::Action;
use http::Method;

use super::{Client, Freshness, Known, Reply, column};

fn key_of_like(user: u64, video: u64) -> String {
    format!("like/{user}/{video}")
}

fn key_of_follow(user: u64, other: u64) -> String {
    format!("follow/{user}/{other}")
}

impl Client {
    pub(super) async fn like(&mut self, node: u64) {
        let Some(video) = self.rng.pick(&self.stage.videos).copied() else {
            return;
        };
        let is_on = match self.likes.get(&video).copied().unwrap_or_default() {
            // An unknown write may still take effect, so this stays unknown.
            Known::Unsure => return,
            // Sometimes writes the same value again, which must change nothing.
            known => (known == Known::On) == (self.rng.below(5) == 0),
        };
        let (wanted, action) = wanted(is_on);
        let path = format!("/douyin/favorite/action/?video_id={video}&action_type={action}");
        let begun = self.context.record.begin(
            node,
            Action::Write {
                key: key_of_like(self.me.id, video),
                value: i64::from(is_on),
            },
        );
        if let Some(known) = self.write(node, begun, &path, wanted).await {
            self.likes.insert(video, known);
        }
    }

    pub(super) async fn follow(&mut self, node: u64) {
        let users: Vec<u64> = self.stage.users.iter().map(|user| user.id).collect();
        let Some(other) = self.rng.pick(&users).copied() else {
            return;
        };
        if other == self.me.id {
            return;
        }
        let is_on = match self.follows.get(&other).copied().unwrap_or_default() {
            Known::Unsure => return,
            known => (known == Known::On) == (self.rng.below(5) == 0),
        };
        let (wanted, action) = wanted(is_on);
        let path = format!("/douyin/relation/action/?to_user_id={other}&action_type={action}");
        let begun = self.context.record.begin(
            node,
            Action::Write {
                key: key_of_follow(self.me.id, other),
                value: i64::from(is_on),
            },
        );
        if let Some(known) = self.write(node, begun, &path, wanted).await {
            self.follows.insert(other, known);
        }
    }

    pub(crate) async fn read_likes(&mut self, node: u64) {
        let users: Vec<u64> = self.stage.users.iter().map(|user| user.id).collect();
        let fresh = self.freshness();
        let user = match fresh {
            Freshness::Session | Freshness::Token => self.me.id,
            Freshness::Newest => self.rng.pick(&users).copied().unwrap_or(self.me.id),
        };
        let Some(video) = self.rng.pick(&self.stage.videos).copied() else {
            return;
        };
        let path = format!("/douyin/favorite/list/?user_id={user}");
        let key = key_of_like(user, video);
        let list = ("video_list", video);
        let listed = self.read_member(node, &path, fresh, key, list).await;
        if user == self.me.id {
            let known = self.likes.get(&video).copied().unwrap_or_default();
            self.evaluate_own(listed, known, &format!("the like of {video}"));
        }
    }

    pub(crate) async fn read_follows(&mut self, node: u64) {
        let users: Vec<u64> = self.stage.users.iter().map(|user| user.id).collect();
        let fresh = self.freshness();
        let user = match fresh {
            Freshness::Session | Freshness::Token => self.me.id,
            Freshness::Newest => self.rng.pick(&users).copied().unwrap_or(self.me.id),
        };
        let Some(other) = self.rng.pick(&users).copied() else {
            return;
        };
        // Reads either of the two lists, because they must agree.
        let is_reverse = self.rng.below(2) == 0;
        let (path, member) = if is_reverse {
            let path = format!("/douyin/relation/follower/list/?user_id={other}");
            (path, user)
        } else {
            let path = format!("/douyin/relation/follow/list/?user_id={user}");
            (path, other)
        };
        let key = key_of_follow(user, other);
        let list = ("user_list", member);
        let listed = self.read_member(node, &path, fresh, key, list).await;
        if user == self.me.id {
            let known = self.follows.get(&other).copied().unwrap_or_default();
            self.evaluate_own(listed, known, &format!("that it follows {other}"));
        }
    }

    /// Returns whether an item is in a list. Only reads with `Freshness::Newest` are recorded.
    async fn read_member(
        &mut self,
        node: u64,
        path: &str,
        fresh: Freshness,
        key: String,
        (list, member): (&str, u64),
    ) -> Option<bool> {
        let begun = (fresh == Freshness::Newest).then(|| {
            let key = key.clone();
            self.context
                .record
                .begin(node, Action::Read { key, value: None })
        });
        let reply = self.send_request(node, Method::GET, path, fresh).await;
        let Reply::Done(body) = reply else {
            if let Some(begun) = begun {
                self.context.record.fail(begun);
            }
            return None;
        };
        let members = column(&body, list, "id", serde_json::Value::as_u64);
        let is_in = members.contains(&member);
        if let Some(begun) = begun {
            let value = Some(i64::from(is_in));
            self.context
                .record
                .ok_with(begun, Action::Read { key, value });
        }
        Some(is_in)
    }

    /// Checks that a client sees its own writes on every node.
    fn evaluate_own(&self, seen: Option<bool>, known: Known, what: &str) {
        let is_wrong = match (seen, known) {
            (None, _) | (_, Known::Unsure) => false,
            _ if self.is_guest => false,
            (Some(seen), known) => seen != (known == Known::On),
        };
        let evaluated = if is_wrong {
            Err(format!(
                "user {} expects {what} to be {known:?}, but read {seen:?}",
                self.me.id
            ))
        } else {
            Ok(())
        };
        self.evaluate("read your writes", evaluated);
    }
}

fn wanted(is_on: bool) -> (Known, u8) {
    if is_on {
        (Known::On, 1)
    } else {
        (Known::Off, 2)
    }
}
