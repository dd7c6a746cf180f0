//! The handlers behind the moderation commands of `yin user` and `yin video`. They need no admin account.
use api_common::runtime::SystemRandom;
use axum::Json;
use axum::http::StatusCode;
use axum::response::Response;
use model::engine::command::Reply;
use model::engine::key;
use model::engine::read::Read as _;
use model::error::Fault;
use model::moderation::action::{self, AppealStatus, Measure};
use model::moderation::group::ReportedGroup;
use model::moderation::queue::Queue;
use model::moderation::report::CaseStatus;
use model::moderation::{Decide, Subject};
use model::text;
use serde::{Deserialize, Serialize};

use crate::admin::context::{ReadyNode, failure, unavailable};
use crate::admin::users;

/// An operator's decision.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Decision {
    pub(crate) about: About,
    pub(crate) measure: Measure,
    pub(crate) reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum About {
    Name(String),
    Id(Subject),
    /// An open case, or an action with an open appeal.
    Case(u64),
    /// An action with an open appeal.
    Appeal(u64),
}

/// The entry in the audit log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Decided {
    pub(crate) action_id: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OpenCase {
    pub(crate) id: u64,
    pub(crate) subject: Subject,
    /// Set for a message in a group.
    pub(crate) group: Option<ReportedGroup>,
    /// The reported versions of the subject.
    pub(crate) texts: Vec<String>,
    /// The category and the text of each.
    pub(crate) reports: Vec<(String, String)>,
}

/// A new service token. It is shown only once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ServiceToken {
    pub(crate) token: String,
}

pub(crate) async fn decide(
    ReadyNode(admin): ReadyNode,
    Json(decision): Json<Decision>,
) -> Result<Json<Decided>, Response> {
    let (subject, appeal) = match decision.about {
        About::Name(name) => (
            Some(Subject::User(users::named(&admin, name.trim()).await?)),
            None,
        ),
        About::Id(subject) => (Some(subject), None),
        About::Appeal(action) => (None, Some(action)),
        About::Case(case) => {
            let found = admin
                .current_view()
                .await?
                .read(&key::CaseById { case })
                .map_err(unavailable)?;
            let open = found.filter(|it| it.status == CaseStatus::Open);
            (
                open.map(|it| it.target.subject),
                open.is_none().then_some(case),
            )
        }
    };
    if !is_line(&decision.reason, 1000) {
        let cause = "the reason must be one line of 1 to 1,000 characters";
        return Err(failure(StatusCode::BAD_REQUEST, cause));
    }
    let decide = Decide {
        subject,
        appeal,
        measure: decision.measure,
        reason: decision.reason,
        is_operator: true,
        version: None,
    };
    let Reply::Recorded { id } = admin.write(decide.into()).await? else {
        return Err(unavailable("the cluster returned an unexpected reply"));
    };
    let kind = decision.measure.name();
    tracing::info!(target: "audit", action = id, kind, ?subject, "an operator took a moderation action");
    Ok(Json(Decided { action_id: id }))
}

/// Describes the first 100 open cases about a user, and their open appeals.
pub(crate) async fn cases(
    ReadyNode(admin): ReadyNode,
    Json(name): Json<String>,
) -> Result<Json<Vec<OpenCase>>, Response> {
    let user = users::named(&admin, name.trim()).await?;
    let view = admin.current_view().await?;
    let cases = view
        .list::<key::OpenCaseOf>(user, None)
        .take(100)
        .map(|entry| {
            let item = Queue::Reports.item(&view, None, entry?.0.case)?;
            let mut texts = Vec::from_iter(
                item.copied_text
                    .into_iter()
                    .chain(item.evidence.into_iter().map(|it| it.text))
                    .filter(|it| !it.is_empty()),
            );
            texts.dedup();
            let reports = item
                .reports
                .into_iter()
                .map(|it| (it.category.name().to_owned(), it.text));
            Ok(OpenCase {
                id: item.id,
                subject: item.target.subject,
                group: item.group,
                texts,
                reports: reports.collect(),
            })
        });
    let actions = action::audit_log(&view, None, Some(user), None, 1000).map_err(unavailable)?;
    let appeals = actions.into_iter().filter_map(|it| {
        let appeal = it.appeal.filter(|it| it.status == AppealStatus::Open)?;
        let reports = vec![(
            format!("appeal against {}", it.action.measure.name()),
            appeal.text,
        )];
        Some(Ok(OpenCase {
            group: None,
            id: it.id,
            subject: it.action.target.subject,
            texts: Vec::new(),
            reports,
        }))
    });
    cases
        .chain(appeals)
        .collect::<Result<_, Fault>>()
        .map(Json)
        .map_err(unavailable)
}

pub(crate) async fn issue_service_token(
    ReadyNode(admin): ReadyNode,
    Json(name): Json<String>,
) -> Result<Json<ServiceToken>, Response> {
    let name = name.trim();
    if !is_line(name, 32) {
        let reason = "the name must have 1 to 32 characters";
        return Err(failure(StatusCode::BAD_REQUEST, reason));
    }
    let (issue, token) = api::service_token(name.to_owned(), &SystemRandom);
    admin.propose(issue.into()).await?;
    tracing::info!(target: "audit", name, "a service token was issued");
    // This node has applied the command by then.
    admin.current_view().await?;
    let token = token(admin.replica.status().applied_index);
    Ok(Json(ServiceToken { token }))
}

fn is_line(line: &str, characters_max: usize) -> bool {
    let is_short = line.chars().count() <= characters_max;
    is_short && text::is_visible(line) && !line.contains(char::is_control)
}
