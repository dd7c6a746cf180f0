//! The `/v1` API: JSON resources, described by an OpenAPI document that is generated from the handlers.
//!
//! There is one file of handlers and types per resource. `docs/reference/v1.md` describes the conventions.
mod account;
mod action;
mod admin;
mod alert;
mod api_token;
mod call;
mod caption;
mod comment;
mod conversation;
mod discovery;
mod docs;
mod event;
mod export;
mod federation;
mod feed;
mod group;
mod invite;
mod known_values;
mod login_method;
mod me;
mod message;
mod moderation;
mod notification;
mod oidc;
mod openapi;
mod paging;
mod pin;
mod privacy;
pub(crate) mod problem;
mod publish;
mod push;
mod remix;
mod report;
mod saved;
mod scalar;
mod search;
mod session;
mod site;
pub(crate) mod source;
mod spam;
mod statistics;
pub(crate) mod upload;
mod user;
mod video;
mod video_edit;
mod video_state;

use std::net::IpAddr;
use std::sync::{Arc, LazyLock, OnceLock};

use api_common::http::route::Entry::{Accounts, Anybody, Owner};
use api_common::http::route::RouteClass::{File, Login, Read, Upload, Write};
use api_common::http::route::{
    MODERATE, PUBLIC, READ, RECENT, Row, SESSION, Tag, UPLOAD, WRITE, row,
};
use api_common::limits::fair_share::Pool;
use api_common::limits::keyed_limit::KeyedLimit;
use api_common::limits::rate_limit::LimitKey;
use api_common::limits::rejections::REPORTS;
use http::Method;
use utoipa_axum::routes;

use self::openapi::Auth::{Admin, Moderator, Optional, Public, Required};
use self::openapi::{Endpoint, endpoint, handler};
use crate::service::app::App;

/// The state of this API's handlers.
pub(crate) type V1 = Arc<V1State>;

pub(crate) struct V1State {
    app: App,
    first_pages: feed::FirstPages,
    rendered_videos: feed::RenderedVideos,
    /// Exports that are being sent.
    downloads: Pool<IpAddr>,
    streams: Pool<IpAddr>,
    push_key: OnceLock<String>,
    reporters: KeyedLimit<LimitKey>,
    site_counts: moderation::LatestCensus,
}

/// The route table: limit class, authentication, scope and handler. Method and path come from the handler's
/// `#[utoipa::path]`. `routes!` is for the few handlers that take more than a `V1Call`. `admits`
/// opens a route of a members-only site.
#[rustfmt::skip]
static ENDPOINTS: LazyLock<Vec<Endpoint>> = LazyLock::new(|| vec![
    endpoint(Read,   Public,    PUBLIC,   || handler!(site::get_site)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(account::create_user)).tag(Tag::Registration).admits(Anybody),
    // Not `Write`: an Idempotency-Key could not repeat the code, which is not stored.
    endpoint(Login,  Moderator, MODERATE, || handler!(invite::create_invite)),
    endpoint(Read,   Moderator, MODERATE, || handler!(invite::list_invites)),
    endpoint(Write,  Moderator, MODERATE, || handler!(invite::delete_invite)),
    endpoint(Read,   Required,  READ,     || handler!(site::get_usage)).admits(Accounts),
    endpoint(Read,   Required,  READ,     || handler!(me::get_me)).admits(Accounts),
    endpoint(Write,  Required,  WRITE,    || handler!(me::update_me)),
    endpoint(Upload, Required,  WRITE,    || routes!(me::set_avatar)),
    endpoint(Write,  Required,  WRITE,    || handler!(me::delete_avatar)).admits(Accounts),
    endpoint(Write,  Required,  SESSION,  || handler!(me::set_language)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(account::change_name)),
    endpoint(Login,  Required,  SESSION,  || handler!(account::change_password)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(account::create_recovery_codes)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || routes!(account::set_email)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(account::secure_account)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(export::create_export)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(account::delete_account)).admits(Accounts),
    endpoint(Login,  Public,    PUBLIC,   || handler!(account::verify_email)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || routes!(account::request_password_reset)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(account::reset_password)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(session::create_session)).admits(Anybody),
    endpoint(Read,   Required,  SESSION,  || handler!(session::list_sessions)).admits(Accounts),
    endpoint(Write,  Required,  SESSION,  || handler!(session::delete_session)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(session::confirm_session)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(api_token::create_token)),
    endpoint(Read,   Required,  SESSION,  || handler!(api_token::list_tokens)).admits(Accounts),
    endpoint(Write,  Required,  SESSION,  || handler!(api_token::delete_token)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(login_method::begin_totp)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(login_method::activate_totp)).admits(Accounts),
    endpoint(Login,  Required,  RECENT,   || handler!(login_method::delete_totp)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(login_method::begin_passkey)).admits(Accounts),
    endpoint(Login,  Required,  SESSION,  || handler!(login_method::create_passkey)).admits(Accounts),
    endpoint(Read,   Required,  SESSION,  || handler!(login_method::list_passkeys)).admits(Accounts),
    endpoint(Login,  Required,  RECENT,   || handler!(login_method::delete_passkey)).admits(Accounts),
    endpoint(Login,  Public,    PUBLIC,   || handler!(login_method::begin_passkey_login)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(login_method::create_passkey_session)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(oidc::begin_oidc)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(oidc::create_oidc_ticket)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(oidc::create_oidc_session)).admits(Anybody),
    endpoint(Login,  Public,    PUBLIC,   || handler!(oidc::create_oidc_user)).tag(Tag::Registration).admits(Anybody),
    endpoint(Login,  Required,  SESSION,  || handler!(oidc::link_identity)).admits(Accounts),
    endpoint(Login,  Required,  RECENT,   || handler!(oidc::unlink_identity)).admits(Accounts),
    endpoint(Write,  Required,  SESSION,  || handler!(push::subscribe_to_push)).admits(Accounts),
    endpoint(Write,  Required,  SESSION,  || handler!(push::unsubscribe_from_push)).admits(Accounts),
    endpoint(Read,   Optional,  READ,     || handler!(user::find_users)),
    endpoint(Read,   Optional,  READ,     || handler!(user::get_user)).admits(Owner),
    endpoint(Read,   Optional,  READ,     || handler!(user::list_followers)),
    endpoint(Read,   Optional,  READ,     || handler!(user::list_following)),
    endpoint(Write,  Required,  WRITE,    || handler!(user::follow_user)),
    endpoint(Write,  Required,  WRITE,    || handler!(user::unfollow_user)),
    endpoint(Write,  Required,  WRITE,    || handler!(alert::enable_alerts)),
    endpoint(Write,  Required,  WRITE,    || handler!(alert::disable_alerts)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::update_privacy)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::limit_reach)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::unlimit_reach)),
    endpoint(Write,  Required,  WRITE,    || handler!(federation::enable_federation)),
    endpoint(Write,  Required,  WRITE,    || handler!(federation::disable_federation)),
    endpoint(Write,  Required,  WRITE,    || handler!(federation::enable_federated_search)),
    endpoint(Write,  Required,  WRITE,    || handler!(federation::disable_federated_search)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::block_user)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::unblock_user)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::mute_user)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::unmute_user)),
    endpoint(Read,   Required,  READ,     || handler!(privacy::list_blocks)),
    endpoint(Read,   Required,  READ,     || handler!(privacy::list_mutes)),
    endpoint(Read,   Required,  READ,     || handler!(privacy::list_follow_requests)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::accept_follow_request)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::decline_follow_request)),
    endpoint(Write,  Required,  WRITE,    || handler!(privacy::remove_follower)),
    endpoint(Upload, Required,  UPLOAD,   || routes!(publish::upload_video)),
    endpoint(Read,   Optional,  READ,     || handler!(video::get_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(video_edit::update_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(video_edit::delete_video)),
    endpoint(Write,  Required,  UPLOAD,   || handler!(video_edit::choose_cover)),
    endpoint(Write,  Required,  UPLOAD,   || handler!(video_edit::give_consent)),
    endpoint(Write,  Required,  UPLOAD,   || routes!(caption::set_captions)),
    endpoint(Write,  Required,  UPLOAD,   || handler!(caption::delete_captions)),
    endpoint(Write,  Required,  WRITE,    || handler!(video::like_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(video::unlike_video)),
    endpoint(Read,   Optional,  READ,     || handler!(video::list_user_videos)),
    endpoint(Read,   Optional,  READ,     || handler!(video::list_user_likes)),
    endpoint(Read,   Optional,  READ,     || handler!(remix::list_remixes)),
    endpoint(Write,  Required,  UPLOAD,   || handler!(remix::remove_source)),
    endpoint(Write,  Required,  WRITE,    || handler!(pin::pin_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(pin::unpin_video)),
    endpoint(Read,   Optional,  READ,     || handler!(pin::list_user_pins)),
    endpoint(Write,  Required,  WRITE,    || handler!(saved::bookmark_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(saved::unbookmark_video)),
    endpoint(Read,   Required,  READ,     || handler!(saved::list_bookmarks)),
    endpoint(Write,  Required,  WRITE,    || handler!(saved::repost_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(saved::unrepost_video)),
    endpoint(Read,   Required,  READ,     || handler!(saved::list_reposts)),
    endpoint(Read,   Required,  READ,     || handler!(statistics::get_video_stats)),
    endpoint(Read,   Optional,  READ,     || handler!(search::search_videos)),
    endpoint(Read,   Optional,  READ,     || handler!(search::search_users)),
    endpoint(Read,   Optional,  READ,     || handler!(search::search_tags)),
    endpoint(Read,   Optional,  READ,     || handler!(search::list_tag_videos)),
    endpoint(Read,   Optional,  READ,     || handler!(comment::list_comments)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::create_comment)),
    endpoint(Read,   Optional,  READ,     || handler!(comment::get_comment)),
    endpoint(Read,   Optional,  READ,     || handler!(comment::list_replies)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::delete_comment)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::update_comment)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::like_comment)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::unlike_comment)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::pin_comment)),
    endpoint(Write,  Required,  WRITE,    || handler!(comment::unpin_comment)),
    endpoint(Read,   Optional,  READ,     || handler!(feed::latest_feed)).tag(Tag::Feed),
    endpoint(Read,   Optional,  READ,     || handler!(discovery::for_you_feed)).tag(Tag::Feed),
    endpoint(Read,   Optional,  READ,     || handler!(discovery::trending_feed)).tag(Tag::Feed),
    endpoint(Read,   Required,  READ,     || handler!(discovery::following_feed)).tag(Tag::Feed),
    endpoint(Write,  Optional,  WRITE,    || handler!(discovery::report_views)),
    endpoint(Write,  Required,  WRITE,    || handler!(discovery::dismiss_video)),
    endpoint(Write,  Required,  WRITE,    || handler!(discovery::undismiss_video)),
    endpoint(Read,   Required,  READ,     || handler!(discovery::list_history)),
    endpoint(Write,  Required,  WRITE,    || handler!(discovery::clear_history)),
    endpoint(Read,   Required,  READ,     || handler!(discovery::get_feed_preferences)),
    endpoint(Write,  Required,  WRITE,    || handler!(discovery::update_feed_preferences)),
    endpoint(Write,  Optional,  WRITE,    || handler!(report::create_report)),
    endpoint(Read,   Public,    PUBLIC,   || handler!(report::get_report)).admits(Anybody),
    endpoint(Read,   Required,  READ,     || handler!(report::list_my_reports)).admits(Accounts),
    endpoint(Read,   Required,  READ,     || handler!(action::list_my_actions)).admits(Accounts),
    endpoint(Write,  Required,  WRITE,    || handler!(action::create_appeal)).admits(Accounts),
    endpoint(Write,  Moderator, MODERATE, || handler!(action::create_action)),
    endpoint(Read,   Moderator, MODERATE, || handler!(action::list_actions)),
    endpoint(Write,  Admin,     RECENT,   || handler!(action::set_role)),
    endpoint(Read,   Moderator, MODERATE, || handler!(moderation::list_cases)),
    endpoint(Read,   Moderator, MODERATE, || handler!(moderation::get_standing)),
    endpoint(Read,   Moderator, MODERATE, || handler!(moderation::get_stats)),
    endpoint(Read,   Moderator, MODERATE, || handler!(moderation::get_reported_avatar)),
    endpoint(Read,   Moderator, MODERATE, || handler!(spam::list_accounts)),
    endpoint(Read,   Moderator, MODERATE, || handler!(spam::list_user_comments)),
    endpoint(Write,  Moderator, MODERATE, || handler!(spam::create_bulk_action)),
    endpoint(Read,   Admin,     MODERATE, || handler!(admin::get_health)),
    endpoint(Read,   Admin,     MODERATE, || handler!(admin::list_nodes)),
    endpoint(Read,   Admin,     MODERATE, || handler!(federation::get_federation)),
    endpoint(Write,  Admin,     MODERATE, || handler!(admin::retry_jobs)),
    endpoint(Read,   Admin,     MODERATE, || handler!(admin::list_settings)),
    endpoint(Write,  Admin,     RECENT,   || handler!(admin::update_setting)),
    endpoint(Read,   Admin,     MODERATE, || handler!(admin::list_setting_changes)),
    endpoint(Upload, Admin,     RECENT,   || routes!(admin::set_icon)),
    endpoint(Write,  Admin,     RECENT,   || handler!(admin::delete_icon)),
    endpoint(Login,  Admin,     RECENT,   || handler!(admin::create_reset_link)),
    endpoint(Read,   Required,  READ,     || handler!(conversation::list_conversations)),
    endpoint(Read,   Required,  READ,     || handler!(message::list_messages)),
    endpoint(Write,  Required,  WRITE,    || handler!(message::send_message)),
    endpoint(Write,  Required,  WRITE,    || handler!(conversation::mark_read)),
    endpoint(Write,  Required,  WRITE,    || handler!(message::delete_message)),
    endpoint(Write,  Required,  WRITE,    || handler!(conversation::accept_message_request)),
    endpoint(Write,  Required,  WRITE,    || handler!(conversation::decline_message_request)),
    endpoint(Write,  Required,  WRITE,    || handler!(conversation::clear_conversation)),
    endpoint(Write,  Required,  WRITE,    || handler!(conversation::mute_conversation)),
    endpoint(Write,  Required,  WRITE,    || handler!(conversation::unmute_conversation)),
    endpoint(Write,  Required,  WRITE,    || handler!(message::set_reaction)),
    endpoint(Write,  Required,  WRITE,    || handler!(message::remove_reaction)),
    endpoint(Read,   Required,  READ,     || handler!(group::list_groups)),
    endpoint(Write,  Required,  WRITE,    || handler!(group::create_group)),
    endpoint(Read,   Required,  READ,     || handler!(group::get_group)),
    endpoint(Write,  Required,  WRITE,    || handler!(group::update_group)),
    endpoint(Write,  Required,  WRITE,    || handler!(group::add_group_member)),
    endpoint(Write,  Required,  WRITE,    || handler!(group::remove_group_member)),
    endpoint(Read,   Required,  READ,     || routes!(event::stream_events)).tag(Tag::Events),
    endpoint(Read,   Required,  READ,     || handler!(notification::list_notifications)),
    endpoint(Write,  Required,  WRITE,    || handler!(notification::read_notifications)),
    endpoint(Read,   Required,  READ,     || handler!(notification::get_unread)),
    endpoint(Read,   Required,  READ,     || handler!(notification::get_notification_preferences)),
    endpoint(Write,  Required,  WRITE,    || handler!(notification::update_notification_preferences)),
]);

pub(crate) fn routes() -> Vec<Row<V1>> {
    let files = [
        row(File, Method::GET, "/v1/openapi.json", openapi::serve),
        row(File, Method::GET, "/v1/docs", docs::serve),
        row(File, Method::GET, "/v1/exports/{id}", export::download),
        row(File, Method::GET, "/v1/oidc/callback", oidc::callback),
    ];
    let files = files.map(|row| row.admits(Anybody));
    let endpoints = ENDPOINTS.iter().map(Endpoint::row);
    endpoints.chain(upload::routes()).chain(files).collect()
}

pub(crate) fn state(app: App) -> V1 {
    Arc::new(V1State {
        app,
        first_pages: feed::FirstPages::default(),
        rendered_videos: feed::RenderedVideos::default(),
        downloads: Pool::new(export::DOWNLOADS_MAX),
        streams: Pool::new(event::STREAMS_MAX),
        push_key: OnceLock::new(),
        reporters: KeyedLimit::new(REPORTS, report::RATE),
        site_counts: moderation::LatestCensus::default(),
    })
}

/// Returns whether `path` belongs to this API, even if it has no route.
pub(crate) fn owns(path: &str) -> bool {
    path == "/v1" || path.starts_with("/v1/")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_route_table_needs_less_than_half_of_a_threads_stack() {
        let thread = std::thread::Builder::new().stack_size(1 << 20);
        let rows = thread.spawn(|| super::ENDPOINTS.len()).unwrap();
        assert!(rows.join().unwrap() > 0);
    }
}
