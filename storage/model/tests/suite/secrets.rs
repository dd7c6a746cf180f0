//! Samples and the script syntax for key rotation and export links. `scripts/secrets.txt` has their rules.
use model::account::CodeHash;
use model::account::export_link::CreateExportLink;
use model::account::methods::{self, ChangeLoginMethod, MethodChange, Totp, TotpSecret};
use model::cluster::Bootstrap;
use model::cluster::secrets::{
    self, ACCOUNTS_PER_STEP, MarkExposedTotp, NodeKey, PLAYBACK_GRACE_MS, RecordNodeKey,
    RequestRotation, RotateKeys, SigningSecret,
};
use model::engine::command::Operation;
use model::engine::level;
use model::id::NodeId;
use model::time::Timestamp;

use crate::formats::line;
use crate::samples;
use crate::world::World;

/// `number` is that of the rotation or of the key.
pub(crate) fn operation(word: &str, number: u64) -> Option<Operation> {
    numbered(number)
        .into_iter()
        .find(|it| samples::word(it) == word)
}

pub(crate) fn numbered(rotation: u64) -> [Operation; 5] {
    let bytes = [rotation.to_le_bytes()[0]; 32];
    [
        RequestRotation {}.into(),
        RotateKeys {
            rotation,
            signing: SigningSecret(bytes),
            issuer: bytes,
            sealed_ca_key: vec![9],
        }
        .into(),
        MarkExposedTotp {}.into(),
        RecordNodeKey {
            node: NodeId(1),
            key: NodeKey {
                digest: bytes,
                rotation,
            },
        }
        .into(),
        CreateExportLink {
            hash: CodeHash(bytes),
        }
        .into(),
    ]
}

pub(crate) fn records(out: &mut String) {
    let mut world = world();
    rotate(&mut world, "");
    line(out, "Rotation", &secrets::rotation(&world.memory).unwrap());
    line(
        out,
        "Vec<NodeKey>",
        &secrets::node_keys(&world.memory).unwrap()[&NodeId(1)],
    );
    line(out, "CodeHash", &CodeHash([3; 32]));
}

pub(crate) fn add_data(world: &mut World) {
    enrol(world, "carol", 1);
    rotate(world, "alice");
}

#[test]
fn every_authenticator_app_is_exposed_until_it_is_replaced() {
    let mut world = world();
    let users = Vec::from_iter((0..=ACCOUNTS_PER_STEP).map(|number| {
        let user = world.register(&format!("u{number}"));
        enrol(&mut world, &format!("u{number}"), 1);
        user
    }));
    let exposed = |world: &World| {
        users
            .iter()
            .filter(|it| methods::is_totp_exposed(&world.memory, **it).unwrap())
            .count()
    };
    rotate(&mut world, "");
    assert_eq!(exposed(&world), ACCOUNTS_PER_STEP);
    world.run("", MarkExposedTotp {}.into());
    assert_eq!(exposed(&world), users.len());
    enrol(&mut world, "u0", 2);
    world.run("", MarkExposedTotp {}.into());
    assert_eq!(exposed(&world), users.len() - 1);
}

#[test]
fn the_replaced_secret_plays_only_earlier_videos_and_only_briefly() {
    let mut world = world();
    world.register("alice");
    let earlier = world.publish("alice", "1");
    let old = secrets::signing_secret(&world.memory).unwrap();
    rotate(&mut world, "");
    let later = world.publish("alice", "2");
    assert_ne!(secrets::signing_secret(&world.memory).unwrap(), old);
    let requests = [(earlier, 0), (earlier, PLAYBACK_GRACE_MS), (later, 0)];
    let valid = requests.map(|(video, delay)| {
        secrets::playback_secret(&world.memory, video, Timestamp(world.now + delay)).unwrap()
    });
    assert_eq!(valid, [old, None, None]);
}

fn world() -> World {
    let mut world = World::at(0);
    let identity = samples::identity();
    let node = samples::node(1);
    world.run("", Bootstrap { identity, node }.into());
    world.run("", level::raise(level::LATEST));
    world
}

fn rotate(world: &mut World, actor: &str) {
    for operation in numbered(1) {
        world.run(actor, operation);
    }
}

fn enrol(world: &mut World, name: &str, byte: u8) {
    let secret = TotpSecret([byte; 20]);
    for change in [
        MethodChange::BeginTotp(secret),
        MethodChange::ActivateTotp(Totp { secret, step: 1 }),
    ] {
        let verified_hash = "$h".to_owned();
        world.run(
            name,
            ChangeLoginMethod {
                verified_hash,
                change,
            }
            .into(),
        );
    }
}
