//! The `[https]` settings: a certificate from files, or one that the cluster orders by ACME.
use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use reqwest::Url;
use serde::Deserialize;

use crate::config::host_port::HostPort;

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// Without a certificate file or domains, the client port serves only HTTP.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct HttpsConfig {
    /// A PEM file with the certificate, followed by its intermediate certificates.
    pub(crate) certificate_file: Option<PathBuf>,
    /// A PEM file with the private key. Default: `certificate_file`.
    pub(crate) key_file: Option<PathBuf>,
    /// A second, plain address, usually port 80, for ACME challenges and redirects to HTTPS.
    pub(crate) redirect_listen: Option<HostPort>,
    pub(crate) acme: AcmeConfig,
}

/// Automatic certificates. The leader's settings apply, so they should be the same on all nodes.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AcmeConfig {
    /// The DNS names and IP addresses of the certificate. Empty: ACME is disabled.
    pub(crate) domains: Vec<String>,
    /// The contact address of the account at the CA.
    pub(crate) email: Option<String>,
    /// The URL of the CA's directory.
    pub(crate) directory: String,
    /// A PEM file with the roots to trust for `directory`, instead of this machine's.
    pub(crate) ca_file: Option<PathBuf>,
    /// The CA's certificate profile, such as `shortlived`.
    pub(crate) profile: Option<String>,
}

impl Default for AcmeConfig {
    fn default() -> Self {
        Self {
            domains: Vec::new(),
            email: None,
            directory: LETS_ENCRYPT.to_owned(),
            ca_file: None,
            profile: None,
        }
    }
}

impl AcmeConfig {
    pub(crate) fn is_set(&self) -> bool {
        !self.domains.is_empty()
    }

    /// Returns the profile to order. Let's Encrypt certifies IP addresses only with `shortlived`.
    pub(crate) fn profile(&self) -> Option<&str> {
        let has_address = self.domains.iter().any(|it| it.parse::<IpAddr>().is_ok());
        let required = (has_address && self.directory == LETS_ENCRYPT).then_some("shortlived");
        self.profile.as_deref().or(required)
    }
}

impl HttpsConfig {
    /// Returns whether the client port serves HTTPS.
    pub(crate) fn is_set(&self) -> bool {
        self.certificate_file.is_some() || self.acme.is_set()
    }

    pub(crate) fn files(&self) -> api::HttpsFiles {
        api::HttpsFiles {
            certificate_file: self.certificate_file.clone(),
            key_file: self.key_file.clone(),
        }
    }

    pub(super) fn check(&self) -> Result<()> {
        let has_files = self.certificate_file.is_some() || self.key_file.is_some();
        ensure!(
            !(has_files && self.acme.is_set()),
            "https.acme.domains cannot be combined with https.certificate_file or https.key_file: remove one"
        );
        ensure!(
            self.is_set() || self.redirect_listen.is_none(),
            "https.redirect_listen requires HTTPS: set https.acme.domains or https.certificate_file"
        );
        let is_label =
            |it: &str| !it.is_empty() && it.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-');
        for name in &self.acme.domains {
            ensure!(
                name.parse::<IpAddr>().is_ok() || name.split('.').all(is_label),
                "https.acme.domains: {name:?} is not a DNS name or an IP address: write it like videos.example.org, \
                 without a scheme, port or wildcard, and an international name in its xn-- form"
            );
        }
        let directory = &self.acme.directory;
        ensure!(
            Url::parse(directory).is_ok_and(|url| url.scheme() == "https")
                && directory.parse::<hyper::Uri>().is_ok(),
            "https.acme.directory must be a URL like {LETS_ENCRYPT}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_cannot_work_are_rejected() {
        for (text, expected) in [
            ("acme.domains = ['Yin.example', '2001:db8::1']", None),
            ("acme.domains = ['*.yin.example']", Some("wildcard")),
            ("acme.domains = ['https://yin.example']", Some("scheme")),
            ("acme.domains = ['a']\nkey_file = 'k'", Some("remove one")),
            ("acme.directory = 'staging'", Some("must be a URL")),
            ("redirect_listen = '127.0.0.1:80'", Some("requires HTTPS")),
        ] {
            let checked = toml::from_str::<HttpsConfig>(text).unwrap().check();
            match (checked, expected) {
                (Ok(()), None) => {}
                (Err(error), Some(part)) if error.to_string().contains(part) => {}
                other => panic!("{text}: {other:?}"),
            }
        }
    }
}
