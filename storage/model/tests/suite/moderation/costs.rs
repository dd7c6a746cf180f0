//! What the moderators' lists and an account that goes public cost on a growing site, by counting lookups.
use std::cell::Cell;
use std::iter::successors;

use harness::rng::Rng;
use model::cluster::import::Import;
use model::engine::apply::apply;
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::view::{Pair, View};
use model::error::Fault;
use model::id::{UserId, VideoId};
use model::moderation::action::Measure;
use model::moderation::queue::{Filter, Queue};
use model::moderation::report::Category;
use model::moderation::spam::{self, AccountFilter, Shortlist};
use model::moderation::{FileReport, Subject};
use model::privacy::SetPrivacy;
use model::privacy::visibility::Role;
use model::video;

use super::{decide, report};
use crate::world::World;

/// Counts point reads, the starts of scans and their steps. A step costs much less than the others.
struct Lookups<'a> {
    memory: &'a Memory,
    gets: Cell<usize>,
    scans: Cell<usize>,
    steps: Cell<usize>,
}

impl<'a> Lookups<'a> {
    fn of(world: &'a World) -> Self {
        Self {
            memory: &world.memory,
            gets: Cell::new(0),
            scans: Cell::new(0),
            steps: Cell::new(0),
        }
    }

    fn total(&self) -> usize {
        self.gets.get() + self.scans.get() + self.steps.get()
    }
}

impl View for Lookups<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.gets.update(|it| it + 1);
        self.memory.get(key)
    }

    fn scan<'a>(
        &'a self,
        prefix: &[u8],
        from: &[u8],
    ) -> Box<dyn Iterator<Item = Result<Pair, Fault>> + 'a> {
        self.scans.update(|it| it + 1);
        let pairs = self.memory.scan(prefix, from);
        Box::new(pairs.inspect(|_| self.steps.update(|it| it + 1)))
    }
}

/// Returns the result of `query`, its point reads and its scans.
fn count<T>(
    world: &World,
    query: impl FnOnce(&Lookups<'_>) -> Result<T, Fault>,
) -> (T, usize, usize) {
    let view = Lookups::of(world);
    (query(&view).unwrap(), view.gets.get(), view.scans.get())
}

/// Returns a site whose first user is an admin, and has reported all of the `others` for hate.
fn site(others: usize) -> (World, Vec<UserId>) {
    let mut world = World::at_level(1_000, level::LATEST);
    let admin = world.register("admin");
    world.run(
        "",
        decide(Subject::User(admin), Measure::SetRole(Role::Admin)),
    );
    let mut users = vec![admin];
    for number in 1..=others {
        let user = world.register(&format!("user{number}"));
        world.run("admin", report(Subject::User(user)));
        users.push(user);
    }
    (world, users)
}

#[test]
fn a_search_for_accounts_looks_up_only_those_that_it_returns() {
    let (mut world, users) = site(300);
    world.run(
        "",
        decide(Subject::User(users[7]), Measure::SetRole(Role::Moderator)),
    );
    let staff = AccountFilter {
        role: Role::Moderator,
        ..AccountFilter::default()
    };
    let named = AccountFilter {
        text: "adm",
        ..AccountFilter::default()
    };
    let list = |filter, after, limit| {
        let (page, gets, scans) = count(&world, |view| {
            spam::accounts(view, None, filter, Shortlist::default(), after, limit)
        });
        (
            Vec::from_iter(page.iter().map(|it| it.profile.id)),
            page.next,
            gets + scans,
        )
    };
    for (filter, expected) in [(staff, vec![users[7], users[0]]), (named, vec![users[0]])] {
        let (found, _, lookups) = list(filter, None, 20);
        assert_eq!(found, expected);
        assert!(lookups < 50, "{filter:?}: {lookups}");
    }
    let (_, next, _) = list(staff, None, 1);
    assert_eq!(list(staff, next, 1).0, [users[0]]);
    let (mut all, next, _) = list(AccountFilter::default(), None, 45);
    all.extend(list(AccountFilter::default(), next, 300).0);
    all.reverse();
    assert_eq!(all, users);
}

#[test]
fn a_filter_of_the_queue_costs_the_same_behind_more_cases() {
    let costs = [100, 300].map(|others| {
        let (mut world, users) = site(others);
        let last = users[others];
        let spam = FileReport {
            subject: Subject::User(last),
            link: None,
            category: Category::Spam,
            text: String::new(),
            is_guest: true,
            group: None,
        };
        world.run("", spam.into());
        [(Some(last), None), (None, Some(Category::Spam))].map(|(user, category)| {
            let filter = Filter { user, category };
            let view = Lookups::of(&world);
            let page = Queue::Reports.page(&view, Some(users[0]), filter, None, 20);
            let found = page.unwrap().into_iter().map(|it| it.target.user);
            assert_eq!(Vec::from_iter(found), [last]);
            view.total()
        })
    });
    assert_eq!(costs[0], costs[1]);
}

#[test]
fn a_filtered_queue_has_the_matching_cases_of_the_whole_queue_also_after_an_upgrade() {
    let mut rng = Rng::new(harness::tier::seed());
    let mut world = World::at_level(1_000, level::PREVIOUS);
    let names = ["a", "b", "c", "d"];
    let users = names.map(|it| world.register(it));
    let videos = (0..8).map(|it| world.publish(names[it % 4], &it.to_string()));
    let subjects = Vec::from_iter(videos.map(Subject::Video).chain(users.map(Subject::User)));
    let categories = [Category::Spam, Category::Hate, Category::ChildSafety];
    let mut found = 0;
    for step in 0..80 {
        let subject = *rng.choose(&subjects).unwrap();
        let report = FileReport {
            subject,
            link: None,
            category: *rng.choose(&categories).unwrap(),
            text: String::new(),
            is_guest: false,
            group: None,
        };
        match step {
            25 => world.run("", level::raise(level::LATEST)),
            _ if rng.in_thousand(250) => world.run("", decide(subject, Measure::Dismiss)),
            _ => world.run(rng.choose(&names).unwrap(), report.into()),
        };
        let list = |filter, limit| {
            let page = |after| Queue::Reports.page(&world.memory, None, filter, after, limit);
            let pages = successors(Some(page(None).unwrap()), |it| page(Some(it.next?)).ok());
            Vec::from_iter(pages.take(99).flatten())
        };
        let user = rng.choose(&[None, Some(users[0])]).copied().flatten();
        let category = rng.choose(&categories).copied();
        let mut expected = list(Filter::default(), 99);
        expected.retain(|it| {
            user.is_none_or(|user| user == it.target.user)
                && it.summary.categories().any(|it| Some(it.0) == category)
        });
        assert_eq!(list(Filter { user, category }, 2), expected, "step {step}");
        found += expected.len();
        if step >= 25 {
            assert_eq!(world.recount().differences, []);
        }
    }
    assert!(found > 0);
}

#[test]
fn finding_uncleaned_videos_reads_none_after_the_last_import() {
    let costs = [10, 100].map(|videos| {
        let (mut world, _) = site(1);
        world.publish("user1", "earlier");
        let records = crate::samples::old_records();
        world.run("", Import { records }.into());
        for number in 0..videos {
            world.publish("user1", &number.to_string());
        }
        let all = video::records(&world.memory, VideoId(0)).map(Result::unwrap);
        let expected = Vec::from_iter(all.filter(|it| it.1.needs_cleaning()).map(|it| it.0));
        assert_eq!(expected.len(), 1);
        let view = Lookups::of(&world);
        let found = video::media::uncleaned(&view).unwrap().map(Result::unwrap);
        assert_eq!(Vec::from_iter(found), expected);
        view.total()
    });
    assert_eq!(costs[0], costs[1]);
}

#[test]
fn going_public_makes_no_scan_for_each_video() {
    let privacy = |it| SetPrivacy {
        is_private: Some(it),
        ..SetPrivacy::default()
    };
    let costs = [10, 100].map(|videos| {
        let (mut world, _) = site(1);
        for number in 0..videos {
            world.publish("user1", &number.to_string());
        }
        world.run("user1", privacy(true).into());
        let command = world.command(Some("user1"), privacy(false).into());
        let (_, gets, scans) = count(&world, |view| apply(view, command));
        (gets, scans)
    });
    assert_eq!(costs[0], costs[1]);
}

#[test]
fn the_length_of_the_queue_needs_no_lookup_for_each_case() {
    let costs = [10, 100].map(|others| {
        let (mut world, users) = site(others);
        world.run("user1", report(Subject::User(users[0])));
        let length =
            |viewer, limit| count(&world, |view| Queue::Reports.length(view, viewer, limit));
        assert_eq!(length(None, 999).0, others as u64 + 1);
        assert_eq!(length(None, 5).0, 5);
        let (without_own, gets, scans) = length(Some(users[0]), 999);
        assert_eq!(without_own, others as u64);
        gets + scans
    });
    assert_eq!(costs[0], costs[1]);
}
