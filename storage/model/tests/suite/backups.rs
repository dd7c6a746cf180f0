//! What an upgrade stores about copies of the videos, and which backups keep replaced files.
use model::cluster::backup::{self, WITH_BLOBS};
use model::cluster::setting;
use model::engine::command::Reply;
use model::engine::level;
use model::id::NodeId;
use model::time::Timestamp;
use model::video::replaced::{self, HoldBlobs};

use crate::world::World;

#[test]
fn an_upgrade_limits_copies_to_local_videos_unless_an_operator_has_chosen() {
    for (first_level, chosen, expected) in [
        (level::LATEST, &[][..], None),
        (level::V0_13, &[], Some("local")),
        (level::V0_13, &["true", ""], Some("local")),
        (level::V0_13, &["true"], Some("true")),
        (level::V0_13, &["false"], Some("false")),
    ] {
        let mut world = World::default();
        world.run("", level::raise(first_level));
        for value in chosen {
            world.run("", world.setting(WITH_BLOBS, value));
        }
        let is_upgraded = expected == Some("local");
        assert_eq!(backup::awaits_upgrade(&world.memory), Ok(is_upgraded));

        world.run("", level::raise(level::LATEST));
        let stored = setting::stored(&world.memory).unwrap().remove(WITH_BLOBS);
        assert_eq!(stored.map(|it| it.value).as_deref(), expected);
        let reset = backup::reset_upgraded(&world.memory).unwrap();
        assert_eq!(reset.is_some(), is_upgraded);
        if let Some(reset) = reset {
            assert_eq!(world.run("", reset.into()), Reply::Done);
            world.run("", level::raise(level::LATEST));
            assert_eq!(setting::is_set(&world.memory, WITH_BLOBS), Ok(false));
        }
    }
}

#[test]
fn a_new_archiver_takes_over_the_hold_of_a_directory_that_has_the_same_backups() {
    for (at_level, location, oldest, expected) in [
        (level::LATEST, "/scheduled", 5, &[2][..]),
        (level::LATEST, "/scheduled", 6, &[1, 2]),
        (level::LATEST, "/manual", 5, &[1, 2]),
        (level::V0_13, "/scheduled", 5, &[1, 2]),
    ] {
        let mut world = World::at_level(1_000, at_level);
        world.run("", world.setting("backup.to", "/scheduled"));
        for (node, oldest) in [(1, 5), (2, oldest)] {
            let hold = HoldBlobs {
                location: location.to_owned(),
                node: Some(NodeId(node)),
                oldest: Some(Timestamp(oldest)),
            };
            assert_eq!(world.run("", hold.into()), Reply::Done);
        }
        let holds = replaced::holds(&world.memory).unwrap().0.into_keys();
        let nodes = Vec::from_iter(holds.map(|(_, node)| node.unwrap().0));
        assert_eq!(nodes, expected, "{at_level} {location} {oldest}");
    }
}
