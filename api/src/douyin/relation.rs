//! `/douyin/relation/…`: follows, followers and friends.
use api_common::http::error::{Code, HandlerResult};
use api_common::http::response::json;
use model::account::user::{self, Profile};
use model::engine::command::Operation;
use model::error::Fault;
use model::id::UserId;
use model::page::Page;
use model::social::relation::{self, Follow, Unfollow};
use storage::state::SharedView;

use crate::douyin::call::DouyinCall;
use crate::douyin::list::{self, Listing};
use crate::service::long_list::{self, Turn};

/// `POST /douyin/relation/action/`: 1 follows, 2 unfollows; either may be repeated.
pub(crate) async fn action(call: DouyinCall) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let user = call.params.id("to_user_id", UserId)?;
    let operation = if call.params.is_first_action()? {
        Operation::Follow(Follow { user })
    } else {
        Operation::Unfollow(Unfollow { user })
    };
    call.write_and_respond(caller, operation).await
}

/// `GET /douyin/relation/follow/list/`: the users that a user follows, latest first.
pub(crate) async fn following(call: DouyinCall) -> HandlerResult {
    related(call, Side::Following).await
}

/// `GET /douyin/relation/follower/list/`: the followers of a user, latest first.
pub(crate) async fn followers(call: DouyinCall) -> HandlerResult {
    related(call, Side::Followers).await
}

async fn related(call: DouyinCall, side: Side) -> HandlerResult {
    let user = call.params.id("user_id", UserId)?;
    let reader = call.read().await?;
    let viewer = reader.viewer();
    list::respond(&call, reader.view, Related { side, user, viewer }).await
}

/// `GET /douyin/relation/friend/list/`: mutual follows; the caller's own with the latest messages.
pub(crate) async fn friends(call: DouyinCall) -> HandlerResult {
    let user = call.params.id("user_id", UserId)?;
    let (reader, caller) = call.read_as_caller().await?;
    let limit = list::limit(&call, call.app.options().friends_max)?;
    let after = list::cursor(&call)?.map(UserId);
    let place = after.map(|friend| relation::friendship_place(&reader.view, user, friend));
    let is_cursor_unknown = place.transpose()? == Some(None);
    let profile = user::profile(&reader.view, Some(caller.user), user)?;
    let most = profile.map_or(0, |it| it.follow_count.min(it.follower_count));
    long_list::admit(&call, most.min(limit as u64))?;
    // All are read to sort them, however few are requested.
    let read = move || relation::friends_after(&reader.view, caller.user, user, after, limit);
    let turn = Turn::take(&call).await?;
    let found = long_list::run(&call, Some(&turn), read).await??;
    drop(turn);
    let items = found.ok_or(Code::UserNotFound)?;
    long_list::count(&call, items.len() as u64)?;
    if is_cursor_unknown && !items.is_empty() {
        return Err(list::unknown_cursor());
    }
    Ok(json(call.list_body("user_list", &items)))
}

#[derive(Clone, Copy)]
enum Side {
    Following,
    Followers,
}

struct Related {
    side: Side,
    user: UserId,
    viewer: Option<UserId>,
}

impl Listing for Related {
    type Item = Profile;
    const NAME: &'static str = "user_list";
    const MISSING: Code = Code::UserNotFound;

    fn page(
        &self,
        view: &SharedView,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Option<Page<Profile>>, Fault> {
        match self.side {
            Side::Following => relation::following(view, self.viewer, self.user, after, limit),
            Side::Followers => relation::followers(view, self.viewer, self.user, after, limit),
        }
    }

    fn size(&self, view: &SharedView) -> Result<u64, Fault> {
        let user = user::profile(view, self.viewer, self.user)?;
        Ok(user.map_or(0, |user| match self.side {
            Side::Following => user.follow_count,
            Side::Followers => user.follower_count,
        }))
    }

    fn position(&self, view: &SharedView, element: u64) -> Result<Option<u64>, Fault> {
        match self.side {
            Side::Following => relation::place(view, self.user, UserId(element)),
            Side::Followers => relation::place(view, UserId(element), self.user),
        }
    }
}
