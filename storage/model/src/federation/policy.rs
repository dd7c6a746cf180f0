//! Whether the site federates, and with which servers.
use crate::cluster::setting::{SettingKind, SettingSpec, VALUE_BYTES_MAX};
use crate::cluster::site;
use crate::engine::view::View;
use crate::error::{Fault, Rejection};

pub const MODE: SettingSpec = SettingSpec {
    name: "federation.mode",
    kind: SettingKind::Word(&["off", "allowlist", "open"]),
    unit: "",
    default: Some("off"),
    purpose: "Which ActivityPub servers may follow users who opt in: none, the allowed domains, or all that are not blocked. Needs `api.public_url`.",
};
pub const ALLOWED_DOMAINS: SettingSpec = SettingSpec {
    name: "federation.allowed_domains",
    kind: SettingKind::Text {
        bytes_max: VALUE_BYTES_MAX,
    },
    unit: "",
    default: None,
    purpose: "The servers that the mode `allowlist` admits, with their subdomains. Host names without ports, separated by commas.",
};
pub const BLOCKED_DOMAINS: SettingSpec = SettingSpec {
    name: "federation.blocked_domains",
    purpose: "The servers whose accounts are hidden, and that receive only deletions, with their subdomains. Host names without ports, separated by commas.",
    ..ALLOWED_DOMAINS
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Off,
    Allowlist,
    Open,
}

/// The three settings, as of one view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    pub mode: Mode,
    allowed: String,
    blocked: String,
}

/// Returns the mode of federation.
pub fn mode(view: &impl View) -> Result<Mode, Fault> {
    Ok(match site::value(view, &MODE)?.as_deref() {
        Some("allowlist") => Mode::Allowlist,
        Some("open") => Mode::Open,
        _ => Mode::Off,
    })
}

/// Returns whether the mode is not off.
pub fn is_on(view: &impl View) -> Result<bool, Fault> {
    Ok(mode(view)? != Mode::Off)
}

/// Returns whether `text` is a possibly empty list of ASCII host names, separated by commas.
#[must_use]
pub fn is_domain_list(text: &str) -> bool {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"-_".contains(&it);
    let mut labels = domains(text).flat_map(|it| it.split('.'));
    labels.all(|it| !it.is_empty() && it.bytes().all(is_allowed))
}

/// Rejects a list with an entry that would match no host, such as a URL. Stored replies contain the text.
pub(crate) fn check_setting(name: &str, value: &str) -> Result<(), Rejection> {
    if [ALLOWED_DOMAINS.name, BLOCKED_DOMAINS.name].contains(&name) && !is_domain_list(value) {
        return Err(Rejection::InvalidSetting(format!(
            "{name} takes ASCII host names without ports or wildcards, separated by commas"
        )));
    }
    Ok(())
}

impl Policy {
    pub fn read(view: &impl View) -> Result<Self, Fault> {
        Ok(Self {
            mode: mode(view)?,
            allowed: site::value(view, &ALLOWED_DOMAINS)?.unwrap_or_default(),
            blocked: site::value(view, &BLOCKED_DOMAINS)?.unwrap_or_default(),
        })
    }

    /// Returns whether the site exchanges activities with `host`, which may have a port.
    #[must_use]
    pub fn permits(&self, host: &str) -> bool {
        self.mode != Mode::Off && !self.excludes(host)
    }

    /// Returns whether `host` is blocked, or is missing from an allowlist that is in effect.
    #[must_use]
    pub fn excludes(&self, host: &str) -> bool {
        covers(&self.blocked, host)
            || (self.mode == Mode::Allowlist && !covers(&self.allowed, host))
    }
}

fn domains(list: &str) -> impl Iterator<Item = &str> {
    let entries = list
        .split(',')
        .map(|it| it.trim_matches(' ').trim_end_matches('.'));
    entries.filter(|it| !it.is_empty())
}

fn covers(list: &str, host: &str) -> bool {
    let name = host.split_once(':').map_or(host, |it| it.0);
    let name = name.trim_end_matches('.').as_bytes();
    domains(list).any(|domain| {
        let (rest, suffix) = name.split_at(name.len().saturating_sub(domain.len()));
        suffix.eq_ignore_ascii_case(domain.as_bytes()) && matches!(rest, [] | [.., b'.'])
    })
}
