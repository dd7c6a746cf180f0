//! The setting `login.required_claim`.
use serde_json::Value;

use super::client::Document;

pub(crate) struct RequiredClaim<'a> {
    pub(super) name: &'a str,
    values: Vec<&'a str>,
}

impl<'a> RequiredClaim<'a> {
    pub(crate) fn parse(setting: &'a str) -> Result<Self, &'static str> {
        let (name, values) = setting.split_once('=').unwrap_or_default();
        // A distinguished name, such as `cn=pupils,dc=school`, is one value.
        let separator = if values.contains('=') { ';' } else { ',' };
        let name = name.trim();
        let values = Vec::from_iter(values.split(separator).map(str::trim));
        match name.is_empty() || values.contains(&"") {
            true => Err("login.required_claim must have the form NAME=VALUE or NAME=VALUE,VALUE"),
            false => Ok(Self { name, values }),
        }
    }

    /// Returns whether the claim has or contains one of the values; `None` if it is missing. Dots in its name lead
    /// into objects, unless a claim has exactly that name.
    pub(super) fn is_met_by(&self, claims: &Document) -> Option<bool> {
        let claim = claims.get::<Value>(self.name).or_else(|| {
            let mut path = self.name.split('.');
            let outer = claims.get::<Value>(path.next()?)?;
            path.try_fold(&outer, |value, name| value.get(name))
                .cloned()
        });
        claim.map(|it| self.matches(&it))
    }

    fn matches(&self, claim: &Value) -> bool {
        match claim {
            Value::String(text) => self.values.contains(&text.as_str()),
            Value::Bool(_) | Value::Number(_) => self.values.contains(&claim.to_string().as_str()),
            Value::Array(items) => items.iter().any(|it| self.matches(it)),
            // Zitadel's roles are the keys of an object.
            Value::Object(_) => self.values.iter().any(|it| claim[it].is_object()),
            Value::Null => false,
        }
    }
}
