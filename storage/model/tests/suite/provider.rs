//! Samples for tickets and former identities. `scripts/provider.txt` and `scripts/former_identity.txt` have their rules.
use model::account::provider::Admission;
use model::account::ticket::{TICKETS_PER_HOLDER_MAX, Ticket};
use model::engine::command::Operation;
use model::engine::read::Read as _;
use model::engine::record::Totals;
use model::engine::sweep::Sweep;
use model::engine::{key, level};
use model::id::UserId;
use model::time::{Timestamp, request_time};

use crate::formats::line;
use crate::login::parse;
use crate::world::World;

pub(crate) fn operations() -> [Operation; 2] {
    ["issue_ticket age=3", "release_identity"].map(|it| parse(it, UserId(1025)))
}

pub(crate) fn records(out: &mut String) {
    let [until, exempt_until, authenticated] = [7, 8, 9].map(Timestamp);
    line(
        out,
        "Admission",
        &Admission {
            until,
            exempt_until,
        },
    );
    line(
        out,
        "Ticket",
        &Ticket {
            holder: 300,
            authenticated,
        },
    );
    line(
        out,
        "Totals",
        &Totals {
            provider_only_since: Some(until),
            ..Totals::default()
        },
    );
}

/// `user` must have an identity.
pub(crate) fn add_data(world: &mut World, user: UserId) {
    world.run("", world.setting("login.provider_only", "true"));
    let begun = request_time(&world.memory).unwrap().0;
    for command in [
        "link_identity",
        "issue_ticket",
        "authenticate hash=$h",
        "issue_ticket challenge=1",
    ] {
        world.run(
            "",
            parse(&format!("{command} subject=new begun={begun}"), user),
        );
    }
    world.run("", world.setting("login.provider_only", "false"));
}

#[test]
fn tickets_are_limited_for_each_holder_and_expire() {
    let mut world = World::at(0);
    world.run("", level::raise(level::LATEST));
    for number in 0..20 {
        let command = format!("issue_ticket challenge={number} subject={}", number.min(1));
        world.run("", parse(&command, UserId(0)));
    }
    let count = |world: &World| world.memory.list::<key::IssuedTicket>((), None).count();
    for _ in 0..15 {
        assert_eq!(count(&world), 1 + TICKETS_PER_HOLDER_MAX);
        world.now += 60_000;
        world.run("", Sweep { limit: 1 }.into());
    }
    assert_eq!(count(&world), 0);
}
