//! Generates valid and mutated requests for the operations of an OpenAPI document, and for those of tus.
use harness::client::clip;
use harness::rng::Rng;
use serde_json::{Map, Value, json};

use crate::fuzz::mutate::{end, mutate};
use crate::fuzz::requests::{
    MULTIPART, add_body, add_headers, corrupt, escape, multipart, odd_value,
};

/// A method and a path template, with the schemas of their inputs.
#[derive(Clone, Debug)]
pub struct Operation {
    pub method: String,
    pub path: String,
    /// The OpenAPI Operation Object, without references.
    definition: Value,
}

/// Returns the operations of `document`, followed by those of tus, which the document omits.
///
/// # Panics
/// If `document` has no paths, or a reference that cannot be resolved.
pub fn operations(document: &Value) -> Vec<Operation> {
    let mut operations = Vec::new();
    for paths in [&document["paths"], &tus()] {
        for (path, methods) in paths.as_object().expect("paths") {
            for (method, definition) in methods.as_object().expect("methods") {
                let inputs = json!({"parameters": definition["parameters"], "body": definition["requestBody"]});
                operations.push(Operation {
                    method: method.to_uppercase(),
                    path: path.clone(),
                    definition: resolve(&inputs, document),
                });
            }
        }
    }
    operations
}

impl Operation {
    /// Returns an HTTP/1.1 request. `known` is an object with a `token` and with values for parameters and members,
    /// by name; the `id` in a path is named after its collection, as in `video_id`.
    ///
    /// Without `rng`, the request is well-formed. With it, values, headers and framing are mutated.
    pub fn request(&self, known: &Value, rng: Option<&mut Rng>) -> Vec<u8> {
        let mut generator = Generator { known, rng };
        let mut path = self.path.clone();
        let mut query = Vec::new();
        let mut headers = Vec::new();
        for parameter in self.definition["parameters"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let name = parameter["name"].as_str().unwrap_or_default();
            if !generator.includes(parameter["required"] == true) {
                continue;
            }
            let value = generator.bytes(&self.qualify(name), &parameter["schema"]);
            match parameter["in"].as_str() {
                Some("path") => path = path.replace(&format!("{{{name}}}"), &escape(&value)),
                Some("query") => query.push(format!("{name}={}", escape(&value))),
                _ => headers.extend([name.as_bytes(), b": ", &value, b"\r\n"].concat()),
            }
        }
        let (content_type, body) = generator.body(&self.definition["body"]["content"]);
        let method = &self.method;
        let query = query.join("&");
        let token = known["token"].as_str().unwrap_or_default();
        let mut request = format!(
            "{method} {path}?{query} HTTP/1.1\r\nHost: yin\r\nConnection: close\r\n\
             Authorization: Bearer {token}\r\nContent-Type: {content_type}\r\n"
        )
        .into_bytes();
        request.extend(headers);
        // Half of the mutated requests keep their framing, so that their values reach the handler.
        if let Some(rng) = generator.mutates(500) {
            add_headers(&mut request, rng);
            add_body(&mut request, &body, rng);
            return corrupt(request, rng);
        }
        request.extend(format!("Content-Length: {}\r\n\r\n", body.len()).bytes());
        request.extend(body);
        request
    }

    fn qualify(&self, name: &str) -> String {
        let before = self.path.split_once("s/{id}").filter(|_| name == "id");
        let collection = before.and_then(|(before, _)| before.rsplit('/').next());
        collection.map_or_else(|| name.to_owned(), |noun| format!("{noun}_id"))
    }
}

struct Generator<'a> {
    known: &'a Value,
    rng: Option<&'a mut Rng>,
}

impl Generator<'_> {
    fn mutates(&mut self, per_thousand: u64) -> Option<&mut Rng> {
        let rng = self.rng.as_deref_mut()?;
        rng.in_thousand(per_thousand).then_some(rng)
    }

    fn includes(&mut self, is_required: bool) -> bool {
        is_required != self.mutates(if is_required { 50 } else { 400 }).is_some()
    }

    fn body<'c>(&mut self, content: &'c Value) -> (&'c str, Vec<u8>) {
        let Some((content_type, media)) = content.as_object().and_then(|it| it.iter().next())
        else {
            return ("application/json", Vec::new());
        };
        let schema = &media["schema"];
        let (content_type, mut body) = match content_type.as_str() {
            "multipart/form-data" => {
                let members = self.members(schema).into_iter();
                let fields = members.map(|(name, schema)| (name, self.bytes(name, schema)));
                (MULTIPART, multipart(&Vec::from_iter(fields)))
            }
            other => (other, self.bytes("", schema)),
        };
        if let Some(rng) = self.mutates(150) {
            mutate(&mut body, rng);
        }
        (content_type, body)
    }

    fn members<'s>(&mut self, schema: &'s Value) -> Vec<(&'s str, &'s Value)> {
        let required = schema["required"].as_array().map_or(&[][..], Vec::as_slice);
        let all = schema["properties"].as_object().into_iter().flatten();
        // Reports, actions and messages need one of several optional targets.
        all.filter(|(name, _)| {
            self.includes(required.contains(&json!(name)) || *name == "video_id")
        })
        .map(|(name, schema)| (name.as_str(), schema))
        .collect()
    }

    fn bytes(&mut self, name: &str, schema: &Value) -> Vec<u8> {
        if let Some(rng) = self.mutates(80) {
            return odd_value(rng);
        }
        if schema["format"] == "binary" {
            return clip();
        }
        match self.value(name, schema) {
            Value::String(text) => text.into_bytes(),
            other => other.to_string().into_bytes(),
        }
    }

    fn value(&mut self, name: &str, schema: &Value) -> Value {
        let is_number = schema["type"] == "integer";
        if let Some(rng) = self.mutates(if is_number { 500 } else { 120 }) {
            return match rng.below(5) {
                0 => json!([null, {}, [[]], -1, 0.5, true])[rng.index(6)].take(),
                1 => end(rng).to_string().into(),
                _ if is_number => end(rng).into(),
                _ => String::from_utf8_lossy(&odd_value(rng)).into(),
            };
        }
        if let Some(value) = schema.get("const").or(self.known.get(name)) {
            return value.clone();
        }
        match schema["type"].as_str() {
            Some("object") => {
                let members = self.members(schema).into_iter();
                Map::from_iter(members.map(|(name, it)| (name.to_owned(), self.value(name, it))))
                    .into()
            }
            Some("array") => json!([self.value("", &schema["items"])]),
            Some("boolean") => self.mutates(500).is_some().into(),
            Some("integer") => 1.into(),
            _ => {
                // Patterns have the form `^(one|other)$`.
                let pattern = schema["pattern"].as_str().unwrap_or("1");
                let choices = Vec::from_iter(pattern.trim_matches(['^', '(', ')', '$']).split('|'));
                choices[self
                    .mutates(1_000)
                    .map_or(0, |rng| rng.index(choices.len()))]
                .into()
            }
        }
    }
}

fn resolve(value: &Value, document: &Value) -> Value {
    if let Some(reference) = value["$ref"].as_str() {
        return resolve(
            document.pointer(&reference[1..]).expect(reference),
            document,
        );
    }
    match value {
        Value::Array(items) => items.iter().map(|it| resolve(it, document)).collect(),
        Value::Object(members) => members
            .iter()
            .map(|(name, it)| (name, resolve(it, document)))
            .collect(),
        other => other.clone(),
    }
}

/// Describes tus 1.0.0 as an OpenAPI Paths Object.
fn tus() -> Value {
    let header = |name: &str, is_required: bool, value: Value| {
        let kind = if value.is_number() {
            "integer"
        } else {
            "string"
        };
        json!({"in": "header", "name": name, "required": is_required, "schema": {"type": kind, "const": value}})
    };
    let id = json!({"in": "path", "name": "id", "required": true});
    let version = header("Tus-Resumable", true, "1.0.0".into());
    let length = |is_required| header("Upload-Length", is_required, clip().len().into());
    let deferred = header("Upload-Defer-Length", false, 1.into());
    let metadata = header("Upload-Metadata", false, "filename YS5tcDQ=".into());
    let offset = header("Upload-Offset", true, 0.into());
    let method = header("X-HTTP-Method-Override", true, "PATCH".into());
    let body =
        json!({"content": {"application/offset+octet-stream": {"schema": {"format": "binary"}}}});
    json!({
        "/v1/uploads": {"options": {}, "post": {"parameters": [version, length(true), deferred, metadata]}},
        "/v1/uploads/{id}": {
            "head": {"parameters": [id, version]},
            "delete": {"parameters": [id, version]},
            "patch": {"parameters": [id, version, offset, length(false)], "requestBody": body},
            "post": {"parameters": [id, version, offset, method], "requestBody": body},
        },
    })
}
