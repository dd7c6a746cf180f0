//! Scans a list without most of the entries that are hidden from a viewer, and records them as [gaps](super::gap).
//!
//! This only saves work. Hidden entries do get through, so the caller still applies the visibility rule to each.
use super::SCANNED_MAX;
use super::gap::{self, Gap, Scope};
use crate::engine::key::{self, Key, KeyBytes, KeyPart};
use crate::engine::read::{Read as _, decode};
use crate::engine::view::{Pair, View};
use crate::error::Fault;
use crate::federation::policy;
use crate::federation::remote::Exclusions;
use crate::id::{UserId, VideoId};
use crate::privacy::block::Barrier;
use crate::privacy::visibility::{Access, Audience, Context, Standing, ViewerStanding, Viewpoint};
use crate::social::conversation::Folder;

/// A shorter run costs less than the seek behind it.
const GAP_ENTRIES_MIN: usize = 8;
/// A longer run is split, so that one change invalidates only a part of it.
const GAP_ENTRIES_MAX: usize = 2_048;

/// What decides whether an entry is shown.
pub(crate) enum Subject {
    User(UserId),
    Video(VideoId),
    /// The entry itself shows that it belongs to the list, or does not.
    Listed(bool),
}

/// The kind of a list. On one key prefix, equal rules must come with equal subjects.
#[derive(Clone, Copy)]
pub(crate) enum Rule {
    Users,
    /// The peers of the conversations in a folder, or of all.
    Senders(Option<Folder>),
    Comments {
        is_host: bool,
        with_replies: bool,
    },
    /// `may_follow`: the viewer may be a follower or a friend of an author.
    Videos {
        context: Context,
        may_follow: bool,
    },
    Barriers {
        blocks: bool,
    },
    /// The videos that the viewer likes. The viewer may know the link of any unlisted one.
    OwnLikes,
}

#[derive(Clone, Copy)]
pub(crate) struct Filter {
    pub(crate) viewer: Option<UserId>,
    pub(crate) rule: Rule,
    /// In a list without known gaps, this many entries pass first. So a clean page is not checked twice.
    pub(crate) unchecked: usize,
}

/// The state of [`Filter::scan`].
struct Scan<'a, V> {
    view: &'a V,
    filter: Filter,
    prefix: Vec<u8>,
    pairs: Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a>,
    /// How many more hidden entries may be checked.
    budget: usize,
    /// The current run of hidden entries, and its length.
    run: Option<(Gap, usize)>,
    exclusions: Exclusions,
}

/// Reads records, and remembers their keys.
struct Recorder<'a, V>(&'a V, Vec<KeyBytes>, &'a mut Exclusions);

impl Rule {
    fn code(self) -> u8 {
        let (kind, flags) = match self {
            Self::Users => (0, [false; 3]),
            Self::OwnLikes => (7, [false; 3]),
            Self::Senders(folder) => (1, Folder::ALL.map(|it| folder == Some(it))),
            Self::Barriers { blocks } => (2, [blocks, false, false]),
            Self::Comments {
                is_host,
                with_replies,
            } => (3, [is_host, with_replies, false]),
            Self::Videos {
                context,
                may_follow,
            } => {
                let (kind, hidden) = match context {
                    Context::Feed(hidden) => (4, hidden),
                    Context::Following(hidden) => (5, hidden),
                    _ => (6, Default::default()),
                };
                (
                    kind,
                    [may_follow, hidden.is_sensitive, hidden.is_ai_generated],
                )
            }
        };
        flags
            .into_iter()
            .fold(kind, |code, flag| code << 1 | u8::from(flag))
    }

    fn shows(self, from: Viewpoint, video: &Access, user: &Standing) -> bool {
        match self {
            Self::Videos { context, .. } => from.sees_video(video, user, context),
            Self::OwnLikes => {
                let from = Viewpoint {
                    has_link: true,
                    ..from
                };
                from.sees_video(video, user, Context::List)
            }
            Self::Senders(_) => from.as_recipient().lists_user(user),
            Self::Comments { is_host: true, .. } if Viewpoint::default().lists_user(user) => true,
            _ => from.lists_user(user),
        }
    }
}

impl Filter {
    /// Returns the filter for a page of `limit` items.
    pub(crate) fn new(viewer: Option<UserId>, rule: Rule, limit: usize) -> Self {
        let unchecked = limit.saturating_add(4 * GAP_ENTRIES_MIN);
        Self {
            viewer,
            rule,
            unchecked,
        }
    }

    /// Like [`Read::list`](crate::engine::read::Read::list). `subject` must depend on nothing but the entry.
    pub(crate) fn scan<K: Key>(
        mut self,
        view: &impl View,
        parts: impl KeyPart,
        after: Option<K>,
        subject: impl Fn(&K, &K::Value) -> Subject,
    ) -> impl Iterator<Item = Result<(K, K::Value), Fault>> {
        let prefix = K::prefix(parts);
        if view.gaps().is_some_and(|gaps| gaps.any_in(&prefix)) {
            self.unchecked = 0;
        }
        let from = after.map(|key| successor(&key.bytes())).unwrap_or_default();
        let pairs = view.scan(&prefix, &from);
        let mut scan = Scan {
            view,
            filter: self,
            prefix,
            pairs,
            budget: SCANNED_MAX,
            run: None,
            exclusions: Exclusions::default(),
        };
        std::iter::from_fn(move || scan.next(&subject).transpose())
    }

    fn scope(self, is_shared: bool) -> Scope {
        let viewer = (!is_shared).then(|| self.viewer.unwrap_or(UserId(0)));
        Scope {
            rule: self.rule.code(),
            viewer,
        }
    }

    /// Returns from whom `subject` is hidden; `None` if the viewer may see it.
    fn hides(
        self,
        state: &mut Recorder<'_, impl View>,
        subject: Subject,
    ) -> Result<Option<Scope>, Fault> {
        let omits_imports = matches!(
            self.rule,
            Rule::Videos {
                context: Context::Following(_),
                ..
            }
        );
        let (owner, access) = match subject {
            Subject::Listed(is_listed) => return Ok((!is_listed).then(|| self.scope(true))),
            Subject::User(user) => (user, Access::default()),
            Subject::Video(video) => match state.read(&key::VideoById { video })? {
                Some(record) if omits_imports && record.is_import() => {
                    return Ok(Some(self.scope(true)));
                }
                Some(record) => (record.author, record.access),
                // The caller reports the fault.
                None => return Ok(None),
            },
        };
        if let (Rule::Senders(Some(folder)), Some(user)) = (self.rule, self.viewer)
            && state
                .read(&key::FolderOf { user, peer: owner })?
                .unwrap_or_default()
                != folder
        {
            return Ok(Some(self.scope(false)));
        }
        let standing = state.standing(owner)?;
        let shows = |from| self.rule.shows(from, &access, &standing);
        let mut from = Viewpoint {
            is_self: self.viewer == Some(owner),
            ..Viewpoint::default()
        };
        if !from.is_self {
            let follows = matches!(
                self.rule,
                Rule::Videos {
                    may_follow: true,
                    ..
                } | Rule::OwnLikes
            );
            let closest = Viewpoint {
                follows,
                is_followed: follows,
                ..from
            };
            if !shows(closest) {
                return Ok(Some(self.scope(true)));
            }
            if let Some(user) = self.viewer {
                let edge = key::Follows {
                    follower: user,
                    followee: owner,
                };
                from.follows = !shows(from) && state.read(&edge)?.is_some();
                if from.follows && access.audience == Audience::Friends {
                    let back = key::Follows {
                        follower: owner,
                        followee: user,
                    };
                    from.is_followed = state.read(&back)?.is_some();
                }
                from.barrier = state
                    .read(&key::BarrierOf { user, other: owner })?
                    .unwrap_or_default();
                if from.follows || from.barrier != Barrier::default() {
                    from.viewer = ViewerStanding::of(state.standing(user)?);
                }
            }
        }
        Ok((!shows(from)).then(|| self.scope(false)))
    }
}

impl<V: View> Scan<'_, V> {
    fn next<K: Key>(
        &mut self,
        subject: impl Fn(&K, &K::Value) -> Subject,
    ) -> Result<Option<(K, K::Value)>, Fault> {
        while let Some((bytes, value)) = self.pairs.next().transpose()? {
            let key = K::decode(&bytes)?;
            let value = decode::<K>(&value)?;
            if !self.skips(&bytes, subject(&key, &value))? {
                self.end_run(Some(&bytes));
                return Ok(Some((key, value)));
            }
        }
        self.end_run(None);
        Ok(None)
    }

    /// Returns whether the entry `key` is skipped, together with any known gap that contains it.
    fn skips(&mut self, key: &[u8], subject: Subject) -> Result<bool, Fault> {
        if self.filter.unchecked > 0 {
            self.filter.unchecked -= 1;
            return Ok(false);
        }
        if self.budget == 0 {
            return Ok(false);
        }
        let mut state = Recorder(self.view, Vec::new(), &mut self.exclusions);
        let Some(scope) = self.filter.hides(&mut state, subject)? else {
            return Ok(false);
        };
        let mut read = state.1;
        if let Some(end) = self.end_of_gaps(key) {
            self.end_run(Some(key));
            self.pairs = self.view.scan(&self.prefix, &end);
            return Ok(true);
        }
        if self
            .run
            .as_ref()
            .is_some_and(|(_, length)| *length == GAP_ENTRIES_MAX)
        {
            self.end_run(Some(key));
        }
        self.budget -= 1;
        let (gap, length) = self.run.get_or_insert_with(|| {
            let start = key.into();
            let end = KeyBytes::new();
            let dependencies = Vec::new();
            (
                Gap {
                    scope,
                    start,
                    end,
                    dependencies,
                },
                0,
            )
        });
        gap.scope = gap.scope.max(scope);
        gap.end = successor(key);
        *length += 1;
        gap.dependencies.append(&mut read);
        Ok(true)
    }

    /// Returns the end of the adjoining gaps of which the first contains `key`.
    fn end_of_gaps(&self, key: &[u8]) -> Option<KeyBytes> {
        let gaps = self.view.gaps()?;
        let filter = self.filter;
        // Users see their own entries.
        let own = filter.viewer.map(|user| key::UserById { user }.bytes());
        let end_of = |key: &[u8]| {
            let shared = gaps.end_of(filter.scope(true), key, own.as_deref());
            shared.or_else(|| gaps.end_of(filter.scope(false), key, None))
        };
        std::iter::successors(end_of(key), |end| end_of(end)).last()
    }

    /// `next` is the key of the entry that follows the run.
    fn end_run(&mut self, next: Option<&[u8]>) {
        if let Some((mut gap, GAP_ENTRIES_MIN..)) = self.run.take()
            && let Some(gaps) = self.view.gaps()
        {
            gap.end = next.map_or(gap.end, KeyBytes::from);
            gaps.insert(gap);
        }
    }
}

impl<V: View> Recorder<'_, V> {
    fn read<K: Key>(&mut self, key: &K) -> Result<Option<K::Value>, Fault> {
        debug_assert!(gap::is_dependency(K::TAG));
        self.1.push(key.bytes());
        self.0.read(key)
    }

    fn standing(&mut self, user: UserId) -> Result<Standing, Fault> {
        let Some(record) = self.read(&key::UserById { user })? else {
            return Ok(Standing::default());
        };
        let standing = self.2.standing(self.0, user, &record)?;
        if standing != record.standing {
            self.1.push(key::RemoteOf { user }.bytes());
            for setting in [
                policy::MODE,
                policy::ALLOWED_DOMAINS,
                policy::BLOCKED_DOMAINS,
            ] {
                let name = setting.name.to_owned();
                self.1.push(key::Configured { name }.bytes());
            }
        }
        Ok(standing)
    }
}

/// Returns the smallest key that is greater than `key`.
fn successor(key: &[u8]) -> KeyBytes {
    key.iter().copied().chain([0]).collect()
}
