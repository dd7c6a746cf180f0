//! Chat: one order of messages for both users and all nodes.
use std::time::Duration;

use checkers::history::Action;
use http::{HeaderValue, Method};
use model::id::UserId;
use model::social::conversation::MarkRead;
use model::social::notification::ReadNotifications;
use raft::interface::Proposal;
use serde_json::Value;

use super::super::clock;
use super::super::endpoints::CallResult;
use super::stage::{proposal, token_hash};
use super::{
    CONSISTENCY, Client, Freshness, Reply, STALENESS, column, header, parse_reply, request,
};

fn key_of(one: u64, other: u64) -> String {
    format!("chat/{}-{}", one.min(other), one.max(other))
}

fn texts(body: &Value) -> Vec<String> {
    column(body, "message_list", "content", |content: &Value| {
        content.as_str().map(str::to_owned)
    })
}

impl Client {
    /// A neighbour in the list: few conversations get long.
    fn peer(&mut self) -> Option<u64> {
        let users = &self.stage.users;
        let me = users.iter().position(|user| user.id == self.me.id)?;
        let step = if self.rng.below(2) == 0 {
            1
        } else {
            users.len() - 1
        };
        let peer = users[(me + step) % users.len()].id;
        (peer != self.me.id).then_some(peer)
    }

    pub(super) async fn talk(&mut self, node: u64) {
        let Some(peer) = self.peer() else {
            return;
        };
        let text = self.text();
        let path =
            format!("/douyin/message/action/?to_user_id={peer}&action_type=1&content={text}");
        let begun = self.context.record.begin(
            node,
            Action::Append {
                key: key_of(self.me.id, peer),
                sender: self.me.id.to_string(),
                text: text.clone(),
            },
        );
        match self.post(node, &path).await {
            Reply::Done(_) => {
                self.context.record.ok(begun);
                let sent = self.sent.entry(peer).or_default();
                sent.insert(text, clock::now_ms());
            }
            Reply::No(_) => self.context.record.fail(begun),
            Reply::Unknown => self.context.record.unknown(begun),
        }
    }

    pub(crate) async fn listen(&mut self, node: u64) {
        let Some(peer) = self.peer() else {
            return;
        };
        let fresh = self.freshness();
        self.listen_to(node, peer, fresh).await;
        // Any outcome is valid. The invariants recount the unread messages and the notifications on every node, and
        // check that the command stays out of the log until the feature level allows it.
        let mark = MarkRead {
            peer: UserId(peer),
            up_to: None,
        };
        let mark = match self.rng.below(3) {
            0 => ReadNotifications { up_to: None }.into(),
            _ => mark.into(),
        };
        let proposal = Proposal {
            actor: token_hash(&self.me.token).ok(),
            ..proposal(&mut self.rng, mark)
        };
        self.propose(node, proposal).await;
    }

    pub(super) async fn listen_to(&mut self, node: u64, peer: u64, fresh: Freshness) {
        let path = format!("/douyin/message/chat/?to_user_id={peer}");
        let key = key_of(self.me.id, peer);
        let read = |texts| Action::ReadLog {
            key: key.clone(),
            after: None,
            from: None,
            texts,
        };
        let begun =
            (fresh == Freshness::Newest).then(|| self.context.record.begin(node, read(None)));
        let reply = self.send_request(node, Method::GET, &path, fresh).await;
        let Reply::Done(body) = reply else {
            if let Some(begun) = begun {
                self.context.record.fail(begun);
            }
            return;
        };
        let texts = texts(&body);
        self.evaluate_chat(peer, &texts);
        self.heard.insert(peer, texts.clone());
        if let Some(begun) = begun {
            self.context.record.ok_with(begun, read(Some(texts)));
        }
    }

    /// Reads what may be old, and checks that it is no older than requested, and than the node says.
    pub(super) async fn read_stale(&mut self, node: u64) {
        let Some(peer) = self.peer() else {
            return;
        };
        let bound = self.rng.below(1_000);
        let (level, bound) = match self.rng.below(2) {
            0 => ("local".to_owned(), None),
            _ => (format!("bounded;ms={bound}"), Some(bound)),
        };
        let token = &self.me.token;
        let path = format!("/douyin/message/chat/?to_user_id={peer}&token={token}");
        let mut request = request(Method::GET, &path, None);
        let level = HeaderValue::from_str(&level).expect("plain text");
        request.headers_mut().insert(CONSISTENCY, level);
        let timeout = Duration::from_millis(self.context.run_config.read_timeout_ms + 1_000);
        let began = clock::now_ms();
        let heard = self
            .context
            .endpoints
            .send_request(node, request, timeout)
            .await;
        let staleness = match &heard {
            CallResult::HttpResponse(response) => header(&response.headers, STALENESS),
            CallResult::Rejected | CallResult::Nothing => None,
        };
        // `unknown` promises nothing.
        let staleness: Option<u64> = staleness.and_then(|age| age.parse().ok());
        let Reply::Done(body) = parse_reply(heard) else {
            return;
        };
        let texts = texts(&body);
        for age in [staleness, bound].into_iter().flatten() {
            let mut sent = self.sent.get(&peer).into_iter().flatten();
            let missing = sent.find(|(text, at)| **at + age < began && !texts.contains(text));
            let evaluated = match missing {
                Some((text, at)) => Err(format!(
                    "node {node} lacks {text} (written at {at} ms) in a read at {began} ms, \
                     but reports a staleness of {age} ms"
                )),
                None => Ok(()),
            };
            self.evaluate("no response is staler than it reports", evaluated);
        }
    }

    /// Messages read before must stay in place, and sent ones must be there.
    fn evaluate_chat(&self, peer: u64, texts: &[String]) {
        let before = self.heard.get(&peer).map_or(&[][..], Vec::as_slice);
        let evaluated = if texts.starts_with(before) {
            Ok(())
        } else {
            Err(format!(
                "conversation with {peer}: an earlier read returned {:?}, and this one {:?}",
                before.last(),
                texts.last()
            ))
        };
        self.evaluate("monotonic reads", evaluated);
        let mut sent = self.sent.get(&peer).into_iter().flatten();
        let evaluated = match sent.find(|(text, _)| !texts.contains(text)) {
            Some((text, _)) => Err(format!("{text} was sent to {peer} but is missing")),
            None => Ok(()),
        };
        self.evaluate("read your writes", evaluated);
    }
}
