//! Tests the conventions that every operation must follow. The OpenAPI document supplies the
//! operations and their inputs.
use api_common::options::Rate;
use model::privacy::visibility::Role;
use serde_json::{Value, json};

use super::{Api, id, start};
use crate::support::client::User;
use crate::support::node::{Cluster, options};

/// An operation, with paths that name existing objects.
struct Operation {
    /// The method and the path template below `/v1`.
    template: String,
    /// The values of the path parameters.
    path: Vec<(&'static str, String)>,
    description: Value,
    /// The schema of the JSON body; null if there is none.
    schema: Value,
}

impl Operation {
    /// Returns the route, with `value` in place of the path parameter `name`.
    fn with(&self, name: &str, value: &str) -> String {
        let route = self.template.replace(&format!("{{{name}}}"), value);
        self.path.iter().fold(route, |route, (name, value)| {
            route.replace(&format!("{{{name}}}"), value)
        })
    }

    fn route(&self) -> String {
        self.with("", "")
    }

    /// Returns a body with the required members, and with `value` as the member `name`.
    fn body(&self, name: &str, value: Value) -> Value {
        let required = self.schema["required"].as_array().into_iter().flatten();
        let mut body: Value = required
            .map(|name| name.as_str().unwrap())
            .map(
                |name| match self.schema["properties"][name]["type"].as_str() {
                    Some("integer") => (name, json!(0)),
                    Some("array") => (name, json!(["1"])),
                    Some("boolean") => (name, json!(true)),
                    _ if name == "keys" => (name, json!({})),
                    _ => (name, json!("plausible text")),
                },
            )
            .collect();
        body[name] = value;
        body
    }
}

/// Creates a user, a video and a comment, and returns all operations on them.
async fn operations(caller: &Api) -> Vec<Operation> {
    let peer = caller.register("peer").await.id();
    let video = caller.publish("one").await;
    let comment = caller
        .send(&format!("POST {video}/comments"), json!({"text": "a"}))
        .await
        .is(201);
    let document = caller.get("/openapi.json").await;
    let mut operations = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let path = path.strip_prefix("/v1").unwrap();
        let object = video
            .strip_prefix("/videos/")
            .filter(|_| path.starts_with("/videos"));
        for (method, description) in item.as_object().unwrap() {
            let name = description["requestBody"]["content"]["application/json"]["schema"]["$ref"]
                .as_str();
            operations.push(Operation {
                template: format!("{} {path}", method.to_uppercase()),
                path: vec![
                    ("id", object.unwrap_or(&peer).to_owned()),
                    ("user_id", peer.clone()),
                    ("tag", "cats".to_owned()),
                    ("language", "en".to_owned()),
                    ("comment_id", id(&comment).to_owned()),
                ],
                description: description.clone(),
                schema: name.map_or(Value::Null, |name| {
                    document.pointer(&name[1..]).unwrap().clone()
                }),
            });
        }
    }
    assert!(operations.len() > 20);
    operations
}

/// Asserts a 400 that names `field`.
async fn rejects(api: &Api, route: &str, body: &str, field: &str) {
    let got = api
        .client
        .send(api.request(route).body(body.to_owned()))
        .await;
    let context = format!("{route:.200} {body:.200}: {}", got.text);
    assert_eq!(got.status, 400, "{context}");
    assert_eq!(got.json()["errors"][0]["field"], field, "{context}");
}

async fn send_invalid_parameters(api: &Api, operation: &Operation) {
    let route = operation.route();
    for parameter in operation.description["parameters"]
        .as_array()
        .into_iter()
        .flatten()
    {
        let name = parameter["name"].as_str().unwrap();
        let mut values = vec!["%ff"];
        // Names and keys are free text, and the ids of credentials are not numbers.
        let is_credential = ["/sessions/", "/tokens/", "/passkeys/"]
            .iter()
            .any(|it| route.contains(it));
        let texts = ["name", "key", "q", "tag", "endpoint", "display_name", "bio"];
        if !texts.contains(&name) && !is_credential {
            values.extend([
                "-1",
                "1.5",
                "x",
                "%00",
                "9007199254740992",
                "99999999999999999999",
            ]);
        }
        // Any 16 digits are a version of captions.
        values.retain(|value| name != "replaces" || value.len() != 16);
        values.extend(if name == "limit" {
            &["0", "101", ""][..]
        } else {
            &[]
        });
        for value in values {
            let route = match parameter["in"].as_str().unwrap() {
                "path" => operation.with(name, value),
                "query" => format!("{route}?{name}={value}"),
                _ => continue,
            };
            // The path's parameters are decoded together, so an error names the first.
            let named = match name {
                "comment_id" | "language" if value == "%ff" => "id",
                "user_id" if value == "%ff" && route.contains("/members/") => "id",
                "id" if value == "%ff" && route.contains("/messages/") => "user_id",
                _ => name,
            };
            rejects(api, &route, "", named).await;
        }
    }
}

#[tokio::test]
async fn slow_invalid_input_is_named_and_changes_nothing() {
    let (cluster, anonymous) = start(1).await;
    let anna = anonymous.register_as(&cluster, "anna", Role::Admin).await;
    let operations = operations(&anna).await;
    let applied = || cluster.first().replica.status().applied_index;
    let before = applied();
    for operation in &operations {
        let route = operation.route();
        send_invalid_parameters(&anna, operation).await;
        let Some(members) = operation.schema["properties"].as_object() else {
            continue;
        };
        for body in [
            "[\"a\"]",
            "null",
            "{",
            "{\"a",
            "{1}",
            "\u{feff}{}",
            &"[".repeat(100_000),
        ] {
            rejects(&anna, &route, body, "body").await;
        }
        for (name, member) in members {
            let mut values = vec![json!(-1), json!(true), json!([]), json!({})];
            if member["type"] != "integer" {
                values.push(json!(1));
            }
            values.retain(|value| !(value.is_array() && member["type"] == "array"));
            values.retain(|value| !(value.is_boolean() && member["type"] == "boolean"));
            if let Some(most) = member["maxLength"].as_u64() {
                values.extend([
                    json!("é".repeat(usize::try_from(most).unwrap() + 1)),
                    json!("a\0b"),
                ]);
            }
            for value in values {
                rejects(
                    &anna,
                    &route,
                    &operation.body(name, value).to_string(),
                    name,
                )
                .await;
            }
            let surrogate = operation
                .body(name, json!("SURROGATE"))
                .to_string()
                .replace("SURROGATE", "\\ud800 ");
            rejects(&anna, &route, &surrogate, name).await;
        }
        if let Some(first) = operation.schema["required"][0].as_str() {
            rejects(&anna, &route, "{}", first).await;
        }
        rejects(
            &anna,
            &route,
            &operation.body("typo", json!("a")).to_string(),
            "typo",
        )
        .await;
        anna.send(&route, json!("a".repeat(1 << 20)))
            .await
            .problem(413, "too_large", "body");
    }
    assert_eq!(applied(), before);
}

#[tokio::test]
async fn tokens_are_needed_as_documented() {
    let (_cluster, anonymous) = start(1).await;
    let token = format!("yin1.1.{}", "A".repeat(43));
    let forger = Api {
        user: Some(User { id: 0, token }),
        ..anonymous.clone()
    };
    for operation in operations(&anonymous.register("anna").await).await {
        let route = operation.route() + "?name=anna";
        // Only uploads look at the content type.
        let form = "multipart/form-data; boundary=x";
        let send = |api: &Api| {
            anonymous
                .client
                .send(api.request(&route).header("content-type", form))
        };
        let without = send(&anonymous).await;
        let forged = send(&forger).await;
        let schemes = operation.description["security"].as_array().unwrap().len();
        assert_eq!(
            [without.status == 401, forged.status == 401],
            [schemes == 1, schemes > 0],
            "{route}"
        );
        if schemes == 1 {
            without.problem(401, "token_missing", "");
            assert_eq!(forged.header("www-authenticate"), Some("Bearer"));
        }
    }
}

#[tokio::test]
async fn errors_outside_of_handlers_are_problems() {
    let mut options = options();
    options.limits.write_per_address = Rate {
        per_second: 1,
        burst: 1,
    };
    let cluster = Cluster::with(1, options).await;
    let api = Api::new(cluster.client());
    let expected = json!({
        "type": "about:blank", "title": "Not Found", "status": 404,
        "detail": "no such path", "code": 4001, "name": "path_unknown",
    });
    assert_eq!(api.call("GET /nothing").await.is(404), expected);
    let wrong = api.call("POST /videos/1/like").await;
    wrong.problem(405, "method_unknown", "");
    assert_eq!(wrong.header("allow"), Some("PUT,DELETE"));
    for (header, name) in [
        ("X-Yin-Session", "position_forged"),
        ("X-Yin-Consistency", "consistency_unknown"),
    ] {
        api.client
            .send(api.request("GET /site").header(header, "x"))
            .await
            .problem(400, name, header);
    }

    // Two methods of one path have different limit classes.
    let mut got = api.call("PATCH /videos/1").await;
    for _ in 0..100 {
        if got.status == 401 {
            got = api.call("PATCH /videos/1").await;
        }
    }
    got.problem(429, "rate_limited", "");
    assert!(
        got.header("retry-after")
            .and(got.header("ratelimit"))
            .is_some()
    );
    api.call("GET /videos/1")
        .await
        .problem(404, "video_not_found", "");
    let preflight = api.call("OPTIONS /videos/1").await;
    assert!(
        preflight
            .header("access-control-allow-methods")
            .unwrap()
            .contains("PUT,PATCH,DELETE")
    );
}

#[tokio::test]
async fn a_cursor_belongs_to_its_list_and_is_never_read_from_older_data() {
    let cluster = Cluster::with(3, options()).await;
    let first = Api::new(cluster.client());
    let third = Api::new(cluster.nodes[2].client());
    let anna = first.register("anna").await;
    third.get(&format!("/users/{}", anna.id())).await;
    cluster.cut(1, 3);
    cluster.cut(2, 3);
    for name in ["b", "c"] {
        first
            .register(name)
            .await
            .call(&format!("PUT /users/{}/follow", anna.id()))
            .await
            .is(204);
    }
    let path = format!("/users/{}/followers", anna.id());
    let page = first.get(&format!("{path}?limit=1")).await;
    let cursor = page["next_cursor"].as_str().unwrap();
    let next = format!("GET {path}?cursor={cursor}");
    let second = Api::new(cluster.nodes[1].client());
    assert_eq!(second.call(&next).await.is(200)["items"][0]["name"], "b");
    // The isolated node lacks the follows, and must not claim that the list has ended.
    assert_eq!(third.get(&path).await, json!({"items": []}));
    let mut impatient = options();
    impatient.read_timeout_ms = 1_000;
    cluster.nodes[2].app.set_options(impatient).unwrap();
    third.call(&next).await.problem(503, "unavailable", "");
    for other in [
        next.replace("followers", "following"),
        format!("GET /users/7/followers?cursor={cursor}"),
        next.clone() + "AAAA",
    ] {
        first
            .call(&other)
            .await
            .problem(400, "cursor_invalid", "cursor");
    }
}

#[tokio::test]
async fn the_reference_page_shows_every_operation_and_type() {
    let (_cluster, api) = start(1).await;
    let page = api.call("GET /docs").await.text;
    let document = api.get("/openapi.json").await;
    for (path, item) in document["paths"].as_object().unwrap() {
        let count = page.matches(&format!("</b><code>{path}</code>")).count();
        assert_eq!(count, item.as_object().unwrap().len(), "{path}");
    }
    for link in page.split("href=\"#").skip(1) {
        let (name, _) = link.split_once('"').unwrap();
        assert!(page.contains(&format!("id=\"{name}\"")), "{name}");
    }
    assert!(page.contains("<code>next_cursor</code><td>string, optional"));
    // The only URL is that of the site, in the example.
    let site = document["servers"][0]["url"].as_str().unwrap();
    let request = api.request("GET /docs").build().unwrap();
    assert_eq!(request.url().as_str(), format!("{site}/v1/docs"));
    assert!(page.contains(&format!("SITE={site}\n")) && page.contains("href=\"#videos\""));
    assert!(!page.contains("<script") && page.matches("://").count() == 1);
}
