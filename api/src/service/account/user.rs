//! Registration and login.
use api_common::http::error::{ApiError, Code};
use api_common::runtime;
use api_common::runtime::Random;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use model::account::login::{Challenge, Proof};
use model::account::methods::{self, ExternalIdentity};
use model::account::registration::Register;
use model::account::user::{self, LoginAccount, Profile};
use model::account::{provider, registration, rename};
use model::engine::command::Reply;
use model::engine::level;
use model::engine::view::View;
use model::error::Fault;
use model::federation::member;
use model::id::UserId;
use raft::interface::Written;

use crate::service::account::login::attempts::PendingLogin;
use crate::service::account::login::{self, Verified, attempts, totp};
use crate::service::account::{codes, names};
use crate::service::call::Call;
use crate::service::call::session::NewToken;
use crate::service::text::{Input, check_direction, check_line, check_password};

pub(super) const NAME_CHARACTERS_MAX: usize = 32;
pub(crate) const PASSWORD_CHARACTERS_MAX: usize = 128;
/// Applies to passwords that are set through `/v1`. The Douyin contract has no minimum.
pub(crate) const PASSWORD_CHARACTERS_MIN: usize = 8;
const USER_AGENT_CHARACTERS_MAX: usize = 200;
/// No existing name or password is longer.
const INPUT_BYTES_MAX: usize = 4 * PASSWORD_CHARACTERS_MAX;

/// A session that has just begun.
pub(crate) struct NewSession {
    pub(crate) user: UserId,
    pub(crate) token: String,
    /// The write that began it.
    pub(crate) written: Written,
}

/// How a new account logs in.
pub(crate) enum FirstMethod<'a> {
    Password(Input<'a>),
    Identity(ExternalIdentity, Challenge),
}

/// The invitation that a new user has sent.
#[derive(Clone, Copy, Default)]
pub(crate) struct Invited<'a> {
    pub(crate) code: Option<&'a str>,
    /// The user agrees that the inviter and the user follow each other.
    pub(crate) follows_inviter: bool,
}

/// Returns the profile of the user with this name or federated handle, which may be any text from a client.
pub(crate) fn named(
    view: &impl View,
    viewer: Option<UserId>,
    name: &str,
) -> Result<Option<Profile>, Fault> {
    // Normalizing a long text is expensive.
    if name.len() > INPUT_BYTES_MAX {
        return Ok(None);
    }
    if let Some(id) = user::named(view, name.trim())? {
        return user::profile(view, viewer, id);
    }
    match member::by_handle(view, name)? {
        // A former name does not lead to the new one, even if it remains the handle.
        Some(id) if member::is_federated(view, id)? && !user::is_barred(view, name)? => {
            user::profile(view, viewer, id)
        }
        _ => Ok(None),
    }
}

/// Returns the user with this current or former name, even a hidden one. The response must not reveal the result.
pub(super) fn owner_of(view: &impl View, name: &str) -> Result<Option<UserId>, Fault> {
    if name.len() > INPUT_BYTES_MAX {
        return Ok(None);
    }
    rename::owner(view, name.trim())
}

/// Validates the name and the password, creates the account, and logs it in.
///
/// `recovery_codes` are stored with the account.
pub(crate) async fn register(
    call: &Call,
    name: Input<'_>,
    method: FirstMethod<'_>,
    invited: Invited<'_>,
    recovery_codes: &[String],
) -> Result<NewSession, ApiError> {
    let app = &call.app;
    let field = name.field;
    let name = name.value.trim();
    check_line(field, name, NAME_CHARACTERS_MAX)?;
    if let FirstMethod::Password(password) = method {
        check_password(password.field, password.value, PASSWORD_CHARACTERS_MAX)?;
    }
    let invitation = invited.code.filter(|it| !it.is_empty()).map(codes::hash);
    let identity = match &method {
        FirstMethod::Password(_) => None,
        FirstMethod::Identity(identity, _) => Some(identity),
    };
    call.precheck(|view| {
        registration::check_admission(view, invitation, identity, call.now(view)?).map(drop)
    })
    .await
    .map_err(|error| match error.code {
        Code::InvitationRequired | Code::InvitationNotFound => error.about("invite"),
        _ => error,
    })?;
    // Names are never released, so even a stale view can save the cost of a hash.
    let known = call.read_locally().await?;
    if user::is_taken(&known.view, name)? {
        return Err(ApiError::from(Code::NameTaken).about(field));
    }
    check_direction(field, name)?;
    names::check_allowed(app, &known.view, Input::new(field, name))?;
    let forms = names::forms(&known.view, name)?;
    // Below that level, no invitation offers a follow.
    let follows_inviter = invited.follows_inviter && level::of(&known.view)? >= level::V0_14;
    let token = NewToken::new(&*app.parts.random);
    let register = Register {
        name: name.to_owned(),
        password_hash: match method {
            FirstMethod::Password(password) => hash_password(call, password.value).await?,
            FirstMethod::Identity(..) => unusable_hash(&*app.parts.random),
        },
        token: token.hash(),
        user_agent: user_agent(call),
        recovery_codes: recovery_codes.iter().map(|it| codes::hash(it)).collect(),
        invitation,
        forms,
        identity: match method {
            FirstMethod::Password(_) => None,
            FirstMethod::Identity(identity, challenge) => Some((identity, challenge)),
        },
        follows_inviter,
    };
    let written = call.write(None, register.into()).await?;
    let Reply::Registered { user } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    attempts::registered(app, name, call.origin.address);
    let token = token.text(written.position);
    Ok(NewSession {
        user,
        token,
        written,
    })
}

/// Verifies the password and begins a session. An unknown name and a wrong password produce the same error in the
/// same time. `code` is the second factor, if the account has one.
pub(crate) async fn login(
    call: &Call,
    name: Input<'_>,
    password: Input<'_>,
    code: Option<&str>,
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
        if input.value.len() > INPUT_BYTES_MAX {
            let message = format!("{} is longer than {most} characters", input.field);
            return Err(ApiError::invalid(Code::TextInvalid, input.field, message));
        }
    }
    let name = name.value;
    let password = password.value;
    let address = call.origin.address;
    let renamed = rename::former_login(&call.read_locally().await?.view, name)?;
    let mut attempt = match renamed {
        Some(user) => PendingLogin::begin_former(&call.app, user, address).await?,
        None => PendingLogin::begin(&call.app, name, address).await?,
    };
    match try_login(call, name, password, code, &mut attempt).await {
        // A concurrent login has rehashed the password: verify it against the new hash.
        Err(error) if error.code == Code::PasswordChanged => {
            try_login(call, name, password, code, &mut attempt).await
        }
        result => result,
    }
}

async fn try_login(
    call: &Call,
    name: &str,
    password: &str,
    code: Option<&str>,
    attempt: &mut PendingLogin,
) -> Result<NewSession, ApiError> {
    // The user may just have registered on another node.
    let reader = call.read_behind_barrier().await?;
    let account = choose(call, user::accounts(&reader.view, name)?, password).await?;
    // Before the password is checked, so that it cannot be guessed here.
    let needs_provider = match &account {
        Some(account) => provider::is_required_of(&reader.view, account.id)?,
        None => provider::is_required(&reader.view)?,
    };
    if needs_provider {
        return Err(Code::ProviderRequired.into());
    }
    let stored = account
        .as_ref()
        .map(|account| account.password_hash.as_str());
    let methods = account.as_ref().map(|it| methods::of(&reader.view, it.id));
    let totp = methods.transpose()?.and_then(|it| it.totp);
    let verify = |password, stored| {
        let app = &call.app;
        let address = call.origin.address;
        let checked = app
            .hasher
            .verify(address, password, stored, &*app.parts.random);
        call.trace.time("password", checked)
    };
    let mut check = verify(password, stored).await?;
    let mut code = code;
    // The digits are not examined here: each guess must count against the account's limit for codes.
    if let Some((prefix, digits)) = totp::split_code(password)
        && code.is_none()
        && !check.is_right
    {
        check = verify(prefix, stored.filter(|_| totp.is_some())).await?;
        code = Some(digits);
    }
    attempt.evaluate(name, check.is_right);
    let Some(account) = account.filter(|_| check.is_right) else {
        return Err(Code::CredentialsWrong.into());
    };
    let verified = Verified {
        user: account.id,
        proof: Proof::Password,
        rehashed: check.rehashed,
    };
    login::begin_session(call, &reader.view, verified, code).await
}

/// Returns the first of `accounts`, unless `password` is that of a namesake.
async fn choose(
    call: &Call,
    mut accounts: Vec<LoginAccount>,
    password: &str,
) -> Result<Option<LoginAccount>, ApiError> {
    let app = &call.app;
    while accounts.len() > 1 {
        let namesake = accounts.pop();
        let stored = namesake.as_ref().map(|it| it.password_hash.as_str());
        let checked = app
            .hasher
            .verify(call.origin.address, password, stored, &*app.parts.random);
        if call.trace.time("password", checked).await?.is_right {
            return Ok(namesake);
        }
    }
    Ok(accounts.pop())
}

/// Validates a password that is set through `/v1`.
pub(crate) fn check_new_password(Input { field, value }: Input<'_>) -> Result<(), ApiError> {
    if value.chars().nth(PASSWORD_CHARACTERS_MIN - 1).is_none() {
        let message = format!("{field} must have at least {PASSWORD_CHARACTERS_MIN} characters");
        return Err(ApiError::invalid(Code::TextInvalid, field, message));
    }
    check_password(field, value, PASSWORD_CHARACTERS_MAX)
}

/// Returns the PHC string of a new password.
pub(crate) async fn hash_password(call: &Call, password: &str) -> Result<String, ApiError> {
    let app = &call.app;
    let hash = app
        .hasher
        .hash(call.origin.address, password, &*app.parts.random);
    call.trace.time("password", hash).await
}

/// Returns a PHC string that matches no known password, because its hash is random.
pub(crate) fn unusable_hash(random: &dyn Random) -> String {
    let [salt, hash] = [(); 2].map(|()| STANDARD_NO_PAD.encode(runtime::random::<32>(random)));
    format!("$argon2id$v=19$m=19456,t=2,p=1${salt}${hash}")
}

pub(crate) fn user_agent(call: &Call) -> String {
    let header = call.user_agent.as_ref().map(|value| value.as_bytes());
    let text = String::from_utf8_lossy(header.unwrap_or_default());
    text.chars().take(USER_AGENT_CHARACTERS_MAX).collect()
}
