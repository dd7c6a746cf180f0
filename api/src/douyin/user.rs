//! `/douyin/user/…`: accounts and profiles.
use model::command::{Operation, Reply};
use model::id::UserId;
use model::user::{self, Login, Register};
use raft::interface::Written;
use serde::Serialize;

use crate::answer::error::{ApiError, Code, HandlerResult};
use crate::answer::wire::Shape;
use crate::request::call::Call;
use crate::request::logins::{self, PendingLogin};
use crate::request::session::NewToken;
use crate::request::text::{check_direction, check_line, check_password};

const NAME_CHARACTERS_MAX: usize = 32;
const PASSWORD_CHARACTERS_MAX: usize = 128;

#[derive(Serialize)]
struct Welcome {
    user_id: UserId,
    token: String,
}

/// `POST /douyin/user/register/`
pub(crate) async fn register(call: Call) -> HandlerResult {
    let app = &call.app;
    let (name, password) = credentials(&call)?;
    check_line("username", name, NAME_CHARACTERS_MAX)?;
    check_password("password", password, PASSWORD_CHARACTERS_MAX)?;
    // Names are never free again, so even an old view is right: no hash is needed.
    let known = call.read_locally().await?;
    if user::account(&known.view, name)?.is_some() {
        return Err(Code::NameTaken.into());
    }
    check_direction("username", name)?;
    // It is refused, or stays as it is.
    app.filtered("username", name.to_owned(), |words| words.names)?;
    let random = &*app.parts.random;
    let token = NewToken::new(random);
    let operation = Operation::Register(Register {
        name: name.to_owned(),
        password_hash: call
            .trace
            .time(
                "password",
                app.hasher.hash(call.origin.address, password, random),
            )
            .await?,
        token: token.hash(),
    });
    let written = call.write(None, operation).await?;
    match written.reply {
        Reply::Registered { user } => {
            logins::registered(app, name, call.origin.address);
            welcome(&call, &token, user, &written)
        }
        ref other => Err(call.unexpected(other)),
    }
}

/// `POST /douyin/user/login/`: unknown names and wrong passwords get the same answer after the same
/// time.
pub(crate) async fn login(call: Call) -> HandlerResult {
    let (name, password) = credentials(&call)?;
    let mut attempt = PendingLogin::begin(&call.app, name, call.origin.address).await?;
    match try_login(&call, name, password, &mut attempt).await {
        // Another login has just stored a new hash of the same password: check against that one.
        Err(error) if error.code == Code::PasswordChanged => {
            try_login(&call, name, password, &mut attempt).await
        }
        answer => answer,
    }
}

async fn try_login(
    call: &Call,
    name: &str,
    password: &str,
    attempt: &mut PendingLogin,
) -> HandlerResult {
    // A user that registered a moment ago at another node must get in here.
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
    match written.reply {
        Reply::LoggedIn { user } => welcome(call, &token, user, &written),
        ref other => Err(call.unexpected(other)),
    }
}

/// `GET /douyin/user/`: any user's profile, or without `user_id` the caller's own.
pub(crate) async fn profile(call: Call) -> HandlerResult {
    let wanted = call.params.number("user_id")?.map(UserId);
    let (reader, caller) = call.read_as_caller().await?;
    let profile = user::profile(
        &reader.view,
        Some(caller.user),
        wanted.unwrap_or(caller.user),
    )?
    .ok_or(Code::UserNotFound)?;
    call.answer_with("user", |context, json| profile.write(context, json))
}

/// Both are checked for their size before use.
fn credentials(call: &Call) -> Result<(&str, &str), ApiError> {
    let name = call.params.required("username")?.trim();
    let password = call.params.required("password")?;
    let bytes_max = 4 * NAME_CHARACTERS_MAX.max(PASSWORD_CHARACTERS_MAX);
    if name.len() > bytes_max || password.len() > bytes_max {
        return Err(ApiError::new(
            Code::TextInvalid,
            format!(
                "username has at most {NAME_CHARACTERS_MAX} characters, password {PASSWORD_CHARACTERS_MAX}"
            ),
        ));
    }
    Ok((name, password))
}

fn welcome(call: &Call, token: &NewToken, user: UserId, written: &Written) -> HandlerResult {
    call.answer(&Welcome {
        user_id: user,
        token: token.text(written.position),
    })
}
