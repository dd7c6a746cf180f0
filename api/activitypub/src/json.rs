//! Reads the forms that JSON-LD permits for a property: absent or null, a value or a list, an id or an
//! object.

use serde_json::Value;
use url::Url;

use crate::address::{parse_url, same_origin};
use crate::{Error, MAX_DOCUMENT_BYTES, NAMESPACE};

/// Further members of a list are ignored, which bounds the work for an unauthenticated request.
const MAX_LIST_MEMBERS: usize = 200;

pub(crate) fn parse(body: &[u8]) -> Result<Value, Error> {
    let reason = if body.len() > MAX_DOCUMENT_BYTES {
        format!("the document exceeds {MAX_DOCUMENT_BYTES} bytes")
    } else {
        match serde_json::from_slice(body) {
            Ok(object @ Value::Object(_)) => return Ok(object),
            Ok(_) => "the document is not a JSON object".into(),
            Err(error) => format!("the document is not valid JSON: {error}"),
        }
    };
    Err(Error::Malformed(reason))
}

/// Parses a document that was fetched from `url`, which must be its id.
pub(crate) fn parse_fetched(body: &[u8], url: &Url) -> Result<Value, Error> {
    let document = parse(body)?;
    if required_id(&document, "id")? != *url {
        return Err(Error::Forbidden(
            "the document's `id` is not the URL that it was fetched from".into(),
        ));
    }
    Ok(document)
}

pub(crate) fn values(property: &Value) -> impl Iterator<Item = &Value> {
    let list = property
        .as_array()
        .map_or(std::slice::from_ref(property), Vec::as_slice);
    list.iter()
        .take(MAX_LIST_MEMBERS)
        .filter(|value| !value.is_null())
}

pub(crate) fn first(property: &Value) -> &Value {
    values(property).next().unwrap_or(&Value::Null)
}

/// Returns the type names of an object, without the namespace.
pub(crate) fn types(object: &Value) -> impl Iterator<Item = &str> {
    values(&object["type"])
        .filter_map(Value::as_str)
        .map(|name| {
            name.strip_prefix("as:")
                .or_else(|| name.strip_prefix(NAMESPACE)?.strip_prefix('#'))
                .unwrap_or(name)
        })
}

pub(crate) fn has_type(object: &Value, names: &[&str]) -> bool {
    types(object).any(|name| names.contains(&name))
}

/// Returns a bare id, the id of an object, or the target of a link.
pub(crate) fn reference(value: &Value) -> Option<&str> {
    [value, &value["id"], &value["href"]]
        .into_iter()
        .find_map(Value::as_str)
}

/// Returns the valid URLs among a property's references.
pub(crate) fn ids(property: &Value) -> impl Iterator<Item = Url> {
    values(property).filter_map(reference).filter_map(parse_url)
}

/// Returns the only reference in the property `name`.
pub(crate) fn required_id(object: &Value, name: &str) -> Result<Url, Error> {
    let property = &object[name];
    let id = ids(property)
        .next()
        .filter(|_| values(property).count() == 1);
    id.ok_or_else(|| Error::Malformed(format!("`{name}` must be one valid HTTP or HTTPS URL")))
}

/// Like [`required_id`], for a reference that must have the origin of `actor`.
pub(crate) fn owned_id(object: &Value, name: &str, actor: &Url) -> Result<Url, Error> {
    let id = required_id(object, name)?;
    if !same_origin(&id, actor) {
        return Err(Error::Forbidden(format!(
            "`{name}` is not on the actor's server"
        )));
    }
    Ok(id)
}

/// Returns the web page of an object. A page on another server could mislead, so `id` replaces it.
pub(crate) fn page(object: &Value, id: &Url) -> Url {
    values(&object["url"])
        .filter(|link| matches!(link["mediaType"].as_str(), None | Some("text/html")))
        .flat_map(ids)
        .find(|url| same_origin(url, id))
        .unwrap_or_else(|| id.clone())
}

/// Returns the natural-language property `name`, or else one of its translations.
pub(crate) fn string<'a>(object: &'a Value, name: &str) -> &'a str {
    let translations = object[format!("{name}Map")].as_object();
    values(&object[name])
        .chain(translations.into_iter().flat_map(|map| map.values()))
        .filter_map(|value| value.as_str().or(value["@value"].as_str()))
        .find(|text| !text.is_empty())
        .unwrap_or_default()
}

pub(crate) fn time_ms(property: &Value) -> Option<u64> {
    let time: jiff::Timestamp = first(property).as_str()?.parse().ok()?;
    time.as_millisecond().try_into().ok()
}
