//! The oracle's rules for deleted messages and message requests.
use model::engine::command::Reply;
use model::error::Rejection;
use model::id::UserId;
use model::social::conversation::{Folder, ResolveMessageRequest};
use model::social::message::DeleteMessage;

use super::{Expected, Oracle};

impl Oracle {
    pub(in super::super) fn folder(&self, user: UserId, peer: UserId) -> Folder {
        self.folders.get(&(user, peer)).copied().unwrap_or_default()
    }

    pub(super) fn delete_message(&mut self, me: UserId, it: &DeleteMessage) -> Expected {
        let mut all = self.messages.iter_mut();
        let sent = all.find(|sent| (sent.from, sent.to, sent.id) == (me, it.to, it.message));
        let sent = sent.filter(|it| it.is_ordinary);
        let sent = sent.ok_or(Rejection::MessageNotFound)?;
        sent.text = String::new();
        sent.has_content = false;
        sent.is_unread = false;
        Ok(Reply::Done)
    }

    pub(super) fn resolve_request(&mut self, me: UserId, it: &ResolveMessageRequest) -> Expected {
        if self.between(me, it.peer).is_empty()
            || !(self.finds(Some(me), it.peer) || self.finds(None, it.peer))
        {
            return Err(Rejection::UserNotFound);
        }
        let folder = if it.is_accepted {
            Folder::Accepted
        } else {
            Folder::Declined
        };
        self.folders.insert((me, it.peer), folder);
        Ok(Reply::Done)
    }
}
