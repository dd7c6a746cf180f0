//! One node with a scripted provider.
use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::{StatusCode, Uri};
use model::cluster::setting::ChangeSettings;
use model::engine::command::Reply;
use parking_lot::Mutex;
use raft::clock::Clock as _;
use ring::hmac;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};

use crate::support::client::{TestResponse, User};
use crate::support::node::{Cluster, options};
use crate::v1::login::SkippingClock;
use crate::v1::{Api, id};

pub(super) const DISCOVERY: &str = "/.well-known/openid-configuration";

pub(super) struct Scene {
    pub(super) cluster: Cluster,
    pub(super) guest: Api,
    pub(super) clock: Arc<SkippingClock>,
    pub(super) provider: Arc<api::OidcProvider>,
    /// By path: the provider's response, and the number of requests.
    pub(super) documents: Arc<Mutex<HashMap<String, (Value, usize)>>>,
    issuer: String,
}

impl Scene {
    pub(super) async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}/", listener.local_addr().unwrap());
        let settings =
            serde_json::from_value(json!({"issuer": issuer, "client_id": "yin"})).unwrap();
        let provider = api::OidcProvider::new(&settings, Some("secret".to_owned())).unwrap();
        let clock = Arc::new(SkippingClock::default());
        let cluster = Cluster::start(1, options(), clock.clone(), provider.clone()).await;
        let mut metadata =
            json!({"issuer": issuer, "op_tos_uri": "", "claims_parameter_supported": "false"});
        for name in [
            "authorization_endpoint",
            "token_endpoint",
            "userinfo_endpoint",
            "jwks_uri",
        ] {
            metadata[name] = json!(format!("{issuer}{name}"));
        }
        let guest = Api::new(cluster.client());
        let provider = provider.unwrap();
        let documents = Arc::default();
        let scene = Self {
            cluster,
            guest,
            clock,
            provider,
            documents,
            issuer,
        };
        scene.serve(DISCOVERY, metadata);
        scene.serve("/jwks_uri", json!({}));
        let documents = scene.documents.clone();
        let router = axum::Router::new().fallback(move |uri: Uri| {
            let mut documents = documents.lock();
            let (body, count) = documents.get_mut(uri.path()).unwrap();
            *count += 1;
            let status = body
                .get("error")
                .map_or(StatusCode::OK, |_| StatusCode::BAD_REQUEST);
            std::future::ready((status, body.to_string()))
        });
        tokio::spawn(axum::serve(listener, router).into_future());
        scene
    }

    pub(super) fn serve(&self, path: &str, body: Value) {
        self.documents.lock().entry(path.to_owned()).or_default().0 = body;
    }

    pub(super) fn publish_key(&self, seed: u8) {
        let key = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": BASE64.encode(key.public_key())});
        self.serve("/jwks_uri", json!({"keys": [{"kty": "future"}, key]}));
    }

    pub(super) async fn set(&self, name: &str, value: &str) {
        let written = self
            .cluster
            .propose(ChangeSettings::one(name, value, 0).into())
            .await;
        assert_eq!(written.reply, Reply::Done);
    }

    /// Requests a ticket. `respond` makes the token response from the members of valid claims, as JSON text.
    pub(super) async fn redeem(
        &self,
        start: Value,
        respond: impl Fn(&str) -> Value,
    ) -> TestResponse {
        let begun = self
            .guest
            .send("POST /oidc/authorizations", start)
            .await
            .is(201);
        let url = url::Url::parse(begun["url"].as_str().unwrap()).unwrap();
        let query = url.query_pairs().collect::<HashMap<_, _>>();
        let now = self.clock.now().0 / 1_000;
        let claims = json!({
            "iss": self.issuer, "aud": "yin", "sub": "pupil-7", "nonce": query["nonce"],
            "iat": now, "auth_time": now, "exp": 9_000_000_000_u64,
        });
        self.serve(
            "/token_endpoint",
            respond(claims.to_string().trim_matches(['{', '}'])),
        );
        let body = json!({"ceremony": begun["ceremony"], "state": query["state"], "code": "c"});
        self.guest.send("POST /oidc/tickets", body).await
    }

    /// `members` are added to the claims, and replace those of the same names.
    pub(super) async fn ticket(&self, members: &str) -> TestResponse {
        self.redeem(json!({}), with(members)).await
    }

    /// Logs in, or registers as anna.
    pub(super) async fn log_in(&self, members: &str) -> Api {
        let redeemed = self.ticket(members).await.is(201);
        let ticket = &redeemed["ticket"];
        let (route, body) = match redeemed["linked"] == true {
            true => ("POST /oidc/sessions", json!({"ticket": ticket})),
            false => (
                "POST /oidc/users",
                json!({"ticket": ticket, "name": "anna"}),
            ),
        };
        let session = self.guest.send(route, body).await.is(201);
        self.client(id(&session["user"]), &session)
    }

    pub(super) fn client(&self, id: &str, session: &Value) -> Api {
        let id = id.parse().unwrap();
        let token = session["token"].as_str().unwrap().to_owned();
        Api {
            user: Some(User { id, token }),
            ..self.guest.clone()
        }
    }
}

pub(super) fn with(members: &str) -> impl Fn(&str) -> Value {
    move |claims| {
        signed(
            r#"{"alg":"HS256"}"#,
            format!("{claims},{members}").trim_end_matches(','),
            0,
        )
    }
}

/// Returns a token response. `key` is the seed of a key pair, or 0 for the client secret.
pub(super) fn signed(header: &str, claims: &str, key: u8) -> Value {
    let message = [header, &format!("{{{claims}}}")]
        .map(|it| BASE64.encode(it))
        .join(".");
    let pair = Ed25519KeyPair::from_seed_unchecked(&[key; 32]).unwrap();
    let signature = match key {
        0 => BASE64.encode(mac(b"secret", &message)),
        _ => BASE64.encode(pair.sign(message.as_bytes())),
    };
    json!({"id_token": format!("{message}.{signature}"), "access_token": "a", "expires_in": "3599", "scope": []})
}

pub(super) fn mac(key: &[u8], message: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message.as_bytes())
}
