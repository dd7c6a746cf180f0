//! The TCP ports for operators: the admin port, for browsers and Prometheus, and the pprof port.
//!
//! Both are read-only, and every request needs the port's token. They have their own connection limits, so they
//! respond even when the client port is saturated.
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api_common::options::Options;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CACHE_CONTROL, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::hmac;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use yin_data::{random, secrets};

use crate::config::host_port::{HostPort, with_remedy};
use crate::config::operators::CONNECTIONS_MAX;

/// The grace period for requests in flight at shutdown.
const GRACE: Duration = Duration::from_secs(1);
/// The port does not rate-limit guesses, so short tokens are rejected.
const TOKEN_CHARACTERS_MIN: usize = 16;

/// A bound port that is not serving yet.
pub(crate) struct OperatorPort {
    pub(crate) address: SocketAddr,
    pub(crate) token_file: PathBuf,
    listener: TcpListener,
    token: PortToken,
}

impl OperatorPort {
    /// Binds the port and reads its token from `file`.
    ///
    /// # Errors
    /// When the address is in use or not local, or the token is invalid.
    pub(crate) fn open(table: &'static str, listen: &HostPort, file: PathBuf) -> Result<Self> {
        let listener = listen
            .listen()
            .map_err(|error| with_remedy(&error, &format!("--{table}-listen")))
            .with_context(|| format!("listening on {listen} ({table}.listen)"))?;
        let address = listener
            .local_addr()
            .context("reading the port's local address")?;
        let token = read(table, &file)?;
        tracing::info!(
            %address,
            token_file = %file.display(),
            "the {table} port is listening; clients authenticate with the token in this file"
        );
        if !address.ip().is_loopback() {
            tracing::warn!(
                %address,
                "the {table} token is sent over the network unencrypted: use a TLS proxy or a private network"
            );
        }
        Ok(Self {
            address,
            token_file: file,
            listener,
            token,
        })
    }

    /// Serves `router` until `stop`.
    pub(crate) async fn serve(self, router: Router, options: Options, stop: CancellationToken) {
        let Self {
            listener, token, ..
        } = self;
        let table = token.table;
        let router =
            api::track_requests(router).layer(middleware::from_fn_with_state(token, admit));
        let served = async {
            let bounds = api::Bounds::new(&options, CONNECTIONS_MAX, GRACE)?;
            api::serve(listener, router, stop.cancelled_owned(), bounds).await?;
            anyhow::Ok(())
        };
        if let Err(error) = served.await {
            tracing::error!(
                error = format!("{error:#}"),
                "the {table} port failed, and stays closed until this node restarts"
            );
        }
    }
}

fn read(table: &'static str, file: &Path) -> Result<PortToken> {
    let token = secrets::secret(None, Some(file))?.unwrap_or_default();
    if token.len() < TOKEN_CHARACTERS_MIN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        bail!(
            "{} contains no valid {table} token: it needs at least {TOKEN_CHARACTERS_MIN} letters and digits, for \
             example from `openssl rand -hex 32`",
            file.display()
        );
    }
    Ok(PortToken::new(table, &token))
}

/// Verifies a port's token in constant time.
#[derive(Clone)]
struct PortToken {
    /// The name of the port.
    table: &'static str,
    key: hmac::Key,
    code: hmac::Tag,
}

impl PortToken {
    fn new(table: &'static str, token: &str) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &random::bytes::<32>());
        let code = hmac::sign(&key, token.as_bytes());
        Self { table, key, code }
    }

    fn is_shown(&self, headers: &HeaderMap) -> bool {
        let is_it = |shown: Vec<u8>| hmac::verify(&self.key, &shown, self.code.as_ref()).is_ok();
        shown(headers).is_some_and(is_it)
    }
}

/// Returns the token in `Authorization`: `Bearer TOKEN`, or `Basic` with the token as password.
fn shown(headers: &HeaderMap) -> Option<Vec<u8>> {
    let (scheme, value) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(value.trim().into());
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let pair = STANDARD.decode(value.trim()).ok()?;
    let colon = pair.iter().position(|byte| *byte == b':')?;
    Some(pair[colon + 1..].to_vec())
}

async fn admit(State(token): State<PortToken>, request: Request, next: Next) -> Response {
    if !token.is_shown(request.headers()) {
        let how = [(WWW_AUTHENTICATE, "Basic realm=\"yin\"")];
        let reason = format!(
            "authentication required: send the {} token as `Authorization: Bearer TOKEN`, or as the password with \
             any user name\n",
            token.table
        );
        return (StatusCode::UNAUTHORIZED, how, reason).into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_that_can_be_guessed_is_rejected() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (text, is_one) in [
            ("", false),
            ("secret\n", false),
            ("one two three four", false),
            ("0123456789abcdef\n", true),
        ] {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(read("admin", file.path()).is_ok(), is_one, "{text:?}");
        }
    }

    #[test]
    fn the_token_is_known_in_both_forms_and_nothing_else_is() {
        let token = PortToken::new("admin", "0123456789abcdef");
        let is_known = |value: &str| {
            let headers = [(AUTHORIZATION, value.parse().unwrap())];
            token.is_shown(&headers.into_iter().collect())
        };
        let basic = |pair: &str| format!("Basic {}", STANDARD.encode(pair));
        assert!(is_known("Bearer 0123456789abcdef"));
        assert!(is_known("bearer  0123456789abcdef "));
        assert!(is_known(&basic("anybody:0123456789abcdef")));
        assert!(is_known(&basic(":0123456789abcdef")));
        for wrong in [
            "",
            "Bearer",
            "Bearer ",
            "Bearer 0123456789abcde",
            "Bearer 0123456789abcdef0",
            "0123456789abcdef",
            "Digest 0123456789abcdef",
            "Basic 0123456789abcdef",
            &basic("0123456789abcdef"),
            &basic("0123456789abcdef:"),
            &basic("a:b:0123456789abcdef"),
        ] {
            assert!(!is_known(wrong), "{wrong}");
        }
        assert!(!token.is_shown(&HeaderMap::new()));
    }
}
