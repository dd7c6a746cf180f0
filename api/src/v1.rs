//! The `/v1` API: JSON resources, described by an OpenAPI document that is generated from the handlers.
//!
//! There is one file of handlers and types per resource. `docs/reference/v1.md` describes the conventions.
mod account;
mod action;
mod admin;
mod call;
mod caption;
mod comment;
mod conversation;
mod discovery;
mod docs;
mod event;
mod export;
mod feed;
mod invite;
mod me;
mod moderation;
mod notification;
mod openapi;
mod paging;
mod privacy;
pub(crate) mod problem;
mod publish;
mod push;
mod report;
mod scalar;
mod search;
mod session;
mod site;
pub(crate) mod source;
mod spam;
pub(crate) mod upload;
mod user;
mod video;
mod video_edit;

use std::net::IpAddr;
use std::sync::{Arc, LazyLock, OnceLock};

use http::Method;
use utoipa_axum::routes;

use self::openapi::Auth::{Admin, Moderator, Optional, Public, Required};
use self::openapi::{Endpoint, endpoint};
use crate::http::route::RouteClass::{File, Login, Read, Upload, Write};
use crate::http::route::{Row, Tag, row};
use crate::limits::fair_share::Pool;
use crate::limits::rate_limit::LimitKey;
use crate::limits::rejections::REPORTS;
use crate::limits::slow_limit::SlowLimit;
use crate::service::app::App;

/// The state of this API's handlers.
pub(crate) type V1 = Arc<V1State>;

pub(crate) struct V1State {
    app: App,
    first_pages: feed::FirstPages,
    /// Exports that are being sent.
    downloads: Pool<IpAddr>,
    streams: Pool<IpAddr>,
    push_key: OnceLock<String>,
    reporters: SlowLimit<LimitKey>,
    site_counts: moderation::LatestCensus,
}

/// The route table: limit class, authentication and handler. Method and path come from the handler's
/// `#[utoipa::path]`.
#[rustfmt::skip]
static ENDPOINTS: LazyLock<Vec<Endpoint>> = LazyLock::new(|| vec![
    endpoint(Read,   Public,   routes!(site::get_site)),
    endpoint(Login,  Public,   routes!(account::create_user)).tag(Tag::Registration),
    // Not `Write`: an Idempotency-Key could not repeat the code, which is not stored.
    endpoint(Login,  Moderator, routes!(invite::create_invite)),
    endpoint(Read,   Moderator, routes!(invite::list_invites)),
    endpoint(Write,  Moderator, routes!(invite::delete_invite)),
    endpoint(Read,   Required, routes!(site::get_usage)),
    endpoint(Read,   Required, routes!(me::get_me)),
    endpoint(Write,  Required, routes!(me::update_me)),
    endpoint(Upload, Required, routes!(me::set_avatar)),
    endpoint(Write,  Required, routes!(me::delete_avatar)),
    endpoint(Login,  Required, routes!(account::change_password)),
    endpoint(Login,  Required, routes!(account::create_recovery_codes)),
    endpoint(Login,  Required, routes!(account::set_email)),
    endpoint(Login,  Required, routes!(account::secure_account)),
    endpoint(Login,  Required, routes!(export::create_export)),
    endpoint(Login,  Required, routes!(account::delete_account)),
    endpoint(Login,  Public,   routes!(account::verify_email)),
    endpoint(Login,  Public,   routes!(account::request_password_reset)),
    endpoint(Login,  Public,   routes!(account::reset_password)),
    endpoint(Login,  Public,   routes!(session::create_session)),
    endpoint(Read,   Required, routes!(session::list_sessions)),
    endpoint(Write,  Required, routes!(session::delete_session)),
    endpoint(Write,  Required, routes!(push::subscribe_to_push)),
    endpoint(Write,  Required, routes!(push::unsubscribe_from_push)),
    endpoint(Read,   Optional, routes!(user::find_users)),
    endpoint(Read,   Optional, routes!(user::get_user)),
    endpoint(Read,   Optional, routes!(user::list_followers)),
    endpoint(Read,   Optional, routes!(user::list_following)),
    endpoint(Write,  Required, routes!(user::follow_user)),
    endpoint(Write,  Required, routes!(user::unfollow_user)),
    endpoint(Write,  Required, routes!(privacy::update_privacy)),
    endpoint(Write,  Required, routes!(privacy::limit_reach)),
    endpoint(Write,  Required, routes!(privacy::unlimit_reach)),
    endpoint(Write,  Required, routes!(privacy::block_user)),
    endpoint(Write,  Required, routes!(privacy::unblock_user)),
    endpoint(Write,  Required, routes!(privacy::mute_user)),
    endpoint(Write,  Required, routes!(privacy::unmute_user)),
    endpoint(Read,   Required, routes!(privacy::list_blocks)),
    endpoint(Read,   Required, routes!(privacy::list_mutes)),
    endpoint(Read,   Required, routes!(privacy::list_follow_requests)),
    endpoint(Write,  Required, routes!(privacy::accept_follow_request)),
    endpoint(Write,  Required, routes!(privacy::decline_follow_request)),
    endpoint(Write,  Required, routes!(privacy::remove_follower)),
    endpoint(Upload, Required, routes!(publish::upload_video)),
    endpoint(Read,   Optional, routes!(video::get_video)),
    endpoint(Write,  Required, routes!(video_edit::update_video)),
    endpoint(Write,  Required, routes!(video_edit::delete_video)),
    endpoint(Write,  Required, routes!(video_edit::choose_cover)),
    endpoint(Write,  Required, routes!(caption::set_captions)),
    endpoint(Write,  Required, routes!(caption::delete_captions)),
    endpoint(Write,  Required, routes!(video::like_video)),
    endpoint(Write,  Required, routes!(video::unlike_video)),
    endpoint(Read,   Optional, routes!(video::list_user_videos)),
    endpoint(Read,   Optional, routes!(video::list_user_likes)),
    endpoint(Read,   Optional, routes!(search::search_videos)),
    endpoint(Read,   Optional, routes!(search::search_users)),
    endpoint(Read,   Optional, routes!(search::search_tags)),
    endpoint(Read,   Optional, routes!(search::list_tag_videos)),
    endpoint(Read,   Optional, routes!(comment::list_comments)),
    endpoint(Write,  Required, routes!(comment::create_comment)),
    endpoint(Read,   Optional, routes!(comment::list_replies)),
    endpoint(Write,  Required, routes!(comment::delete_comment)),
    endpoint(Read,   Optional, routes!(feed::latest_feed)).tag(Tag::Feed),
    endpoint(Read,   Optional, routes!(discovery::for_you_feed)).tag(Tag::Feed),
    endpoint(Read,   Optional, routes!(discovery::trending_feed)).tag(Tag::Feed),
    endpoint(Read,   Required, routes!(discovery::following_feed)).tag(Tag::Feed),
    endpoint(Write,  Optional, routes!(discovery::report_views)),
    endpoint(Write,  Required, routes!(discovery::dismiss_video)),
    endpoint(Write,  Required, routes!(discovery::undismiss_video)),
    endpoint(Read,   Required, routes!(discovery::list_history)),
    endpoint(Write,  Required, routes!(discovery::clear_history)),
    endpoint(Read,   Required, routes!(discovery::get_feed_preferences)),
    endpoint(Write,  Required, routes!(discovery::update_feed_preferences)),
    endpoint(Write,  Optional, routes!(report::create_report)),
    endpoint(Read,   Public,   routes!(report::get_report)),
    endpoint(Read,   Required, routes!(report::list_my_reports)),
    endpoint(Read,   Required, routes!(action::list_my_actions)),
    endpoint(Write,  Required, routes!(action::create_appeal)),
    endpoint(Write,  Moderator, routes!(action::create_action)),
    endpoint(Read,   Moderator, routes!(action::list_actions)),
    endpoint(Write,  Admin,    routes!(action::set_role)),
    endpoint(Read,   Moderator, routes!(moderation::list_cases)),
    endpoint(Read,   Moderator, routes!(moderation::get_standing)),
    endpoint(Read,   Moderator, routes!(moderation::get_stats)),
    endpoint(Read,   Moderator, routes!(moderation::get_reported_avatar)),
    endpoint(Read,   Moderator, routes!(spam::list_accounts)),
    endpoint(Read,   Moderator, routes!(spam::list_user_comments)),
    endpoint(Write,  Moderator, routes!(spam::create_bulk_action)),
    endpoint(Read,   Admin,    routes!(admin::get_health)),
    endpoint(Write,  Admin,    routes!(admin::retry_jobs)),
    endpoint(Read,   Admin,    routes!(admin::list_settings)),
    endpoint(Write,  Admin,    routes!(admin::update_setting)),
    endpoint(Read,   Admin,    routes!(admin::list_setting_changes)),
    endpoint(Upload, Admin,    routes!(admin::set_icon)),
    endpoint(Write,  Admin,    routes!(admin::delete_icon)),
    endpoint(Login,  Admin,    routes!(admin::create_reset_link)),
    endpoint(Read,   Required, routes!(conversation::list_conversations)),
    endpoint(Read,   Required, routes!(conversation::list_messages)),
    endpoint(Write,  Required, routes!(conversation::send_message)),
    endpoint(Write,  Required, routes!(conversation::mark_read)),
    endpoint(Read,   Required, routes!(event::stream_events)).tag(Tag::Events),
    endpoint(Read,   Required, routes!(notification::list_notifications)),
    endpoint(Write,  Required, routes!(notification::read_notifications)),
    endpoint(Read,   Required, routes!(notification::get_unread)),
    endpoint(Read,   Required, routes!(notification::get_notification_preferences)),
    endpoint(Write,  Required, routes!(notification::update_notification_preferences)),
]);

pub(crate) fn routes() -> Vec<Row<V1>> {
    let files = [
        row(File, Method::GET, "/v1/openapi.json", openapi::serve),
        row(File, Method::GET, "/v1/docs", docs::serve),
        row(File, Method::GET, "/v1/exports/{id}", export::download),
    ];
    let endpoints = ENDPOINTS.iter().map(Endpoint::row);
    endpoints.chain(upload::routes()).chain(files).collect()
}

pub(crate) fn state(app: App) -> V1 {
    Arc::new(V1State {
        app,
        first_pages: feed::FirstPages::default(),
        downloads: Pool::new(export::DOWNLOADS_MAX),
        streams: Pool::new(event::STREAMS_MAX),
        push_key: OnceLock::new(),
        reporters: SlowLimit::new(REPORTS, report::RATE),
        site_counts: moderation::LatestCensus::default(),
    })
}

/// Returns whether `path` belongs to this API, even if it has no route.
pub(crate) fn owns(path: &str) -> bool {
    path == "/v1" || path.starts_with("/v1/")
}
