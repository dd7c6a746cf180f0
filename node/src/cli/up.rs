//! `yin up`: runs a site on one machine, from an empty directory.
use std::net::{Ipv6Addr, SocketAddr};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use transport::socket;

use crate::cli::local_site;
use crate::config::flags::ServeArgs;
use crate::config::settings::{Config, HttpConfig};
use crate::serve::site;

#[derive(Debug, Args)]
pub(crate) struct UpArgs {
    /// The site's DNS name or public IP address. Serves HTTPS on ports 443 and 80 with an automatic certificate,
    /// which accepts the CA's terms of service. Without it, the site is served as plain HTTP on loopback, and
    /// unless there is a configuration file, its data directory defaults to ~/.local/share/yin.
    #[arg(long, env = "YIN_DOMAIN")]
    domain: Option<String>,
    /// Serves plain HTTP to a reverse proxy, which provides HTTPS for --domain, and trusts the client addresses that it
    /// forwards. The value is the proxy's address or network; without one, the proxy runs on this machine.
    #[arg(long, env = "YIN_BEHIND_PROXY", value_name = "NETWORK")]
    #[arg(value_delimiter = ',', num_args = 0..=1, default_missing_value = "127.0.0.1,::1")]
    behind_proxy: Vec<String>,
    /// Serves plain HTTP on port 8080 of all addresses instead of the default, 127.0.0.1:8080. The container
    /// image sets this, so that a published port reaches the site.
    #[arg(long, env = "YIN_ALL_ADDRESSES", num_args = 0..=1, default_missing_value = "true")]
    all_addresses: Option<bool>,
    /// Shows the site only to its members from the start. It has no effect once `site.access` has been set.
    #[arg(long, env = "YIN_MEMBERS_ONLY", num_args = 0..=1, default_missing_value = "true")]
    members_only: Option<bool>,
    #[command(flatten)]
    serve: ServeArgs,
}

/// Initialises the data directory if it is new, and returns the node's configuration.
pub(crate) fn prepare(
    UpArgs {
        domain,
        behind_proxy,
        all_addresses,
        members_only,
        mut serve,
    }: UpArgs,
) -> Result<Config> {
    ensure!(
        domain.as_ref().is_none_or(|it| !it.contains('/')),
        "--domain takes a name such as videos.example.org, not a URL"
    );
    let is_local = domain.is_none() && behind_proxy.is_empty() && serve.join.is_empty();
    // A server's operator chooses the directory. Otherwise a forgotten flag would start an empty site.
    if is_local && serve.data.is_none() && !serve.config.is_given() {
        serve.data = Some(local_site::data()?);
    }
    match domain {
        Some(domain) if behind_proxy.is_empty() => serve_domain(domain, &mut serve)?,
        Some(domain) => {
            serve.public_url.get_or_insert(https_url(&domain));
        }
        None => {}
    }
    let mut config = Config::load(&serve)?;
    config.is_up = true;
    config.is_members_only = members_only == Some(true);
    let is_default =
        serve.http_listen.is_none() && config.http.listen == HttpConfig::default().listen;
    if all_addresses == Some(true) && is_default {
        let port = config.http.listen.address.port();
        config.http.listen = SocketAddr::new(socket::ANY, port).into();
    }
    let behind_proxy = Vec::from_iter(behind_proxy.iter().map(|it| it.trim().to_owned()));
    let is_remote = !behind_proxy.is_empty()
        && !behind_proxy
            .iter()
            .any(|it| it.starts_with("127.") || it.starts_with("::1"));
    config.api.trusted_proxies.extend(behind_proxy);
    config
        .check()
        .context("--behind-proxy takes an IP address, a network such as 10.0.0.0/8, or no value; YIN_BEHIND_PROXY needs one, such as 127.0.0.1")?;
    ensure!(
        !is_remote || !config.http.listen.address.ip().is_loopback(),
        "that proxy cannot reach the loopback address: add --http-listen, for example :8080"
    );
    site::initialise(&config)?;
    Ok(config)
}

/// Adds the flags that `--domain` implies, unless other flags or the configuration file set those values.
fn serve_domain(domain: String, flags: &mut ServeArgs) -> Result<()> {
    let file = flags.config.read()?;
    let on_port = |port| SocketAddr::new(socket::ANY, port).into();
    let listen = Some(file.http.listen).filter(|it| *it != HttpConfig::default().listen);
    let listen = (flags.http_listen).get_or_insert_with(|| listen.unwrap_or_else(|| on_port(443)));
    let port = match listen.address.port() {
        443 => String::new(),
        port => format!(":{port}"),
    };
    if file.https.redirect_listen.is_none() {
        flags.redirect_listen.get_or_insert_with(|| on_port(80));
    }
    if file.api.public_url.is_none() {
        let url = https_url(&domain) + &port;
        flags.public_url.get_or_insert(url);
    }
    if flags.https_certificate_file.is_some() || file.https.certificate_file.is_some() {
        return Ok(());
    }
    if flags.acme_domain.is_empty() {
        flags.acme_domain = file.https.acme.domains;
    }
    if !flags.acme_domain.contains(&domain) {
        flags.acme_domain.insert(0, domain);
    }
    Ok(())
}

fn https_url(domain: &str) -> String {
    match domain.parse::<Ipv6Addr>() {
        Ok(address) => format!("https://[{address}]"),
        Err(_) => format!("https://{domain}"),
    }
}
