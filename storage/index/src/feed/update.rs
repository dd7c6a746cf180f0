//! Builds the index from the state, and follows its events.
use std::sync::OnceLock;

use model::engine::event::Event;
use model::engine::key;
use model::engine::read::Read as _;
use model::engine::record;
use model::engine::view::View;
use model::error::Fault;
use model::id::{SLOT_BITS, UserId, VideoId};
use model::privacy::visibility::{Standing, UserState};
use model::social::marks;
use model::time::{self, Timestamp};
use model::video::media::Status;
use model::video::viewing::{self, Group};
use model::video::{dates, details, following, import, recall};

use super::entry::WEIGHT;
use super::{Description, FeedIndex, LINKED, Tuning, catalog};
use crate::{Coverage, Index, search};

impl Index for FeedIndex {
    fn build(view: &impl View, coverage: Coverage) -> Result<Self, Fault> {
        let mut index = Self::default();
        index.catalog.coverage = coverage;
        index.remembered = recall::remembered(view)?;
        for entry in view.list::<key::PublishedBy>((), None) {
            let (key, ()) = entry?;
            let author = key.author;
            let video = key.video.0;
            if index.newest.contains_key(&author)
                || (dates::is_indexed(view, author)? && import::is_import(view, video)?)
            {
                continue;
            }
            index.raise_newest(author, following::position(video), video);
        }
        for entry in view.list::<key::ReleasedBy>((), None) {
            let (key, video) = entry?;
            index.raise_newest(key.author, key.position.0, video);
        }
        for entry in view.list::<key::RepostBy>((), None) {
            let (key, _) = entry?;
            index.reposts.entry(key.user).or_insert(key.position.0);
        }
        let count = view.read(&key::Watermarks {})?.unwrap_or_default().videos;
        let id = |key: &key::VideoById| key.video.0;
        let start = crate::newest::start(view, count, coverage.recommended(), id)?;
        let after = VideoId((start << SLOT_BITS).saturating_sub(1));
        for entry in model::video::records(view, after) {
            let (video, record) = entry?;
            index.catalog.push_newest(video);
            index.describe(view, video, &record)?;
            index.read_outcomes(view, video)?;
        }
        index.skip_oldest(view)?;
        index.update(view, &[Event::ViewsChanged])?;
        Ok(index)
    }

    fn update(&mut self, view: &impl View, events: &[Event]) -> Result<(), Fault> {
        events
            .iter()
            .try_for_each(|event| self.follow(view, event))?;
        let is_relevant = |it| matches!(it, &Event::ViewsChanged | &Event::SettingsChanged);
        if !events.iter().any(is_relevant) {
            self.catalog.sort_changed();
            return Ok(());
        }
        let progress = viewing::progress(view)?;
        self.rescale(Tuning::read(view)?, progress.last);
        self.expire(progress.expired);
        for entry in viewing::batches(view, self.last.max(progress.expired)) {
            let (key, batch) = entry?;
            for group in &batch.groups {
                self.read_owners(view, group)?;
            }
            self.add(key.id, &batch.groups);
            self.trim();
        }
        self.last = progress.last;
        self.stored = progress.stored;
        self.refresh(time::last_stamp(view)?);
        Ok(())
    }

    fn is_slow(events: &[Event]) -> bool {
        events.iter().any(|it| {
            matches!(
                it,
                Event::ViewsChanged
                    | Event::OutcomesRemembered { .. }
                    | Event::SettingsChanged
                    | Event::StandingChanged { .. }
            )
        })
    }
}

impl FeedIndex {
    /// Applies an event, unless it is about views.
    fn follow(&mut self, view: &impl View, event: &Event) -> Result<(), Fault> {
        match *event {
            Event::VideoPublished { video, author } | Event::VideoReleased { video, author } => {
                self.catalog.push_newest(video);
                self.read_outcomes(view, video)?;
                let Some(record) = model::video::record(view, video)? else {
                    return Ok(());
                };
                if let Some(position) = record.origin.position(video) {
                    self.raise_newest(author, position, video);
                }
                self.describe(view, video, &record)
            }
            Event::VideoEdited { video }
            | Event::DetailsEdited { video }
            | Event::VideoAccessChanged { video, .. } => self.read_video(view, video),
            Event::OutcomesRemembered { ref videos } => self.follow_outcomes(view, videos),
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
            Event::StandingChanged { user, old, new } => {
                if (old.state, old.privacy.is_private) != (new.state, new.privacy.is_private) {
                    self.catalog
                        .set_hidden(user, search::is_hidden(view, user)?);
                }
                match self.users.contains_key(&user) {
                    true => self.read_standing(view, user),
                    false => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn raise_newest(&mut self, author: UserId, position: u64, video: VideoId) {
        let newest = self.newest.entry(author).or_insert((position, video));
        *newest = (position, video).max(*newest);
    }

    /// Updates a video if it is indexed.
    fn read_video(&mut self, view: &impl View, video: VideoId) -> Result<(), Fault> {
        if self.catalog.find(video).is_some()
            && let Some(record) = model::video::record(view, video)?
        {
            self.describe(view, video, &record)?;
        }
        Ok(())
    }

    fn describe(
        &mut self,
        view: &impl View,
        video: VideoId,
        record: &record::Video,
    ) -> Result<(), Fault> {
        let media = record.media.as_ref();
        // A video that nobody can see would never end its trial.
        let is_listed = search::is_public(&record.access, &Standing::default())
            && media.is_none_or(|it| it.status == Status::Ready);
        let text = details::get(view, video)?.description;
        let tags = is_listed.then(|| search::video_tags(&record.title, &text));
        // An import ranks as too old for the slots of new videos, whatever its date.
        let latest = record
            .origin
            .imported()
            .map_or(u64::MAX, |it| it.0.saturating_sub(2 * catalog::NEW_MS_MAX));
        let description = Description {
            author: record.author,
            published: record.published.min(Timestamp(latest)),
            duration_ms: media.map_or(0, |it| it.original.duration_ms),
            tags: tags.unwrap_or_default(),
            is_listed,
        };
        self.catalog.describe(video, &description);
        if search::is_hidden(view, record.author)? {
            self.catalog.withhold(video);
        }
        Ok(())
    }

    fn read_likes(&mut self, view: &impl View, user: UserId) -> Result<(), Fault> {
        let cleared = viewing::preferences(view, user)?.cleared;
        let latest = marks::latest::<key::FavoriteBy>(view, user, cleared, LINKED)?;
        latest.iter().try_for_each(|it| self.hold(view, *it))?;
        self.set_likes(user, &latest);
        Ok(())
    }

    /// Reads the standing and the likes of a new user, and the videos that are not indexed.
    fn read_owners(&mut self, view: &impl View, group: &Group) -> Result<(), Fault> {
        if !self.users.contains_key(&group.user) {
            self.read_standing(view, group.user)?;
            self.read_likes(view, group.user)?;
        }
        group
            .signals
            .iter()
            .try_for_each(|it| self.hold(view, it.0))
    }

    fn hold(&mut self, view: &impl View, video: VideoId) -> Result<(), Fault> {
        if self.catalog.find(video).is_none() {
            self.catalog.hold(video);
            self.read_video(view, video)?;
            self.read_outcomes(view, video)?;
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
            self.weigh(user, &entries, -1);
            for entry in &mut entries {
                entry.flags = (entry.flags & !WEIGHT) | self.weight(user, entry.slot);
            }
            self.weigh(user, &entries, 1);
            self.users.insert(user, entries);
            self.trending = OnceLock::new();
        }
        Ok(())
    }
}
