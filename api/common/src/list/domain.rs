//! Converts the entries of a list of domains.
use std::net::IpAddr;

use model::federation::policy;
use url::Host;

use super::entry::SEPARATORS;

/// Returns the domains between the spaces of an entry as they are stored, with commas.
pub(super) fn ascii_domains(entry: &str) -> Result<String, &'static str> {
    let parts = entry.split_whitespace().flat_map(|it| it.split(SEPARATORS));
    let parts = Vec::from_iter(parts.filter(|it| !it.is_empty()));
    let is_address = |part: &&str| part.parse::<IpAddr>().is_ok();
    if parts.first().is_some_and(is_address) && !parts.iter().all(is_address) {
        return Err("is a line of a hosts file: delete the address before the domain");
    }
    if parts.is_empty() {
        return Err("is not a domain");
    }
    let domains: Result<Vec<_>, _> = parts.into_iter().map(ascii_domain).collect();
    Ok(domains?.join(", "))
}

fn ascii_domain(text: &str) -> Result<String, &'static str> {
    const NO_HOST: &str = "is not a host name: write it like social.example, without https://, a user, a port or a \
        wildcard. Its subdomains are included";
    const ONE_LABEL: &str = "is not a domain. Of a table, such as Mastodon's export, keep only the column of the \
        domains, and only the rows that belong in this list. Write a whole top-level domain with a final dot";
    match Host::parse(text).map_err(|_| NO_HOST)? {
        Host::Domain(name) if name == "localhost" => Ok(name),
        Host::Domain(name) if !name.contains('.') => Err(ONE_LABEL),
        Host::Domain(name) if !name.starts_with('.') && policy::is_domain_list(&name) => {
            let bare = name.trim_end_matches('.');
            Ok(if bare.contains('.') { bare } else { &name }.to_owned())
        }
        // The parser also takes a number for an address.
        Host::Ipv4(address) if address.to_string() == text && !address.is_unspecified() => {
            Ok(text.to_owned())
        }
        Host::Domain(_) | Host::Ipv4(_) | Host::Ipv6(_) => Err(NO_HOST),
    }
}
