//! The context of the command being applied: its reads, its pending changes and its actor.
use crate::account::provider;
use crate::account::token::TokenHash;
use crate::engine::command::Reply;
use crate::engine::event::Event;
use crate::engine::key;
use crate::engine::level;
use crate::engine::overlay::{Earlier, Overlay};
use crate::engine::read::Read;
use crate::engine::record::{self, Totals, UserCounts, VideoCounts};
use crate::engine::slot;
use crate::engine::view::View;
use crate::error::{Error, Fault, Rejection};
use crate::id::{CommentId, UserId, VideoId};
use crate::privacy::visibility::{self, Context, UserState, VideoRef};
use crate::time::{Timestamp, next_request_time};

/// The result of a rule.
pub(crate) type RuleResult = Result<Reply, Error>;

/// One running command.
pub(crate) struct Transaction<'a, V> {
    pub(crate) db: Overlay<'a, V>,
    pub(crate) totals: Totals,
    /// The leader's clock when it proposed the command. New objects get this time.
    pub(crate) stamp: Timestamp,
    /// Log time, which never decreases. Tokens expire by it.
    pub(crate) now: Timestamp,
    /// The time by which remembered requests expire.
    pub(crate) request_time: Timestamp,
    pub(crate) events: Vec<Event>,
    /// The comment that a new reply answers. Its record names only the first one of the thread.
    pub(crate) answered: Option<CommentId>,
    /// The secret of the link by which the actor came; see [`crate::privacy::WithLink`].
    pub(crate) link: Option<u64>,
    /// The members whom the comment of a remote actor mentions.
    pub(crate) tagged: Vec<UserId>,
    actor: Option<TokenHash>,
    /// Set while an import or an incoming activity acts for a user, without a token.
    acting: Option<UserId>,
}

impl<'a, V: View> Transaction<'a, V> {
    /// Begins a command on `db`, which has the changes of the earlier commands of its batch.
    pub(crate) fn new(
        mut db: Overlay<'a, V>,
        totals: Totals,
        stamp: Timestamp,
        actor: Option<TokenHash>,
    ) -> Self {
        let now = stamp.max(totals.clock);
        let request_time = if totals.level == level::UNSET {
            now
        } else {
            next_request_time(&totals, stamp)
        };
        db.set_savepoint();
        Self {
            db,
            totals,
            stamp,
            now,
            request_time,
            events: Vec::new(),
            answered: None,
            link: None,
            tagged: Vec::new(),
            actor,
            acting: None,
        }
    }

    /// Returns the command's token and its user, if valid.
    pub(crate) fn token(&self) -> Result<(TokenHash, UserId), Error> {
        let token = self.actor.ok_or(Rejection::InvalidToken)?;
        let session = self.db.read(&key::Session { token })?;
        match session {
            Some(session)
                if session.expires > self.now
                    && provider::admits(&self.db, &self.totals, session.user, self.now)? =>
            {
                Ok((token, session.user))
            }
            _ => Err(Rejection::InvalidToken.into()),
        }
    }

    /// Like [`Self::token`], for changes of credentials: rejects an API token.
    pub(crate) fn session(&self) -> Result<(TokenHash, UserId), Error> {
        let (token, user) = self.token()?;
        match self.db.read(&key::Session { token })? {
            Some(record) if record.scopes.is_session() => Ok((token, user)),
            _ => Err(Rejection::InvalidToken.into()),
        }
    }

    /// Returns the user that sent the command.
    pub(crate) fn actor(&self) -> Result<UserId, Error> {
        match self.acting {
            Some(user) => Ok(user),
            None => self.token().map(|(_, user)| user),
        }
    }

    /// Like [`Self::actor`], after the rule has run, which may have ended the session.
    pub(crate) fn sender(&self, earlier: &Earlier<'_, V>) -> Result<Option<UserId>, Fault> {
        match (self.acting, self.actor) {
            (None, Some(token)) => Ok(earlier.read(&key::Session { token })?.map(|it| it.user)),
            (acting, _) => Ok(acting),
        }
    }

    /// Like [`Self::actor`], for commands that others would notice: rejects a suspended user.
    pub(crate) fn active_actor(&self) -> Result<UserId, Error> {
        let user = self.actor()?;
        match visibility::standing(&self.db, user)?.state {
            UserState::Active => Ok(user),
            UserState::Suspended => Err(Rejection::Suspended.into()),
            // Only an import can act for a user without a session.
            UserState::Deleted => Err(Rejection::UserNotFound.into()),
        }
    }

    /// Returns the record of a video if `actor` may see it in `context`.
    pub(crate) fn visible_video(
        &self,
        actor: UserId,
        id: VideoId,
        context: Context,
    ) -> Result<record::Video, Error> {
        let link = self.link;
        let found = visibility::video(&self.db, Some(actor), VideoRef { id, link }, context)?;
        Ok(found.ok_or(Rejection::VideoNotFound)?)
    }

    /// Makes the next rules see `user` as the sender, and `time` as the leader's clock.
    pub(crate) fn act_as(&mut self, user: UserId, time: Timestamp) {
        self.acting = Some(user);
        self.stamp = time;
    }

    /// Returns whether the rules of a feature level are in effect.
    pub(crate) fn has(&self, level: u32) -> bool {
        self.totals.level >= level
    }

    /// Returns whether the rules of release 0.10 are in effect.
    pub(crate) fn has_v0_10(&self) -> bool {
        self.totals.level >= level::V0_10
    }

    /// Returns whether the rules of release 0.11 are in effect.
    pub(crate) fn has_v0_11(&self) -> bool {
        self.totals.level >= level::V0_11
    }

    /// Returns whether the rules of release 0.12 are in effect.
    pub(crate) fn has_v0_12(&self) -> bool {
        self.totals.level >= level::V0_12
    }

    /// Returns whether the rules of release 0.13 are in effect.
    pub(crate) fn has_v0_13(&self) -> bool {
        self.totals.level >= level::V0_13
    }

    /// Returns whether the rules of release 0.14 are in effect.
    pub(crate) fn has_v0_14(&self) -> bool {
        self.totals.level >= level::V0_14
    }

    /// Returns whether the running rule applies an imported record.
    pub(crate) fn is_import(&self) -> bool {
        self.acting.is_some_and(|user| !user.is_remote())
    }

    /// Allocates the next id of one kind of object.
    pub(crate) fn next_id(
        &mut self,
        noun: impl FnOnce(&mut Totals) -> &mut u64,
        slot: u64,
    ) -> Result<u64, Fault> {
        let count = noun(&mut self.totals);
        *count += 1;
        slot::id(*count, slot)
    }

    /// Returns the number of a new follow or like, which orders it in all lists.
    pub(crate) fn next_sequence(&mut self) -> u64 {
        self.totals.sequence += 1;
        self.totals.sequence
    }

    /// Changes the counters of a user.
    pub(crate) fn count_user(
        &mut self,
        user: UserId,
        change: impl FnOnce(&mut UserCounts) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let key = key::UserCount { user };
        let mut counts = self.db.read(&key)?.unwrap_or_default();
        change(&mut counts)?;
        self.db.put(&key, &counts);
        Ok(())
    }

    /// Changes the counters of a video.
    pub(crate) fn count_video(
        &mut self,
        video: VideoId,
        change: impl FnOnce(&mut VideoCounts) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let key = key::VideoCount { video };
        let mut counts = self.db.read(&key)?.unwrap_or_default();
        change(&mut counts)?;
        self.db.put(&key, &counts);
        Ok(())
    }

    /// Adds an event. It is discarded if the command is rejected.
    pub(crate) fn emit(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Ends a command that is done: keeps its changes, and appends its events to `events`.
    pub(crate) fn commit(mut self, events: &mut Vec<Event>) -> Overlay<'a, V> {
        self.totals.clock = self.now;
        self.totals.stamped = self.stamp;
        self.totals.request_time = self.request_time;
        self.db.put(&key::Watermarks {}, &self.totals);
        events.append(&mut self.events);
        self.db
    }

    /// Ends a command that is rejected: drops its changes and events.
    pub(crate) fn roll_back(mut self) -> Overlay<'a, V> {
        self.db.roll_back();
        self.db
    }
}

pub(crate) fn up(count: &mut u64) -> Result<(), Fault> {
    *count = count
        .checked_add(1)
        .ok_or_else(|| Fault("a counter overflowed".to_owned()))?;
    Ok(())
}

/// Decrements the counter of a set.
///
/// # Errors
/// [`Fault`] when the counter was zero: it did not match its set.
pub(crate) fn down(count: &mut u64) -> Result<(), Fault> {
    *count = count
        .checked_sub(1)
        .ok_or_else(|| Fault("a counter would become negative: run `yin verify`".to_owned()))?;
    Ok(())
}
