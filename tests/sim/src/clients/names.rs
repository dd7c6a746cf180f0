//! Concurrent registrations of one user name: exactly one client must succeed, even if it then gives the name up.
use checkers::history::{Action, Grant};
use checkers::visibility::requests::Request;
use http::Method;

use super::{Client, Freshness, Reply};

/// Few names, so that clients compete for them.
const NAMES: u64 = 12;
const TAKEN: i64 = 2004;

impl Client {
    /// Tries to register a new user.
    pub(super) async fn claim_name(&mut self, node: u64) {
        let name = format!("name{}", self.rng.below(NAMES));
        let password = self.text();
        let claim = |granted| Action::Register {
            name: name.clone(),
            password: password.clone(),
            granted,
        };
        let begun = self.context.record.begin(node, claim(None));
        let path = format!("/douyin/user/register/?username={name}&password={password}");
        match self
            .send_request(node, Method::POST, &path, Freshness::Newest)
            .await
        {
            Reply::Done(body) => {
                let granted = Grant::To(body["user_id"].to_string());
                self.context.record.ok_with(begun, claim(Some(granted)));
                if self.rng.below(2) == 0 {
                    let change = Request {
                        method: "PUT",
                        path: "/v1/me/name".to_owned(),
                        token: body["token"].as_str().map(str::to_owned),
                        body: format!(r#"{{"name":"was-{name}","password":"{password}"}}"#),
                    };
                    // With any outcome, later claims must be rejected.
                    self.send(node, &change).await;
                }
            }
            Reply::No(TAKEN) => {
                let granted = Some(Grant::Rejected);
                self.context.record.ok_with(begun, claim(granted));
            }
            Reply::No(_) => self.context.record.fail(begun),
            Reply::Unknown => self.context.record.unknown(begun),
        }
    }
}
