//! A copy of a cluster's state becomes the state of a new cluster.
use model::cluster::rebootstrap::{first_node, rebootstrap};
use model::cluster::{self, Bootstrap, CreateJoinToken, Identity};
use model::engine::command::{Operation, Reply};
use model::id::NodeId;
use model::social::favorite::Like;
use model::time::Timestamp;

use crate::samples::{identity, node, start_timeline};
use crate::world::{World, token};

#[test]
fn users_stay_and_nodes_go() {
    let mut world = World::at_level(1000, model::engine::level::LATEST);
    let identity = identity();
    let info = node(1);
    let found = Bootstrap {
        identity: identity.clone(),
        node: info,
    };
    world.run("", Operation::Bootstrap(found));
    let join_token = CreateJoinToken {
        token: token("join"),
        expires: Timestamp(1_000_000),
        uses: 3,
    };
    world.run("", Operation::CreateJoinToken(join_token));
    let anna = world.register("anna");
    let video = world.publish("anna", "one");

    let old_id = identity.cluster_id.clone();
    let new = Identity {
        cluster_id: "f".repeat(32),
        epoch: 2,
        ..identity
    };
    assert_eq!(first_node(&world.memory).unwrap(), NodeId(2));
    let changes = rebootstrap(&world.memory, &new, node(2), start_timeline(2), false).unwrap();
    world.memory.commit(changes);

    assert_eq!(cluster::identity(&world.memory).unwrap(), Some(new));
    let timeline = cluster::timeline::current(&world.memory).unwrap();
    assert_eq!(timeline.ancestors[0].cluster_id, old_id);
    let nodes = cluster::nodes(&world.memory).unwrap();
    let retired: Vec<bool> = nodes.values().map(|node| node.is_retired).collect();
    assert_eq!(retired, [true, false]);
    assert!(cluster::join_tokens(&world.memory).unwrap().is_empty());
    // The old token still works, and no id comes twice, not even one of the old cluster's next ones.
    let liked = world.run("anna", Operation::Like(Like { video }));
    assert_eq!(liked, Reply::Done);
    let ben = world.register("ben");
    assert!(ben.0 >> 10 > (anna.0 >> 10) + 1_000_000, "{ben}");
    let report = world.recount();
    assert_eq!(report.difference_count, 0, "{:?}", report.differences);
    assert_eq!((report.users, report.videos), (2, 1));
}
