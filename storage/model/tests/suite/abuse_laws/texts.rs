//! Laws 1 to 5 for comments, messages and profiles.
use harness::rng::Rng;
use model::account::profile::EditProfile;
use model::engine::command::{Operation, Reply};
use model::engine::key::{self, Newest};
use model::engine::read::Read;
use model::id::UserId;
use model::moderation::queue::Queue;
use model::moderation::{FileReport, Subject, Target, spam};
use model::privacy::visibility::{self, Context, Role, UserState};
use model::social::comment::change::EditComment;
use model::social::comment::{self, AddComment, DeleteComment};
use model::social::message::{DeleteMessage, SendMessage};

use super::{History, Snapshot};

/// A comment, a message or a profile. It stays in the history after its deletion.
#[derive(Clone)]
pub(super) struct Text {
    pub(super) target: Target,
    /// The recipient and the text of a message.
    pub(super) sent: Option<(UserId, String)>,
}

impl History {
    /// Chooses a command that writes, edits or deletes a text.
    #[rustfmt::skip]
    pub(super) fn choose_text(&self, rng: &mut Rng, text: String) -> (usize, Operation) {
        let Text { target, sent } = &self.texts[rng.index(self.texts.len())];
        let anybody = rng.index(4);
        let author = self.index(target.user);
        match (rng.below(8), target.subject, sent) {
            (0..3, ..) => (anybody, AddComment { video: self.videos[rng.index(3)], text }.into()),
            (3..5, ..) => (anybody, SendMessage::text(self.users[rng.index(4)], text).into()),
            (5, Subject::Comment(video, comment), _) => (author, DeleteComment { video, comment }.into()),
            (_, Subject::Comment(video, comment), _) => (author, EditComment { video, comment, text }.into()),
            (_, Subject::Message(_, message), &Some((to, _))) => (author, DeleteMessage { to, message }.into()),
            _ => (author, EditProfile { display_name: None, bio: Some(text), avatar: None }.into()),
        }
    }

    pub(super) fn remember_text(&mut self, user: UserId, operation: &Operation, reply: &Reply) {
        let (subject, sent) = match (operation, reply) {
            (_, Reply::Commented { comment }) => {
                (Subject::Comment(comment.video, comment.id), None)
            }
            (Operation::SendMessage(it), Reply::Sent { message, .. }) => (
                Subject::Message(user, *message),
                Some((it.to, it.text.clone())),
            ),
            _ => return,
        };
        let target = Target { user, subject };
        self.texts.push(Text { target, sent });
    }

    /// Returns what a report would have to copy; `None` for a deleted comment.
    pub(super) fn content(&self, text: &Text) -> Option<String> {
        let view = &self.world.memory;
        match text.target.subject {
            Subject::User(user) => {
                let it = view.read(&key::UserById { user }).unwrap()?;
                Some(format!("{}\n\n{}", it.name, it.bio).trim_end().to_owned())
            }
            Subject::Comment(video, id) => {
                let comment = Newest(id);
                Some(view.read(&key::CommentOn { video, comment }).unwrap()?.text)
            }
            _ => text.sent.clone().map(|it| it.1),
        }
    }

    /// The recipient of a message counts as its reader for as long as its sender exists.
    fn reads(
        &self,
        viewer: Option<UserId>,
        text: &Text,
        link: Option<u64>,
        now: &Snapshot,
    ) -> bool {
        let view = &self.world.memory;
        match text.target.subject {
            Subject::User(user) => visibility::user(view, viewer, user).unwrap().is_some(),
            Subject::Comment(id, comment) => {
                let video = visibility::VideoRef { id, link };
                let page = comment::of_video(view, viewer, video, None, 100).unwrap();
                page.is_some_and(|page| page.items.iter().any(|it| it.id == comment))
            }
            _ => {
                viewer == text.sent.as_ref().map(|it| it.0)
                    && now.users[&text.target.user].state != UserState::Deleted
            }
        }
    }

    /// A moderator's own block hides a comment under its video, but not in the console.
    fn finds_blocked(&self, viewer: UserId, Target { user, subject }: Target) -> bool {
        let view = &self.world.memory;
        let barrier = view
            .read(&key::BarrierOf {
                user: viewer,
                other: user,
            })
            .unwrap();
        let author = spam::account(view, Some(viewer), user).unwrap().unwrap();
        let page = spam::comments(view, Some(viewer), &author.profile, None, 100).unwrap();
        barrier.is_some_and(|it| it.blocks)
            && page
                .items
                .iter()
                .any(|it| subject == Subject::Comment(it.0, it.1.id))
    }

    fn opens(&self, viewer: Option<UserId>, subject: Subject, link: Option<u64>) -> bool {
        subject.ids().0.is_some_and(|id| {
            let video = visibility::VideoRef { id, link };
            let found = visibility::video(&self.world.memory, viewer, video, Context::Direct);
            found.unwrap().is_some()
        })
    }

    /// Checks who can read one text, in its place and in its case.
    pub(super) fn check_readers(&mut self, text: &Text, now: &Snapshot) {
        let Target { user, subject } = text.target;
        let is_open = self.reads(None, text, None, now);
        let host = subject.ids().0.map(|it| now.videos[&it].0);
        for viewer in self
            .users
            .into_iter()
            .filter(|it| text.sent.is_none() && *it != user)
        {
            let is_staff = now.role(viewer) > Some(Role::User);
            let reads = self.reads(Some(viewer), text, None, now);
            self.require(
                "nobody hides",
                reads
                    || !is_open
                    || !(is_staff || host == Some(viewer))
                    || (is_staff && self.finds_blocked(viewer, text.target)),
            );
            let is_quoted = is_staff
                && host.is_some()
                && self
                    .queue(Queue::Reports, Some(viewer))
                    .iter()
                    .any(|it| it.target == text.target && it.current_text.is_some());
            let has_reason = match now.users[&user].state {
                UserState::Active => host.is_none() || self.opens(Some(viewer), subject, None),
                UserState::Suspended => is_staff && host.is_none(),
                UserState::Deleted => false,
            };
            self.require("access has a reason", has_reason || !(reads || is_quoted));
        }
    }

    pub(super) fn check_text_report(
        &mut self,
        actor: UserId,
        report: &FileReport,
        reply: &Reply,
        now: &Snapshot,
    ) {
        let mut texts = self.texts.iter();
        let text = texts
            .find(|it| it.target.subject == report.subject)
            .unwrap()
            .clone();
        let viewers = [(!report.is_guest).then_some(actor), None];
        let reads = viewers
            .iter()
            .any(|it| self.reads(*it, &text, report.link, now));
        if matches!(reply, Reply::Recorded { .. }) {
            // A block hides a comment from the list, and must not prevent its report.
            let opens = viewers
                .iter()
                .any(|it| self.opens(*it, report.subject, report.link));
            self.require("no action grants access", reads || opens);
            self.reported
                .push((text.target, self.content(&text).unwrap()));
        } else if report.is_guest || now.users[&actor].state != UserState::Deleted {
            self.require("nobody hides", !reads);
        }
    }
}
