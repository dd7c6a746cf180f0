//! Builds the index from the state, and follows its events.
use std::sync::OnceLock;

use model::engine::event::Event;
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::view::View;
use model::error::Fault;
use model::id::{SLOT_BITS, UserId, VideoId};
use model::privacy::visibility::UserState;
use model::social::marks;
use model::video::viewing::{self, Group};

use super::{FeedIndex, LINKED, Tuning, UNKNOWN, topics};
use crate::Index;

impl Index for FeedIndex {
    fn build(view: &impl View) -> Result<Self, Fault> {
        let mut index = Self::default();
        for entry in view.list::<key::PublishedBy>((), None) {
            let (key, ()) = entry?;
            index.newest.entry(key.author).or_insert(key.video.0);
        }
        for entry in view.list::<key::RepostBy>((), None) {
            let (key, _) = entry?;
            index.reposts.entry(key.user).or_insert(key.position.0);
        }
        let count = view.read(&key::Watermarks {})?.unwrap_or_default().videos;
        let id = |key: &key::VideoById| key.video.0;
        let start = crate::newest::start(view, count, topics::VIDEOS_MAX as u64, id)?;
        let after = VideoId((start << SLOT_BITS).saturating_sub(1));
        for entry in model::video::records(view, after) {
            let (video, record) = entry?;
            index.topics.set(view, video, &record)?;
        }
        index.update(view, &[Event::ViewsChanged])?;
        Ok(index)
    }

    fn update(&mut self, view: &impl View, events: &[Event]) -> Result<(), Fault> {
        events
            .iter()
            .try_for_each(|event| self.follow(view, event))?;
        let is_relevant = |it| matches!(it, &Event::ViewsChanged | &Event::SettingsChanged);
        if !events.iter().any(is_relevant) {
            return Ok(());
        }
        let progress = viewing::progress(view)?;
        self.rescale(Tuning::read(view)?, progress.last);
        self.counted = progress.counted;
        for entry in viewing::batches(view, self.last.max(progress.expired)) {
            let (key, batch) = entry?;
            for group in &batch.groups {
                self.read_owners(view, group)?;
            }
            self.add(key.id, &batch.groups);
            if key.id > self.counted
                && let Some(plays) = view.read(&key::PlayBatch { id: key.id })?
            {
                self.leave_uncounted(key.id, plays.0.iter().map(|it| (it.0, 0)));
            }
        }
        self.last = progress.last;
        self.expire(progress.expired);
        let done = progress.counted.max(progress.expired);
        self.uncounted.retain(|(batch, _)| *batch > done);
        Ok(())
    }

    fn is_slow(events: &[Event]) -> bool {
        events.iter().any(|it| {
            matches!(
                it,
                Event::ViewsChanged | Event::SettingsChanged | Event::StandingChanged { .. }
            )
        })
    }
}

impl FeedIndex {
    /// Applies an event, unless it is about views.
    fn follow(&mut self, view: &impl View, event: &Event) -> Result<(), Fault> {
        match *event {
            Event::VideoPublished { video, author } => {
                self.newest.insert(author, video);
                self.read_topics(view, video)
            }
            Event::VideoEdited { video }
            | Event::DetailsEdited { video }
            | Event::VideoAccessChanged { video, .. } => self.read_topics(view, video),
            Event::Reposted { user, position } => {
                let bound = self.reposts.entry(user).or_default();
                *bound = position.max(*bound);
                Ok(())
            }
            Event::Liked { user, .. }
            | Event::Unliked { user, .. }
            | Event::HistoryCleared { user }
                if self.users.contains_key(&user) =>
            {
                self.read_likes(view, user)
            }
            Event::StandingChanged { user, .. } if self.users.contains_key(&user) => {
                self.read_standing(view, user)
            }
            _ => Ok(()),
        }
    }

    fn read_topics(&mut self, view: &impl View, video: VideoId) -> Result<(), Fault> {
        let record = model::video::record(view, video)?;
        record.map_or(Ok(()), |record| self.topics.set(view, video, &record))
    }

    fn read_likes(&mut self, view: &impl View, user: UserId) -> Result<(), Fault> {
        let cleared = viewing::preferences(view, user)?.cleared;
        let latest = marks::latest::<key::FavoriteBy>(view, user, cleared, LINKED)?;
        self.set_likes(user, &latest);
        latest.iter().try_for_each(|it| self.read_author(view, *it))
    }

    /// Reads the standing and the likes of a new user, and the authors of new videos.
    fn read_owners(&mut self, view: &impl View, group: &Group) -> Result<(), Fault> {
        if !self.users.contains_key(&group.user) {
            self.read_standing(view, group.user)?;
            self.read_likes(view, group.user)?;
        }
        group
            .signals
            .iter()
            .try_for_each(|it| self.read_author(view, it.0))
    }

    fn read_author(&mut self, view: &impl View, video: VideoId) -> Result<(), Fault> {
        let slot = self.slot(video) as usize;
        if self.videos[slot].author == UNKNOWN {
            self.videos[slot].author =
                model::video::record(view, video)?.map_or(UNKNOWN, |it| it.author);
        }
        Ok(())
    }

    /// Removes or restores the weight of a user's signals, according to the user's current standing.
    fn read_standing(&mut self, view: &impl View, user: UserId) -> Result<(), Fault> {
        let record = view.read(&key::UserById { user })?;
        let is_excluded = record.is_some_and(|it| it.standing.state != UserState::Active);
        let is_changed = if is_excluded {
            self.excluded.insert(user)
        } else {
            self.excluded.remove(&user)
        };
        if is_changed && let Some(mut entries) = self.users.remove(&user) {
            self.weigh(user, &entries, u64::wrapping_sub, -1.0);
            for entry in &mut entries {
                entry.has_weight = self.has_weight(user, entry.slot);
            }
            self.weigh(user, &entries, u64::wrapping_add, 1.0);
            self.users.insert(user, entries);
            self.trending = OnceLock::new();
        }
        Ok(())
    }
}
