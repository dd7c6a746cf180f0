//! A feed that clients page through, uploads with their bytes, and videos with restrictions.
use std::collections::{BTreeMap, BTreeSet};

use checkers::history::{ABSENT, Action, Restriction};
use harness::rng::Rng;

use crate::store::Model;

const PAGE: usize = 3;

/// A feed, oldest first.
#[derive(Default)]
pub(super) struct Pages {
    feed: Vec<String>,
    count: usize,
}

impl Model for Pages {
    fn propose(&mut self, _: usize, rng: &mut Rng) -> Action {
        self.count += 1;
        if rng.index(3) > 0 {
            let key = "feed".into();
            let element = format!("v{}", self.count);
            return Action::Add { key, element };
        }
        Action::ReadPages {
            key: "feed".into(),
            is_fresh: rng.index(2) == 0,
            is_whole: rng.index(2) == 0,
            pages: None,
        }
    }

    fn apply(&mut self, action: &Action, rng: &mut Rng) -> Action {
        let mut action = action.clone();
        match &mut action {
            Action::Add { element, .. } => self.feed.push(element.clone()),
            Action::ReadPages {
                is_fresh,
                is_whole,
                pages,
                ..
            } => {
                let lag = if *is_fresh {
                    0
                } else {
                    rng.index(self.feed.len() + 1)
                };
                let until = self.feed.len() - lag;
                let newest: Vec<String> = self.feed[..until].iter().rev().cloned().collect();
                let all = newest.chunks(PAGE).map(<[String]>::to_vec);
                let take = if *is_whole {
                    usize::MAX
                } else {
                    1 + rng.index(3)
                };
                *pages = Some(all.take(take).collect());
            }
            other => panic!("{other:?}"),
        }
        action
    }

    fn last(&self) -> Vec<Action> {
        vec![Action::ReadPages {
            key: "feed".into(),
            is_fresh: true,
            is_whole: true,
            pages: None,
        }]
    }
}

#[derive(Default)]
pub(super) struct Blob {
    /// Digest by name.
    stored: BTreeMap<String, String>,
    count: usize,
}

impl Model for Blob {
    fn propose(&mut self, _: usize, rng: &mut Rng) -> Action {
        self.count += 1;
        let key = "videos".to_owned();
        let listed: Vec<String> = self.stored.keys().cloned().collect();
        match (rng.index(3), rng.choose(&listed).cloned()) {
            (0, _) => Action::Upload {
                key,
                name: format!("v{}", self.count),
                digest: format!("d{}", self.count),
            },
            (1, Some(name)) => Action::Download {
                key,
                name,
                part: ["play", "cover"][rng.index(2)].into(),
                digest: None,
            },
            _ => Action::ReadSet {
                key,
                elements: None,
            },
        }
    }

    fn apply(&mut self, action: &Action, _: &mut Rng) -> Action {
        let mut action = action.clone();
        match &mut action {
            Action::Upload { name, digest, .. } => {
                self.stored.insert(name.clone(), digest.clone());
            }
            Action::ReadSet { elements, .. } => {
                *elements = Some(self.stored.keys().cloned().collect());
            }
            Action::Download {
                name, part, digest, ..
            } => {
                let stored = self.stored.get(name).cloned();
                let cover = |stored| format!("cover of {stored}");
                let found = if part == "play" {
                    stored
                } else {
                    stored.map(cover)
                };
                *digest = Some(found.unwrap_or(ABSENT.to_owned()));
            }
            other => panic!("{other:?}"),
        }
        action
    }

    fn last(&self) -> Vec<Action> {
        let key = "videos".to_owned();
        let list = Action::ReadSet {
            key: key.clone(),
            elements: None,
        };
        let plays = self.stored.keys().map(|name| Action::Download {
            key: key.clone(),
            name: name.clone(),
            part: "play".into(),
            digest: None,
        });
        std::iter::once(list).chain(plays).collect()
    }
}

const VIDEOS: usize = 8;

#[derive(Default)]
pub(super) struct Visibility(BTreeSet<(String, Restriction)>);

fn read_video(video: usize, is_guest: bool) -> Action {
    Action::ReadVideo {
        video: video.to_string(),
        route: "/".into(),
        is_guest,
        is_shown: None,
    }
}

impl Model for Visibility {
    fn propose(&mut self, _: usize, rng: &mut Rng) -> Action {
        let video = rng.index(VIDEOS);
        let (by, is_on) = match rng.index(12) {
            0..2 => (Restriction::Deletion, true),
            2..5 => (Restriction::Audience, rng.index(3) > 0),
            5..8 => (Restriction::Block, rng.index(3) > 0),
            _ => return read_video(video, rng.index(2) == 0),
        };
        let video = video.to_string();
        Action::Restrict { video, by, is_on }
    }

    fn apply(&mut self, action: &Action, _: &mut Rng) -> Action {
        let mut action = action.clone();
        match &mut action {
            Action::Restrict {
                video,
                by,
                is_on: true,
            } => drop(self.0.insert((video.clone(), *by))),
            Action::Restrict { video, by, .. } => drop(self.0.remove(&(video.clone(), *by))),
            Action::ReadVideo {
                video,
                is_guest,
                is_shown,
                ..
            } => {
                let has = |by| self.0.contains(&(video.clone(), by));
                let is_blocked = has(Restriction::Block) && !*is_guest;
                *is_shown =
                    Some(!(has(Restriction::Deletion) || has(Restriction::Audience) || is_blocked));
            }
            other => panic!("{other:?}"),
        }
        action
    }

    fn last(&self) -> Vec<Action> {
        let both = |video| [read_video(video, false), read_video(video, true)];
        (0..VIDEOS).flat_map(both).collect()
    }
}
