//! The feed of a user who follows thousands.
use model::engine::level;
use model::social::relation::Follow;
use model::video::following;

use crate::world::World;

#[test]
fn the_feed_has_each_video_of_all_follows_once() {
    let mut world = World::at_level(1_000, level::LATEST);
    let fan = world.register("fan");
    let names = Vec::from_iter((0..2_100).map(|number| format!("u{number}")));
    for name in &names {
        let user = world.register(name);
        world.run("fan", Follow { user }.into());
    }
    // More authors than lists stay open, each with a later video than the first of all others.
    let mut published = Vec::new();
    for round in 0..2 {
        for name in names.iter().step_by(7) {
            published.push(world.publish(name, &format!("{name}-{round}")));
        }
    }
    published.reverse();
    let mut sources = following::sources(&world.memory, fan).unwrap();
    sources.retain(|it| !it.is_reposts);
    let mut seen = Vec::new();
    let mut after = None;
    for limit in [100, 400, 101] {
        let sources = sources.clone();
        let page = following::page(&world.memory, fan, sources, &mut Vec::new(), after, limit);
        let page = page.unwrap();
        seen.extend(page.iter().map(|it| it.id));
        after = page.next;
    }
    assert_eq!((seen, after), (published, None));
}
