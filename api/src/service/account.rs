//! Changes of the name and the password, recovery codes, the email address, and password resets.
//!
//! Every password check here counts against the same limit as logins for that name.
pub mod codes;
pub(crate) mod extension;
pub(crate) mod login;
pub mod names;
pub(crate) mod password;
pub(crate) mod profile;
pub(crate) mod user;

use api_common::http::error::{ApiError, Code};
use lettre::Address;
use model::account::rename::{self, ChangeName};
use model::account::{
    self, ChangePassword, CodeHash, IssueResetCode, Recovery, ResetPassword, SecureAccount,
    SetEmail, SetRecoveryCodes, VerifyEmail, provider,
};
use model::engine::apply;
use model::engine::command::Reply;
use model::error::Error;
use model::federation::member;
use model::id::UserId;
use model::privacy::deletion::DeleteAccount;
use model::time::{Timestamp, log_time};
use raft::interface::{Consistency, Written};

use crate::notify::mail::texts::Language;
use crate::notify::mail::{MailKind, Mailer};
use crate::service::account::login::attempts;
use crate::service::account::login::attempts::PendingLogin;
use crate::service::account::user::{
    NAME_CHARACTERS_MAX, PASSWORD_CHARACTERS_MAX, check_new_password, hash_password, owner_of,
    unusable_hash,
};
use crate::service::app::App;
use crate::service::call::Call;
use crate::service::call::session::Caller;
use crate::service::identity::Identity;
use crate::service::text::{Input, check_direction, check_line};

/// The longest address that SMTP can carry (RFC 5321, section 4.5.3.1.3).
const EMAIL_BYTES_MAX: usize = 254;

/// Replaces the caller's name, under the rules for that of a new account. After a recovery, a former name is exempt
/// from them: it may have been imported, or reserved since.
pub(crate) async fn change_name(
    call: &Call,
    caller: Caller,
    name: Input<'_>,
    password: Input<'_>,
) -> Result<Written, ApiError> {
    let field = name.field;
    let name = name.value.trim();
    let history = rename::history(&call.read_locally().await?.view, caller.user)?;
    let is_exempt = history.is_recovered && history.may_take_again(name);
    if !is_exempt {
        check_line(field, name, NAME_CHARACTERS_MAX)?;
        check_direction(field, name)?;
    }
    let verified_hash = confirm_password(call, caller, password).await?;
    let view = call.read_locally().await?.view;
    if !is_exempt && account::user::named(&view, name)? != Some(caller.user) {
        names::check_allowed(&call.app, &view, Input::new(field, name))?;
    }
    let current = name_of(&view, caller.user)?;
    let handle = member::of(&view, caller.user)?.map(|it| it.handle);
    let change = ChangeName {
        verified_hash,
        name: name.to_owned(),
        forms: names::forms_of_change(&view, name, &current, handle.as_deref())?,
    };
    drop(view);
    let written = call.write(Some(caller.token), change.into()).await?;
    attempts::registered(&call.app, name, call.origin.address);
    tracing::info!(target: "audit", user = caller.user.0, "a user name was changed");
    Ok(written)
}

/// Replaces the caller's password, and ends all other sessions.
pub(crate) async fn change_password(
    call: &Call,
    caller: Caller,
    old: Input<'_>,
    new: Input<'_>,
) -> Result<(), ApiError> {
    check_new_password(new)?;
    let verified_hash = confirm_password(call, caller, old).await?;
    let change = ChangePassword {
        verified_hash,
        password_hash: hash_password(call, new.value).await?,
    };
    call.write(Some(caller.token), change.into()).await?;
    tracing::info!(target: "audit", user = caller.user.0, "a password was changed");
    Ok(())
}

/// Applies [`SecureAccount`], and returns the new recovery codes.
pub(crate) async fn secure(
    call: &Call,
    caller: Caller,
    old: Input<'_>,
    new: Input<'_>,
    kept_email: Option<String>,
) -> Result<Vec<String>, ApiError> {
    check_new_password(new)?;
    if old.value == new.value {
        let message = "choose another password: a thief may know this one";
        return Err(ApiError::invalid(Code::TextInvalid, new.field, message));
    }
    let texts = codes::recovery_set(&*call.app.parts.random);
    let verified_hash = confirm_password(call, caller, old).await?;
    let is_unused = provider::replaces_password(&call.read_locally().await?.view, caller.user)?;
    let secure = SecureAccount {
        verified_hash,
        password_hash: match is_unused {
            true => unusable_hash(&*call.app.parts.random),
            false => hash_password(call, new.value).await?,
        },
        codes: texts.iter().map(|code| codes::hash(code)).collect(),
        kept_email: kept_email.filter(|it| it.len() <= EMAIL_BYTES_MAX),
    };
    call.write(Some(caller.token), secure.into()).await?;
    tracing::info!(target: "audit", user = caller.user.0, "an account was secured");
    Ok(texts)
}

/// Replaces the caller's recovery codes, and returns the new ones.
pub(crate) async fn replace_recovery_codes(
    call: &Call,
    caller: Caller,
    password: Input<'_>,
) -> Result<Vec<String>, ApiError> {
    let verified_hash = confirm_password(call, caller, password).await?;
    issue_recovery_codes(call, caller, verified_hash).await
}

/// Like [`replace_recovery_codes`], for a caller whose password is `verified_hash`.
pub(crate) async fn issue_recovery_codes(
    call: &Call,
    caller: Caller,
    verified_hash: String,
) -> Result<Vec<String>, ApiError> {
    let new = codes::recovery_set(&*call.app.parts.random);
    let set = SetRecoveryCodes {
        verified_hash,
        codes: new.iter().map(|code| codes::hash(code)).collect(),
    };
    call.write(Some(caller.token), set.into()).await?;
    Ok(new)
}

/// Deletes the caller's account.
pub(crate) async fn delete(
    call: &Call,
    caller: Caller,
    password: Input<'_>,
) -> Result<(), ApiError> {
    let verified_hash = confirm_password(call, caller, password).await?;
    let delete = DeleteAccount { verified_hash };
    call.write(Some(caller.token), delete.into()).await?;
    tracing::info!(target: "audit", user = caller.user.0, "an account was deleted");
    Ok(())
}

/// Mails a verification code to a new address, which is stored only if the mail server accepts it. An empty address
/// removes the current one.
pub(crate) async fn set_email(
    call: &Call,
    caller: Caller,
    email: Input<'_>,
    password: Input<'_>,
    accepted: Language,
) -> Result<Written, ApiError> {
    let text = email.value.trim();
    if text.is_empty() {
        let remove = SetEmail {
            verified_hash: confirm_password(call, caller, password).await?,
            pending: None,
        };
        return call.write(Some(caller.token), remove.into()).await;
    }
    call.check_write_limit()?;
    let address = Some(text)
        .filter(|it| it.len() <= EMAIL_BYTES_MAX)
        .and_then(|it| it.parse::<Address>().ok())
        .ok_or_else(|| {
            let message = format!("{} is not an email address", email.field);
            ApiError::invalid(Code::TextInvalid, email.field, message)
        })?;
    let mailer = mailer(&call.app)?;
    let verified_hash = confirm_password(call, caller, password).await?;
    let _turn = mailer.take_turn(caller.user)?;
    let slot = mailer.reserve().ok_or(Code::Overloaded)?;
    mailer
        .admit_verification(call.origin.address, &address)
        .await?;
    let code = codes::generate(&*call.app.parts.random);
    let set = SetEmail {
        verified_hash,
        pending: Some((text.to_owned(), codes::hash(&code))),
    };
    let view = call.read_behind_barrier().await?.view;
    // The account's limit on codes must apply before the mail is sent.
    match apply::dry_run(
        &view,
        call.now(&view)?,
        Some(caller.token),
        set.clone().into(),
    ) {
        Ok(()) => {}
        Err(Error::Rejected(rejection)) => return Err(rejection.into()),
        Err(Error::Fault(fault)) => return Err(fault.into()),
    }
    let name = name_of(&view, caller.user)?;
    let language = accepted.unless_set(account::profile::language(&view, caller.user)?.as_deref());
    drop(view);
    if !mailer
        .send(
            (&Identity::of(&call.app).await?.name, slot),
            MailKind::VerifyEmail,
            language,
            address,
            &name,
            &code,
        )
        .await
    {
        return Err(Code::MailFailed.into());
    }
    call.write(Some(caller.token), set.into()).await
}

/// Confirms the pending address of the account `name`.
pub(crate) async fn verify_email(call: &Call, name: &str, code: Input<'_>) -> Result<(), ApiError> {
    let (user, code) = check_code(call, name, code, Recovery::accepts_verification).await?;
    call.write(None, VerifyEmail { user, code }.into()).await?;
    Ok(())
}

/// Mails a reset code if the account `name` has a verified address. The work is done in the background,
/// so that neither the response nor its latency reveals that.
pub(crate) async fn request_reset(
    call: &Call,
    name: String,
    accepted: Language,
) -> Result<(), ApiError> {
    if provider::is_required(&call.read_locally().await?.view)? {
        return Err(Code::ProviderRequired.into());
    }
    let mailer = mailer(&call.app)?.clone();
    let slot = mailer.reserve().ok_or(Code::Overloaded)?;
    let app = call.app.clone();
    tokio::spawn(async move {
        if let Err(error) = mail_reset_code(&app, (&mailer, slot), &name, accepted).await {
            tracing::warn!(error.message, "a password reset code could not be issued");
        }
    });
    Ok(())
}

/// Uses up a code, replaces the password, and ends all sessions.
pub(crate) async fn reset_password(
    call: &Call,
    name: &str,
    code: Input<'_>,
    new: Input<'_>,
) -> Result<(), ApiError> {
    check_new_password(new)?;
    let (user, code) = check_code(call, name, code, Recovery::accepts_reset).await?;
    let reset = ResetPassword {
        user,
        code,
        password_hash: hash_password(call, new.value).await?,
    };
    let current = name_of(&call.read_locally().await?.view, user)?;
    call.write(None, reset.into()).await?;
    // The user has probably just tried many wrong passwords, and must not wait because of them.
    attempts::recovered(&call.app, user, &current, call.origin.address);
    tracing::info!(target: "audit", user = user.0, "a password was reset with a code");
    Ok(())
}

async fn mail_reset_code(
    app: &App,
    (mailer, slot): (&Mailer, tokio::sync::OwnedSemaphorePermit),
    name: &str,
    accepted: Language,
) -> Result<(), ApiError> {
    let replica = &app.parts.replica;
    let timeout = app.options().write_timeout();
    let view = replica
        .read(Consistency::Session(None), timeout)
        .await?
        .view;
    let Some(user) = owner_of(&view, name)? else {
        return Ok(());
    };
    let mailed_to = account::recovery(&view, user)?.email;
    let Some(Ok(address)) = mailed_to.as_deref().map(str::parse) else {
        return Ok(());
    };
    let language = accepted.unless_set(account::profile::language(&view, user)?.as_deref());
    let name = name_of(&view, user)?;
    let code = codes::generate(&*app.parts.random);
    let issue = IssueResetCode {
        user,
        code: codes::hash(&code),
        mailed_to,
    };
    // Anybody can repeat this request, so one that exceeds the account's number of codes must not enter the log.
    let reply = match apply::dry_run(&view, log_time(&view)?, None, issue.clone().into()) {
        Ok(()) => replica.propose(issue.into(), timeout).await?,
        Err(Error::Rejected(rejection)) => Reply::Rejected(rejection),
        Err(Error::Fault(fault)) => return Err(fault.into()),
    };
    if let Reply::Rejected(rejection) = reply {
        tracing::debug!(user = user.0, %rejection, "no password reset mail is sent");
    } else {
        mailer
            .send(
                (&Identity::of(app).await?.name, slot),
                MailKind::ResetPassword,
                language,
                address,
                &name,
                &code,
            )
            .await;
    }
    Ok(())
}

/// Authorises a sensitive change, and returns the stored password hash.
///
/// An account with a password needs it. One without a password, or with a second factor, needs a recent login.
pub(crate) async fn confirm_password(
    call: &Call,
    caller: Caller,
    password: Input<'_>,
) -> Result<String, ApiError> {
    let wrong = || {
        ApiError::invalid(
            Code::PasswordWrong,
            password.field,
            Code::PasswordWrong.message(),
        )
    };
    if password.value.len() > 4 * PASSWORD_CHARACTERS_MAX {
        return Err(wrong());
    }
    let view = call.read_behind_barrier().await?.view;
    // An ended session must not be able to test passwords.
    account::token::user(&view, caller.token)?.ok_or(Code::TokenInvalid)?;
    let name = name_of(&view, caller.user)?;
    let stored = account::password_hash(&view, caller.user)?.ok_or(Code::TokenInvalid)?;
    let methods = account::methods::of(&view, caller.user)?;
    let is_passwordless =
        methods.is_passwordless || provider::replaces_password(&view, caller.user)?;
    if is_passwordless || methods.has_second_factor() {
        call.check_recent_login(&view, caller)?;
    }
    if is_passwordless {
        return Ok(stored);
    }
    let app = &call.app;
    let address = call.origin.address;
    let mut attempt = PendingLogin::begin(app, &name, address).await?;
    let check = app
        .hasher
        .verify(address, password.value, Some(&stored), &*app.parts.random);
    let is_right = call.trace.time("password", check).await?.is_right;
    attempt.evaluate(&name, is_right);
    is_right.then_some(stored).ok_or_else(wrong)
}

/// Checks a code against the current state, so that a wrong one costs neither a password hash nor a log
/// entry. An unknown name gets the same error. The command checks the code again.
async fn check_code(
    call: &Call,
    name: &str,
    code: Input<'_>,
    accepts: fn(&Recovery, CodeHash, Timestamp) -> bool,
) -> Result<(UserId, CodeHash), ApiError> {
    let view = call.read_behind_barrier().await?.view;
    let hash = codes::hash(code.value);
    let now = log_time(&view)?;
    match owner_of(&view, name)? {
        Some(user) if accepts(&account::recovery(&view, user)?, hash, now) => Ok((user, hash)),
        _ => Err(ApiError::invalid(
            Code::InvalidCode,
            code.field,
            Code::InvalidCode.message(),
        )),
    }
}

pub(crate) fn name_of(view: &storage::state::SharedView, user: UserId) -> Result<String, ApiError> {
    Ok(account::user::profile(view, Some(user), user)?
        .ok_or(Code::UserNotFound)?
        .name)
}

fn mailer(app: &App) -> Result<&Mailer, ApiError> {
    app.parts.mailer.as_ref().ok_or(Code::MailDisabled.into())
}
