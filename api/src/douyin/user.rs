//! `/douyin/user/…`: accounts and profiles.
use api_common::http::error::{Code, HandlerResult};
use model::account::user;
use model::id::UserId;
use serde::Serialize;

use crate::douyin::call::{DouyinCall, respond};
use crate::douyin::wire::Shape;
use crate::service;
use crate::service::account::user::{FirstMethod, NewSession};

/// `POST /douyin/user/register/`
pub(crate) async fn register(call: DouyinCall) -> HandlerResult {
    let name = call.params.input("username")?;
    let password = call.params.input("password")?;
    let method = FirstMethod::Password(password);
    let invited = service::account::user::Invited::default();
    let session = service::account::user::register(&call, name, method, invited, &[]).await?;
    respond_with_session(session)
}

/// `POST /douyin/user/login/`
pub(crate) async fn login(call: DouyinCall) -> HandlerResult {
    let name = call.params.input("username")?;
    let password = call.params.input("password")?;
    respond_with_session(service::account::user::login(&call, name, password, None).await?)
}

/// `GET /douyin/user/`: any user's profile, or without `user_id` the caller's own.
pub(crate) async fn profile(call: DouyinCall) -> HandlerResult {
    let wanted = call.params.number("user_id")?.map(UserId);
    let (reader, caller) = call.read_as_caller().await?;
    let profile = user::profile(
        &reader.view,
        Some(caller.user),
        wanted.unwrap_or(caller.user),
    )?
    .ok_or(Code::UserNotFound)?;
    call.respond_with("user", |context, json| profile.write(context, json))
}

fn respond_with_session(NewSession { user, token, .. }: NewSession) -> HandlerResult {
    #[derive(Serialize)]
    struct Session {
        user_id: UserId,
        token: String,
    }
    respond(&Session {
        user_id: user,
        token,
    })
}
