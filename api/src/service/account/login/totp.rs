//! Authenticator apps (RFC 6238): SHA-1, six digits and 30 seconds, because several apps ignore other parameters.
use api_common::http::error::{ApiError, Code};
use api_common::runtime;
use model::account::methods::{self, MethodChange, Totp, TotpSecret};
use model::account::{self, user};
use model::cluster::site;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use totp_rs::{Builder, Secret};

use crate::service::account::login;
use crate::service::account::{confirm_password, name_of};
use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::text::Input;

const DIGITS: usize = 6;

/// Stores a secret that awaits its first code. Returns it in base 32, and as an `otpauth` URI.
pub(crate) async fn begin(
    call: &Call,
    caller: Caller,
    password: Input<'_>,
) -> Result<(String, String), ApiError> {
    let verified_hash = confirm_password(call, caller, password).await?;
    let secret = TotpSecret(runtime::random(&*call.app.parts.random));
    login::change(call, caller, verified_hash, MethodChange::BeginTotp(secret)).await?;
    let view = call.read_locally().await?.view;
    // A colon separates the issuer from the account.
    let escape =
        |it: &str| utf8_percent_encode(&it.replace(':', " "), NON_ALPHANUMERIC).to_string();
    let issuer = escape(&site::value(&view, &site::NAME)?.unwrap_or_default());
    // With the host, the entry does not replace that of another site with the same name.
    let url = login::app_url(call, None)?;
    let host = url.host_str().unwrap_or_default();
    let label = escape(&format!("{}@{host}", name_of(&view, caller.user)?));
    let text = Secret::new_stack(secret.0).to_base32();
    let uri = format!("otpauth://totp/{issuer}:{label}?secret={text}&issuer={issuer}");
    Ok((text, uri))
}

/// Activates the pending secret if `code` belongs to it. Returns the codes of [`login::change`].
pub(crate) async fn activate(
    call: &Call,
    caller: Caller,
    code: &str,
) -> Result<Vec<String>, ApiError> {
    let view = call.read_behind_barrier().await?.view;
    // This session may be a thief's, who could only activate the secret that the owner has just requested.
    let pending = methods::of(&view, caller.user)?.pending_totp;
    let totp = pending.and_then(|secret| verify(call, secret, code));
    let change = MethodChange::ActivateTotp(totp.ok_or(Code::InvalidCode)?);
    let hash = account::password_hash(&view, caller.user)?.ok_or(Code::TokenInvalid)?;
    login::change(call, caller, hash, change).await
}

/// Returns the step of `code`, if that is the current one or a neighbour. It uses this node's clock, because
/// cluster time may lag after a long stop.
pub(crate) fn verify(call: &Call, secret: TotpSecret, code: &str) -> Option<Totp> {
    // Apps show two groups of digits, and input methods produce wide ones.
    let mut digits = user::fold_name(&code.chars().take(4 * DIGITS).collect::<String>());
    digits.retain(|it| !it.is_whitespace());
    let generator = Builder::new().with_secret(Secret::new_stack(secret.0));
    let generator = generator.with_skew(1).build_noncompliant();
    let step = generator.check(&digits, call.app.parts.clock.now().0 / 1_000)?;
    Some(Totp { secret, step })
}

/// Splits off what may be a code that was appended to a password, for clients that have no field for it.
pub(crate) fn split_code(text: &str) -> Option<(&str, &str)> {
    let (password, code) = text.split_at_checked(text.len().checked_sub(DIGITS)?)?;
    (!password.is_empty() && code.bytes().all(|it| it.is_ascii_digit())).then_some((password, code))
}
