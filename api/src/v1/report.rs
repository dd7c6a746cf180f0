//! Reports, by users and guests.
use std::time::Duration;

use api_common::http::address::subnet;
use api_common::http::error::{ApiError, Code, HandlerResult};
use api_common::limits::rate_limit::LimitKey;
use api_common::signing::SigningKey;
use api_video::delivery::url;
use model::engine::command::Reply;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::moderation::report::{self, ReportItem};
use model::moderation::{self, FileReport, Subject};
use model::social::group;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::call::session::Reader;
use crate::service::text;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::paging::{Paging, page};
use crate::v1::scalar::{Id, Time, parse_id, parse_name};

/// Reports that one user, or the guests at one address, may send to one node: the burst, and the interval after it.
pub(super) const RATE: (u32, Duration) = (30, Duration::from_mins(1));

/// What a report or an action is about.
#[derive(Serialize, ToSchema)]
pub(super) struct Target {
    /// Known values: `{Subject}`.
    kind: &'static str,
    /// The author or sender, or the user.
    #[schema(value_type = String)]
    user_id: Id,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    video_id: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    comment_id: Option<Id>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    message_id: Option<Id>,
}

/// A report and its outcome.
#[derive(Serialize, ToSchema)]
pub(super) struct Report {
    #[schema(value_type = String)]
    id: Id,
    target: Target,
    category: &'static str,
    text: String,
    /// Known values: `{CaseStatus}`.
    status: &'static str,
    #[schema(value_type = String, format = DateTime)]
    created_at: Time,
    /// A secret with which this report can be read without a token.
    receipt: String,
}

page!(ReportPage of Report);

/// A report. Give `video_id`, with `comment_id` for a comment; or `user_id`, with `message_id` for a message that
/// you received from this user, and with `group_id` if it is in a group. `group_id` alone reports the name of a group.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewReport {
    #[schema(nullable = false)]
    video_id: Option<String>,
    #[schema(nullable = false)]
    comment_id: Option<String>,
    #[schema(nullable = false)]
    user_id: Option<String>,
    #[schema(nullable = false)]
    message_id: Option<String>,
    /// Moderators get the group's name and this one message.
    #[schema(nullable = false)]
    group_id: Option<String>,
    /// The `key` in the link of an unlisted video.
    #[schema(nullable = false)]
    key: Option<String>,
    /// One of `{Category}`.
    category: String,
    #[schema(nullable = false, max_length = 1000)]
    text: Option<String>,
}

impl From<moderation::Target> for Target {
    fn from(target: moderation::Target) -> Self {
        let (video, comment, message) = target.subject.ids();
        Self {
            kind: target.subject.name(),
            user_id: Id(target.user.0),
            video_id: video.map(|id| Id(id.0)),
            comment_id: comment.map(|id| Id(id.0)),
            message_id: message.map(|id| Id(id.0)),
        }
    }
}

impl Report {
    fn new(receipts: &SigningKey, item: ReportItem) -> Self {
        Self {
            id: Id(item.id),
            target: item.target.into(),
            category: item.report.category.name(),
            text: item.report.text,
            status: item.status.name(),
            created_at: Time(item.report.created),
            receipt: receipts.sign(&item.id.to_be_bytes()),
        }
    }
}

fn receipts(reader: &Reader) -> Result<SigningKey, ApiError> {
    SigningKey::of(&reader.view, "report receipts")
}

/// Parses the members `video_id`, `comment_id`, `user_id` and `message_id`. With a video, the user is ignored, so
/// that the ids of a [`Target`] can be sent back.
pub(super) fn subject(
    [video, comment, user, message]: [Option<String>; 4],
) -> Result<Subject, ApiError> {
    let id = |field, text: Option<String>| text.map(|text| parse_id(field, &text)).transpose();
    let video = id("video_id", video)?.map(VideoId);
    let comment = id("comment_id", comment)?.map(CommentId);
    let user = id("user_id", user)?.map(UserId);
    let message = id("message_id", message)?.map(MessageId);
    match (video, comment, user, message) {
        (Some(video), None, _, None) => Ok(Subject::Video(video)),
        (Some(video), Some(comment), _, None) => Ok(Subject::Comment(video, comment)),
        (None, None, Some(user), None) => Ok(Subject::User(user)),
        (None, None, Some(user), Some(message)) => Ok(Subject::Message(user, message)),
        _ => {
            let field = message.map_or("video_id", |_| "message_id");
            let reason = "give either video_id with an optional comment_id, or user_id with an optional message_id";
            Err(ApiError::invalid(Code::ParameterMissing, field, reason))
        }
    }
}

/// Returns the message with which a present or former group of the caller got its name.
async fn naming_message(call: &V1Call, id: UserId) -> Result<Subject, ApiError> {
    let (reader, caller) = call.read_as_caller().await?;
    let record = group::of_reporter(&reader.view, caller.user, id)?.ok_or(Code::GroupNotFound)?;
    let message = record.naming_message(&reader.view, id)?;
    let message = message.ok_or(Code::MessageNotFound)?;
    Ok(Subject::Message(message.from, message.id))
}

/// Report a video, a comment, a message, a group or a user
///
/// Needs no token. While your earlier report of the same target is open, that report is returned.
#[utoipa::path(
    post, path = "/v1/reports", tag = "reports", request_body = NewReport,
    responses((status = 201, description = "The report", body = Report))
)]
pub(super) async fn create_report(call: V1Call) -> HandlerResult {
    let caller = match call.credential.is_missing() {
        true => None,
        false => Some(call.authenticate_writer().await?),
    };
    let new: NewReport = call.json()?;
    let text = match new.text.as_deref().unwrap_or_default().trim() {
        "" => String::new(),
        text => text::lines("text", text, text::REPORT_CHARACTERS_MAX)?,
    };
    let category = parse_name("category", &new.category)?;
    let group = new.group_id.map(|id| parse_id("group_id", &id));
    let group = group.transpose()?.map(UserId);
    let ids = [new.video_id, new.comment_id, new.user_id, new.message_id];
    let subject = match group {
        Some(group) if ids.iter().all(Option::is_none) => naming_message(&call, group).await?,
        _ => subject(ids)?,
    };
    if group.is_some() && !matches!(subject, Subject::Message(..)) {
        let reason = "give group_id alone, or with user_id and message_id";
        return Err(ApiError::invalid(
            Code::ParameterMissing,
            "message_id",
            reason,
        ));
    }
    let file = FileReport {
        group,
        category,
        subject,
        link: new.key.as_deref().and_then(url::link),
        text,
        is_guest: caller.is_none(),
    };
    let address = LimitKey::Address(subnet(call.origin.address));
    let reporter = caller.map_or(address, |it| LimitKey::User(it.user));
    call.api.reporters.count(&reporter)?;
    let written = call.write(caller.map(|it| it.token), file.into()).await?;
    let Reply::Recorded { id } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let reader = call.read_after(&written).await?;
    let item = report::get(&reader.view, id)?.ok_or(Code::ReportNotFound)?;
    Ok(created(&Report::new(&receipts(&reader)?, item)))
}

/// Get a report by its receipt
#[utoipa::path(
    get, path = "/v1/reports/{id}", tag = "reports",
    params(("receipt" = String, Query, description = "The `receipt` of the report.")),
    responses((status = 200, description = "The report", body = Report))
)]
pub(super) async fn get_report(call: V1Call) -> HandlerResult {
    let id = call.id("id", |id| id)?;
    let receipt = call.query("receipt")?;
    let receipt = receipt.ok_or_else(|| ApiError::missing("receipt"))?;
    let receipts = receipts(&call.read_locally().await?)?;
    if !receipts.verify(&id.to_be_bytes(), receipt) {
        let reason =
            "the receipt does not belong to this report, or the site has replaced its keys since";
        return Err(ApiError::invalid(Code::TextInvalid, "receipt", reason));
    }
    let view = call.read_behind_barrier().await?.view;
    let item = report::get(&view, id)?.ok_or(Code::ReportNotFound)?;
    Ok(ok(&Report::new(&receipts, item)))
}

/// List your reports
#[utoipa::path(
    get, path = "/v1/me/reports", tag = "reports", params(Paging),
    responses((status = 200, description = "Most recently opened case first", body = ReportPage))
)]
pub(super) async fn list_my_reports(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let paging = Paging::of(&call)?;
    let reader = paging.catch_up(reader).await?;
    let items = report::by_user(&reader.view, caller.user, paging.after);
    let mut items = items.take(paging.fetch()).collect::<Result<Vec<_>, _>>()?;
    let next_cursor = paging.cursor(&reader, paging.trim(&mut items).map(|it| it.report.case));
    let receipts = receipts(&reader)?;
    let items = items.into_iter().map(|item| Report::new(&receipts, item));
    let items = items.collect();
    Ok(ok(&ReportPage { items, next_cursor }))
}
