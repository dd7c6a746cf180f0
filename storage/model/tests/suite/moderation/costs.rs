//! What the moderators' lists and an account that goes public cost on a growing site, by counting lookups.
use std::cell::Cell;

use model::engine::apply::apply;
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::view::{Pair, View};
use model::error::Fault;
use model::id::UserId;
use model::moderation::action::Measure;
use model::moderation::queue::{Filter, Queue};
use model::moderation::report::Category;
use model::moderation::spam::{self, AccountFilter};
use model::moderation::{FileReport, Subject};
use model::privacy::SetPrivacy;
use model::privacy::visibility::Role;

use super::{decide, report};
use crate::world::World;

/// Counts point reads and the starts of scans. Either costs as much as dozens of steps of a scan.
struct Lookups<'a> {
    memory: &'a Memory,
    gets: Cell<usize>,
    scans: Cell<usize>,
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
        self.memory.scan(prefix, from)
    }
}

/// Returns the result of `query`, its point reads and its scans.
fn count<T>(
    world: &World,
    query: impl FnOnce(&Lookups<'_>) -> Result<T, Fault>,
) -> (T, usize, usize) {
    let view = Lookups {
        memory: &world.memory,
        gets: Cell::new(0),
        scans: Cell::new(0),
    };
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
            spam::accounts(view, None, filter, after, limit)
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
            let (page, gets, scans) = count(&world, |view| {
                Queue::Reports.page(view, Some(users[0]), filter, None, 20)
            });
            assert_eq!(Vec::from_iter(page.iter().map(|it| it.target.user)), [last]);
            gets + scans
        })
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
