//! Names with invisible characters.
use model::account::registration::Register;
use model::account::user;
use model::engine::command::Reply;
use model::error::Rejection;

use crate::world::{World, token};

#[test]
fn invisible_characters_and_runs_of_spaces_do_not_distinguish_names() {
    let mut world = World::at(1000);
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
