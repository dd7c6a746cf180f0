//! A restore that keeps the level of release 0.13.0 writes remixes, fingerprints and groups in its formats.
use model::account::quota;
use model::engine::key::{self, Key};
use model::engine::level;
use model::engine::memory::Memory;
use model::engine::read::Read as _;
use model::engine::view::View as _;
use model::restore::Comparison;
use model::video;

use super::Site;
use crate::scripts::player::Player;

/// Returns the highest version among the records of a kind of key.
fn version<K: Key>(view: &Memory, keys: impl Iterator<Item = K>) -> Option<u8> {
    let stored = keys.filter_map(|it| view.get(&it.encode()).expect("a readable state"));
    stored.map(|it| it[0]).max()
}

#[test]
fn a_restore_to_level_14_writes_no_later_format() {
    let mut site = Site(Player::default());
    site.run("raise_level 14; register alice; register bob; alice: follow bob; bob: follow alice");
    site.run("alice: create_group pair bob; alice: create_group later bob");
    site.run("alice: publish_extended song remixes=yes; bob: publish_extended kept of=v1 duet");
    site.run("bob: publish_extended removed of=v1 duet");
    site.work();
    site.0.world.back_up();
    let remix = site.0.video("v2");
    let bob = video::record(&site.0.world.memory, remix)
        .unwrap()
        .unwrap()
        .author;
    let counted = quota::stored_bytes(&site.0.world.memory, bob).unwrap();

    site.run("raise_level latest; bob: remove_member later bob; alice: add_member later bob");
    site.run("decide operator label sensitive video=v1; decide operator take_down video=v3");
    site.work();
    let versions = |view: &Memory| {
        let videos = view.list::<key::VideoById>((), None);
        let fingerprints = view.list::<key::FingerprintOf>((), None);
        let memberships = view.list::<key::ParticipationOf>(bob, None);
        [
            version(view, videos.map(|it| it.unwrap().0)),
            version(view, fingerprints.map(|it| it.unwrap().0)),
            version(view, memberships.map(|it| it.unwrap().0)),
        ]
    };
    assert_eq!(versions(&site.0.world.memory), [7, 2, 2].map(Some));

    site.0.world.restore_by(Comparison::new(true), false);
    site.work();
    site.settle();
    let view = &site.0.world.memory;
    assert_eq!(level::of(view), Ok(level::V0_13));
    assert_eq!(versions(view), [6, 1, 1].map(Some));
    assert_eq!(quota::stored_bytes(view, bob), Ok(counted));
    let record = video::record(view, remix).unwrap().unwrap();
    assert!(record.access.labels.is_sensitive);
}
