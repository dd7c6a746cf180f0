//! The JSON of responses. It is frozen: clients depend on its names, units and quirks.
use api_common::http::base_url::BaseUrl;
use api_common::http::error::Code;
use bytes::{BufMut, Bytes, BytesMut};
use jiff::tz::TimeZone;
use model::account::user::Profile;
use model::social::chat::ChatMessage;
use model::social::comment::CommentItem;
use model::social::relation::FriendItem;
use model::time::Timestamp;
use model::video::VideoItem;
use serde::Serialize;

use crate::douyin::json::Json;
use crate::service::video::media_access::MediaUrls;

#[cfg(test)]
mod shapes;

/// The start of every successful response.
const SUCCESS: &str = r#"{"status_code":0,"status_msg":"success""#;

/// The signature of a user without a bio, as JSON. Clients show it, so it is never empty.
const NO_SIGNATURE: &str = r#""Nothing written here yet.""#;

/// What shapes need besides the element.
#[derive(Clone)]
pub(crate) struct RenderContext {
    pub(crate) base: BaseUrl,
    pub(crate) media: MediaUrls,
    pub(crate) zone: TimeZone,
}

/// An element that can be written as JSON.
///
/// It is written piece by piece into one buffer, without strings in between. `shapes.rs` declares
/// the same shapes for serde, and a test compares.
pub(crate) trait Shape {
    fn write(&self, context: &RenderContext, json: &mut Json);
}

impl Shape for Profile {
    fn write(&self, context: &RenderContext, json: &mut Json) {
        json.raw("{");
        write_user(self, context, json, Json::flag);
        json.raw("}");
    }
}

/// The fields of a user, without the braces. `flag` writes whether the viewer follows them.
fn write_user(
    profile: &Profile,
    context: &RenderContext,
    json: &mut Json,
    flag: impl FnOnce(&mut Json, bool),
) {
    let base = context.base.as_str();
    json.raw("\"id\":");
    json.number(profile.id.0);
    json.raw(",\"name\":");
    json.text(&profile.name);
    json.raw(",\"follow_count\":");
    json.number(profile.follow_count);
    json.raw(",\"follower_count\":");
    json.number(profile.follower_count);
    json.raw(",\"is_follow\":");
    flag(json, profile.is_follow);
    json.raw(",\"avatar\":\"");
    if profile.avatar.is_some() {
        json.raw(&context.media.avatar(profile));
    } else {
        // The same as `url::avatar`, without an allocation.
        json.raw(base);
        json.raw("/static/avatar/");
        json.number(profile.id.0);
        json.raw(".png");
    }
    json.raw("\",\"background_image\":\"");
    json.raw(base);
    json.raw("/static/background/");
    json.number(profile.id.0);
    json.raw(".jpg\",\"signature\":");
    if profile.bio.is_empty() {
        json.raw(NO_SIGNATURE);
    } else {
        json.text(&profile.bio);
    }
    json.raw(",\"total_favorited\":");
    json.number(profile.total_favorited);
    json.raw(",\"work_count\":");
    json.number(profile.work_count);
    json.raw(",\"favorite_count\":");
    json.number(profile.favorite_count);
}

/// `msgType` 0: the viewer received the message, 1: the viewer sent it.
impl Shape for FriendItem {
    fn write(&self, context: &RenderContext, json: &mut Json) {
        json.raw("{");
        write_user(&self.profile, context, json, Json::flag);
        json.raw(",\"message\":");
        json.text(self.message.as_ref().map_or("", message_text));
        json.raw(",\"msgType\":");
        json.number(u64::from(self.is_sent));
        json.raw("}");
    }
}

impl Shape for VideoItem {
    fn write(&self, context: &RenderContext, json: &mut Json) {
        write_video(self, context, json, Json::flag);
    }
}

/// `flag` writes what depends on the viewer: whether they follow the author, then whether they like
/// the video.
pub(crate) fn write_video(
    item: &VideoItem,
    context: &RenderContext,
    json: &mut Json,
    mut flag: impl FnMut(&mut Json, bool),
) {
    json.raw("{\"id\":");
    json.number(item.id.0);
    json.raw(",\"author\":{");
    write_user(&item.author, context, json, &mut flag);
    json.raw("},\"play_url\":\"");
    context
        .media
        .write("video", item, item.playable(), json.buffer());
    json.raw("\",\"cover_url\":\"");
    context
        .media
        .write("cover", item, &item.cover, json.buffer());
    json.raw("\",\"favorite_count\":");
    json.number(item.favorite_count);
    json.raw(",\"comment_count\":");
    json.number(item.comment_count);
    json.raw(",\"is_favorite\":");
    flag(json, item.is_favorite);
    json.raw(",\"title\":");
    json.text(&item.title);
    json.raw("}");
}

/// The response with a non-empty page of the feed. `flag`: see [`write_video`].
pub(crate) fn write_feed(
    items: &[VideoItem],
    context: &RenderContext,
    json: &mut Json,
    mut flag: impl FnMut(&mut Json, bool),
) {
    start("video_list", json);
    json.raw("[");
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            json.raw(",");
        }
        write_video(item, context, json, &mut flag);
    }
    let next_time = items.last().map_or(Timestamp(0), |item| item.published);
    end_feed(next_time, json);
}

/// The end of a response with a page of the feed.
pub(crate) fn end_feed(next_time: Timestamp, json: &mut Json) {
    json.raw("],\"next_time\":");
    json.number(next_time.0);
    json.raw("}");
}

impl Shape for CommentItem {
    fn write(&self, context: &RenderContext, json: &mut Json) {
        json.raw("{\"id\":");
        json.number(self.id.0);
        json.raw(",\"user\":");
        self.author.write(context, json);
        json.raw(",\"content\":");
        json.text(&self.text);
        json.raw(",\"create_date\":\"");
        json.raw(&month_and_day(self.created, &context.zone));
        json.raw("\"}");
    }
}

/// `create_time` is in milliseconds.
impl Shape for ChatMessage {
    fn write(&self, _context: &RenderContext, json: &mut Json) {
        json.raw("{\"id\":");
        json.number(self.id.0);
        json.raw(",\"to_user_id\":");
        json.number(self.to.0);
        json.raw(",\"from_user_id\":");
        json.number(self.from.0);
        json.raw(",\"content\":");
        json.text(message_text(self));
        json.raw(",\"create_time\":");
        json.number(self.created.0);
        json.raw("}");
    }
}

/// Returns a message's text, or a placeholder where these clients would show an empty message.
fn message_text(message: &ChatMessage) -> &str {
    match &*message.text {
        "" if message.is_deleted() => "[deleted]",
        "" => "[video]",
        text => text,
    }
}

/// Writes elements, separated by commas.
pub(crate) fn write_all<'a, S: Shape + 'a>(
    items: impl IntoIterator<Item = &'a S>,
    context: &RenderContext,
    json: &mut Json,
) {
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            json.raw(",");
        }
        item.write(context, json);
    }
}

/// The date in `zone`, as `MM-DD`.
fn month_and_day(time: Timestamp, zone: &TimeZone) -> String {
    let millis = i64::try_from(time.0).unwrap_or(i64::MAX);
    // Only a broken clock makes a time beyond the calendar's end, so any date will do.
    let instant = jiff::Timestamp::from_millisecond(millis).unwrap_or(jiff::Timestamp::MAX);
    let day = instant.to_zoned_datetime(zone.clone());
    format!("{:02}-{:02}", day.month(), day.day())
}

/// The body of a successful response: the status, then the fields of `fields`.
pub(crate) fn success(fields: &impl Serialize) -> Result<Bytes, serde_json::Error> {
    let mut body = BytesMut::with_capacity(1 << 10);
    body.put(SUCCESS.as_bytes());
    let start = body.len();
    serde_json::to_writer((&mut body).writer(), fields)?;
    // serde wrote `{…}` or `{}`: the first brace becomes a comma, or goes.
    if body[start..] == *b"{}" {
        body.truncate(start);
        body.put_u8(b'}');
    } else {
        body[start] = b',';
    }
    Ok(body.freeze())
}

/// The start of a successful response, up to the value of its first field.
pub(crate) fn start(name: &str, json: &mut Json) {
    json.raw(SUCCESS);
    json.raw(",\"");
    json.raw(name);
    json.raw("\":");
}

pub(crate) const LIST_END: &str = "]}";

/// About the size of an element; a buffer that is too small grows.
pub(crate) const ITEM_BYTES: usize = 768;

/// The body of an error response. `members`: the endpoint's other fields, empty, each after a comma.
pub(crate) fn error_body(code: Code, message: &str, members: &str) -> String {
    let message = serde_json::Value::from(message);
    format!(
        r#"{{"status_code":{},"status_msg":{message}{members}}}"#,
        code.number()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_formatted_in_the_time_zone() {
        let shanghai = TimeZone::get("Asia/Shanghai").unwrap();
        let time = Timestamp(1_704_038_399_999); // 2023-12-31T15:59:59.999Z
        assert_eq!(month_and_day(time, &shanghai), "12-31");
        assert_eq!(month_and_day(Timestamp(time.0 + 1), &shanghai), "01-01");
        assert_eq!(month_and_day(time, &TimeZone::UTC), "12-31");
        assert_eq!(month_and_day(Timestamp(u64::MAX), &TimeZone::UTC), "12-30");
    }

    #[test]
    fn responses_begin_with_their_status() {
        #[derive(Serialize)]
        struct Empty {}
        #[derive(Serialize)]
        struct WithField {
            next_time: u64,
        }
        assert_eq!(
            success(&Empty {}).unwrap(),
            r#"{"status_code":0,"status_msg":"success"}"#
        );
        assert_eq!(
            success(&WithField { next_time: 7 }).unwrap(),
            r#"{"status_code":0,"status_msg":"success","next_time":7}"#
        );
        assert_eq!(
            error_body(Code::NameTaken, "a \"b\"", r#","user_id":0"#),
            r#"{"status_code":2004,"status_msg":"a \"b\"","user_id":0}"#
        );
    }
}
