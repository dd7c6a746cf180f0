//! A holder of the state and its signing key cannot forge a login.
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use model::account::login::Challenge;
use model::engine::key;
use model::engine::read::Read as _;
use raft::interface::Consistency;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use storage::state::SharedView;

use super::scene::{Scene, mac};
use crate::support::node::{POSITION_KEY, TIMEOUT};

const PAGE: &str = "http://localhost";

#[tokio::test]
async fn a_ticket_cannot_be_signed_altered_or_read_from_the_state() {
    let scene = Scene::start().await;
    scene.log_in("").await;
    let log_in = |ticket: String| {
        scene
            .guest
            .send("POST /oidc/sessions", json!({"ticket": ticket}))
    };
    let mut other = decode(&scene.ticket(r#""sub":"thief""#).await.is(201)["ticket"]);
    other[1]["subject"] = json!("pupil-7");
    log_in(BASE64.encode(other.to_string())).await.is(403);
    log_in(sign("OpenID tickets", &other)).await.is(403);

    let own = scene.ticket("").await.is(201);
    let view = view(&scene).await;
    for entry in Vec::from_iter(view.list((), None)) {
        let (key::IssuedTicket { issued, id }, _) = entry.unwrap();
        other[0] = json!(Challenge { issued, id });
        log_in(BASE64.encode(other.to_string())).await.is(403);
    }
    for status in [201, 403] {
        log_in(own["ticket"].as_str().unwrap().to_owned())
            .await
            .is(status);
    }
}

#[tokio::test]
async fn a_passkey_cannot_be_added_without_the_password_or_replayed() {
    let scene = Scene::start().await;
    let random = SystemRandom::new();
    let anna = scene.guest.register("anna").await;
    let key = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
    let key = EcdsaKeyPair::from_pkcs8(&ES256, key.as_ref(), &random).unwrap();
    let start = json!({"password": "secret-anna", "app_url": PAGE});
    let begun = anna
        .send("POST /me/passkey-challenges", start)
        .await
        .is(201);
    let handle = options(&begun)["user"]["id"].clone();
    let view = view(&scene).await;
    let (session, token) = view.list::<key::Session>((), None).next().unwrap().unwrap();
    let hash = model::account::password_hash(&view, token.user)
        .unwrap()
        .unwrap();
    let purpose = format!("passkeys of {:?} {hash}", session.token.0);
    for (ceremony, status) in [
        (begun["ceremony"].clone(), 201),
        (renewed(&purpose, &begun), 403),
    ] {
        let body =
            json!({"ceremony": ceremony, "credential": attestation(&key, &begun), "name": "a"});
        anna.send("POST /me/passkeys", body).await.is(status);
    }

    let begun = anna
        .send("POST /passkey-challenges", json!({"app_url": PAGE}))
        .await
        .is(201);
    // The forgeries have valid signatures: this one is accepted.
    let resigned = json!(sign("passkey logins", &decode(&begun["ceremony"])));
    let client = client_data("get", &begun);
    let data = authenticator_data(0x05);
    let signature = key.sign(&random, &[&data[..], &Sha256::digest(&client)[..]].concat());
    let credential = credential(&json!({
        "clientDataJSON": BASE64.encode(client), "authenticatorData": BASE64.encode(data),
        "signature": BASE64.encode(signature.unwrap()), "userHandle": handle,
    }));
    for (ceremony, status) in [(resigned, 201), (renewed("passkey logins", &begun), 403)] {
        let body = json!({"ceremony": ceremony, "credential": credential});
        anna.send("POST /passkey-sessions", body).await.is(status);
    }
}

#[tokio::test]
async fn a_shared_passkey_domain_needs_known_origins() {
    let scene = Scene::start().await;
    scene.set("login.passkey_domain", "school.example").await;
    for page in ["https://pupils.school.example", "https://school.example"] {
        let begun = scene
            .guest
            .send("POST /passkey-challenges", json!({"app_url": page}));
        begun.await.problem(400, "value_unknown", "app_url");
    }
}

async fn view(scene: &Scene) -> SharedView {
    let replica = &scene.cluster.first().replica;
    replica
        .read(Consistency::Local, TIMEOUT)
        .await
        .unwrap()
        .view
}

fn decode(text: &Value) -> Value {
    let body = text.as_str().unwrap().split('.').next().unwrap();
    serde_json::from_slice(&BASE64.decode(body).unwrap()).unwrap()
}

fn sign(purpose: &str, ceremony: &Value) -> String {
    let key = mac(&POSITION_KEY, &format!("signing key for {purpose}"));
    let body = BASE64.encode(ceremony.to_string());
    format!("{body}.{}", BASE64.encode(mac(key.as_ref(), &body)))
}

/// Returns the ceremony with an unused challenge.
fn renewed(purpose: &str, begun: &Value) -> Value {
    let mut ceremony = decode(&begun["ceremony"]);
    ceremony[0]["id"].as_array_mut().unwrap().reverse();
    json!(sign(purpose, &ceremony))
}

fn options(begun: &Value) -> Value {
    serde_json::from_str(begun["options"].as_str().unwrap()).unwrap()
}

fn client_data(kind: &str, begun: &Value) -> String {
    json!({"type": format!("webauthn.{kind}"), "challenge": options(begun)["challenge"], "origin": PAGE}).to_string()
}

/// Its counter is always zero, as with synchronised passkeys.
fn authenticator_data(flags: u8) -> Vec<u8> {
    [&Sha256::digest("localhost")[..], &[flags, 0, 0, 0, 0]].concat()
}

/// Returns a new credential: an attestation object with an ES256 key, in CBOR (WebAuthn Level 3, section 6.5).
fn attestation(key: &EcdsaKeyPair, begun: &Value) -> String {
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let head = b"\xa3\x63fmt\x64none\x67attStmt\xa0\x68authData\x58\x94";
    let cose = [
        b"\xa5\x01\x02\x03\x26\x20\x01\x21\x58\x20",
        x,
        b"\x22\x58\x20",
        y,
    ]
    .concat();
    let object = [
        &head[..],
        &authenticator_data(0x45),
        &[0; 17],
        &[16],
        &[1; 16],
        &cose,
    ]
    .concat();
    let client = BASE64.encode(client_data("create", begun));
    credential(&json!({"clientDataJSON": client, "attestationObject": BASE64.encode(object)}))
}

fn credential(response: &Value) -> String {
    let id = BASE64.encode([1; 16]);
    json!({"id": id, "rawId": id, "type": "public-key", "response": response}).to_string()
}
