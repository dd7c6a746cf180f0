//! Names with invisible characters.
use model::command::{Operation, Reply};
use model::error::Rejection;
use model::level;
use model::user::{self, Register};

use crate::world::{World, token};

#[test]
fn a_name_that_looks_the_same_is_taken() {
    let mut world = World::at(1000);
    // Before the level, these were two names, and both users must still get in.
    let anna = world.register("anna");
    let joined = world.register("an\u{200d}na");
    world.run("", level::raise(level::VISIBLE_NAMES));
    let berta = world.register("ber\u{2060}ta");
    for taken in [
        "anna",
        "an\u{200d}na",
        "ANNA\u{200b}",
        "\u{202e}anna",
        "berta",
        "Ber\u{ad}ta",
        "berta \u{2800}",
    ] {
        let register = Register {
            name: taken.to_owned(),
            password_hash: "$h".to_owned(),
            token: token("new"),
        };
        let reply = world.run("", Operation::Register(register));
        assert_eq!(reply, Reply::Rejected(Rejection::NameTaken), "{taken:?}");
    }
    for (name, owner) in [
        ("Anna", anna),
        ("an\u{200d}na", joined),
        ("anna\u{feff}", anna),
        ("BERTA", berta),
        ("ber\u{2060}ta", berta),
    ] {
        let account = user::account(&world.memory, name).unwrap();
        assert_eq!(account.map(|it| it.id), Some(owner), "{name:?}");
    }
    assert_eq!(world.recount().differences, []);
}

#[test]
fn a_run_of_spaces_counts_as_one() {
    let mut world = World::at(1000);
    world.run("", level::raise(level::SINGLE_SPACES - 1));
    // Before the level, these were two names, and both users must still log in.
    let (one, two) = (world.register("anna lee"), world.register("anna  lee"));
    world.run("", level::raise(level::SINGLE_SPACES));
    let ben = world.register("ben   ali");
    for (name, owner) in [
        ("anna lee", one),
        ("anna  lee", two),
        ("Anna \u{a0} Lee", one),
        ("ben ali", ben),
        ("ben \u{200b} ali", ben),
        ("ben\u{3000}\u{1680}ali", ben),
    ] {
        let register = Register {
            name: name.to_owned(),
            password_hash: "$h".to_owned(),
            token: token("new"),
        };
        let reply = world.run("", Operation::Register(register));
        assert_eq!(reply, Reply::Rejected(Rejection::NameTaken), "{name:?}");
        let account = user::account(&world.memory, name).unwrap();
        assert_eq!(account.map(|it| it.id), Some(owner), "{name:?}");
    }
    assert_eq!(world.recount().differences, []);
}
