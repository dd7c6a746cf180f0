//! Registration and login.
use model::command::{Operation, Reply};
use model::id::UserId;
use model::user::{self, Login, Register};

use crate::http::error::{ApiError, Code};
use crate::service::call::Call;
use crate::service::logins::{self, PendingLogin};
use crate::service::session::NewToken;
use crate::service::text::{Input, check_direction, check_line, check_password};

const NAME_CHARACTERS_MAX: usize = 32;
const PASSWORD_CHARACTERS_MAX: usize = 128;

/// A session that has just begun.
pub(crate) struct NewSession {
    pub(crate) user: UserId,
    pub(crate) token: String,
}

/// Validates the name and the password, creates the account, and logs it in.
pub(crate) async fn register(
    call: &Call,
    name: Input<'_>,
    password: Input<'_>,
) -> Result<NewSession, ApiError> {
    let (app, field, name) = (&call.app, name.field, name.value.trim());
    check_line(field, name, NAME_CHARACTERS_MAX)?;
    check_password(password.field, password.value, PASSWORD_CHARACTERS_MAX)?;
    // Names are never released, so even a stale view can save the cost of a hash.
    let known = call.read_locally().await?;
    if user::account(&known.view, name)?.is_some() {
        return Err(Code::NameTaken.into());
    }
    check_direction(field, name)?;
    // Names are rejected or accepted, never masked.
    app.filtered(field, name.to_owned(), |words| words.names)?;
    let random = &*app.parts.random;
    let token = NewToken::new(random);
    let hash = app.hasher.hash(call.origin.address, password.value, random);
    let operation = Operation::Register(Register {
        name: name.to_owned(),
        password_hash: call.trace.time("password", hash).await?,
        token: token.hash(),
    });
    let written = call.write(None, operation).await?;
    let Reply::Registered { user } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    logins::registered(app, name, call.origin.address);
    let token = token.text(written.position);
    Ok(NewSession { user, token })
}

/// Verifies the password and begins a session. An unknown name and a wrong password produce the same error in the
/// same time.
pub(crate) async fn login(
    call: &Call,
    name: Input<'_>,
    password: Input<'_>,
) -> Result<NewSession, ApiError> {
    let name = Input {
        value: name.value.trim(),
        ..name
    };
    // Only the size is checked: imported accounts may violate the rules for new ones.
    for (input, most) in [
        (name, NAME_CHARACTERS_MAX),
        (password, PASSWORD_CHARACTERS_MAX),
    ] {
        if input.value.len() > 4 * PASSWORD_CHARACTERS_MAX {
            let message = format!("{} is longer than {most} characters", input.field);
            return Err(ApiError::invalid(Code::TextInvalid, input.field, message));
        }
    }
    let (name, password) = (name.value, password.value);
    let mut attempt = PendingLogin::begin(&call.app, name, call.origin.address).await?;
    match try_login(call, name, password, &mut attempt).await {
        // A concurrent login has rehashed the password: verify it against the new hash.
        Err(error) if error.code == Code::PasswordChanged => {
            try_login(call, name, password, &mut attempt).await
        }
        result => result,
    }
}

async fn try_login(
    call: &Call,
    name: &str,
    password: &str,
    attempt: &mut PendingLogin,
) -> Result<NewSession, ApiError> {
    // The user may just have registered on another node.
    let reader = call.read_behind_barrier().await?;
    let account = user::account(&reader.view, name)?;
    let stored = account
        .as_ref()
        .map(|account| account.password_hash.as_str());
    let random = &*call.app.parts.random;
    let hasher = &call.app.hasher;
    let address = call.origin.address;
    let checked = hasher.verify(address, password, stored, random);
    let check = call.trace.time("password", checked).await?;
    attempt.judge(name, check.is_right);
    let Some(account) = account.filter(|_| check.is_right) else {
        return Err(Code::CredentialsWrong.into());
    };
    let token = NewToken::new(random);
    let operation = Operation::Login(Login {
        user: account.id,
        verified_hash: account.password_hash,
        rehashed: check.rehashed,
        token: token.hash(),
    });
    let written = call.write(None, operation).await?;
    let Reply::LoggedIn { user } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let token = token.text(written.position);
    Ok(NewSession { user, token })
}
