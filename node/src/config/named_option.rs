//! Reads and replaces one option of a struct by its name, as the configuration file spells it.
use model::cluster::setting::SettingKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Returns an option as text; empty if it has no value. `path`: its name, for example `limits.write_per_user`.
pub(crate) fn get(options: &impl Serialize, path: &str) -> String {
    let all = serde_json::to_value(options).expect("options are plain data");
    let place = format!("/{}", path.replace('.', "/"));
    all.pointer(&place).map(text).unwrap_or_default()
}

/// Returns the same options with another value for one. `value` is checked for its `kind` already.
pub(crate) fn with<T: Serialize + DeserializeOwned>(
    options: &T,
    path: &str,
    kind: SettingKind,
    value: String,
) -> Result<T, String> {
    let mut all = serde_json::to_value(options).expect("options are plain data");
    let mut place = &mut all;
    for part in path.split('.') {
        place = &mut place[part];
    }
    *place = json(kind, value);
    serde_json::from_value(all).map_err(|error| error.to_string())
}

/// Converts a checked value into the form that the configuration file has, too.
fn json(kind: SettingKind, value: String) -> Value {
    match kind {
        SettingKind::Switch | SettingKind::Number { .. } | SettingKind::Choice(_) => {
            serde_json::from_str(&value).expect("such a value is also JSON")
        }
        SettingKind::Rate { .. } => {
            let (rate, burst) = value.split_once('/').expect("a checked rate has two parts");
            let number = |text: &str| text.parse::<u32>().expect("a checked rate has numbers");
            serde_json::json!({ "per_second": number(rate), "burst": number(burst) })
        }
        SettingKind::Text { .. } | SettingKind::Word(_) | SettingKind::Color => {
            Value::String(value)
        }
    }
}

/// The reverse of [`json`].
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Object(rate) => format!("{}/{}", rate["per_second"], rate["burst"]),
        other => other.to_string(),
    }
}
