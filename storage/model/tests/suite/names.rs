//! Names with invisible characters, and changes of names.
use model::account::registration::{NameForms, Register};
use model::account::rename::{ChangeName, FormerName, NameHistory};
use model::account::user;
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::error::Rejection;
use model::id::UserId;
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::time::Timestamp;

use crate::world::{World, token};

/// `form` is both taken by the name, and in conflict with it.
pub(crate) fn change(name: &str, form: Option<u64>) -> ChangeName {
    ChangeName {
        verified_hash: "$h".to_owned(),
        name: name.to_owned(),
        forms: NameForms {
            own: Vec::from_iter(form),
            conflicting: Vec::from_iter(form),
        },
    }
}

pub(crate) fn reset(user: UserId) -> Operation {
    Operation::Decide(Decide {
        subject: Some(Subject::User(user)),
        appeal: None,
        measure: Measure::ResetName,
        reason: "r".to_owned(),
        is_operator: true,
        version: None,
    })
}

pub(crate) fn records(out: &mut String) {
    let former = FormerName {
        hash: 300,
        spelling: 4,
        reset: Some(Timestamp(5)),
        allows_login: false,
        allows_return: true,
    };
    let mut history = NameHistory {
        next_change: Timestamp(9),
        is_assigned: true,
        former: vec![former],
        forms: vec![6],
        is_recovered: false,
    };
    crate::formats::line(out, "NameHistory", &history);
    history.is_recovered = true;
    crate::formats::line(out, "NameHistory", &history);
}

#[test]
fn a_restore_keeps_the_latest_name_and_bars_all_earlier_ones() {
    let mut world = World::at(1000);
    world.run("", level::raise(level::V0_11));
    let anna = world.register("annabel");
    world.back_up();
    world.run("", level::raise(level::LATEST));
    world.run("annabel", change("second", Some(2)).into());
    world.run("", reset(anna));
    world.run("annabel", change("third", Some(3)).into());
    let register = |name: &str, form| {
        Operation::Register(Register {
            forms: change(name, form).forms,
            ..Register::new(name.to_owned(), "$h".to_owned(), token("new"))
        })
    };
    world.run("", register("lost", Some(4)));
    // In tests, a token contains the name.
    world.run("annabel", user::Logout { everywhere: true }.into());
    world.restore();

    assert_eq!(user::named(&world.memory, "third"), Ok(Some(anna)));
    for name in ["annabel", "second", &format!("user{anna}")] {
        assert_eq!(
            world.run("", register(name, None)),
            Reply::Rejected(Rejection::NameTaken)
        );
        for (key, value) in world.memory.pairs() {
            assert!(!String::from_utf8_lossy(&[key, value].concat()).contains(name));
        }
    }
    for form in [2, 3] {
        let reply = world.run("", register("alike", Some(form)));
        assert_eq!(reply, Reply::Rejected(Rejection::NameConfusable));
    }
    let reply = world.run("", register("lost", Some(4)));
    assert!(matches!(reply, Reply::Registered { .. }), "{reply:?}");
}

#[test]
fn the_owner_of_a_prefix_does_not_inherit_mentions() {
    let mut world = World::at(1000);
    world.run("", level::raise(level::LATEST));
    world.register("li");
    world.register("li雷");
    assert_eq!(world.run("li雷", change("lei", None).into()), Reply::Done);
    assert_eq!(user::mentioned_name(&world.memory, "li雷"), Ok("li雷"));
    assert_eq!(user::mentioned_name(&world.memory, "li好"), Ok("li"));
}

#[test]
fn invisible_characters_and_runs_of_spaces_do_not_distinguish_names() {
    let mut world = World::at_level(1000, level::LATEST);
    let [anna, berta, ben] = ["anna", "ber\u{2060}ta", "ben   ali"].map(|it| world.register(it));
    for (name, owner) in [
        ("an\u{200d}na", anna),
        ("ANNA\u{200b}", anna),
        ("\u{202e}anna", anna),
        ("anna\u{feff}", anna),
        ("BERTA", berta),
        ("Ber\u{ad}ta", berta),
        ("berta \u{2800}", berta),
        ("Ben \u{a0} Ali", ben),
        ("ben \u{200b} ali", ben),
        ("ben\u{3000}\u{1680}ali", ben),
    ] {
        let register = Register::new(name.to_owned(), "$h".to_owned(), token("new"));
        let reply = world.run("", register.into());
        assert_eq!(reply, Reply::Rejected(Rejection::NameTaken), "{name:?}");
        assert_eq!(
            user::named(&world.memory, name),
            Ok(Some(owner)),
            "{name:?}"
        );
    }
    assert_eq!(world.recount().differences, []);
}
