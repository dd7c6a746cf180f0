//! Groups, their names and their members. Their messages are those of a conversation.
use api_common::http::error::{ApiError, Code, HandlerResult};
use model::engine::command::Operation;
use model::engine::command::Reply;
use model::engine::idempotency::fingerprint;
use model::error::Error;
use model::id::UserId;
use model::social::group::{self, AddMember, CreateGroup, MEMBERS_MAX, RemoveMember, RenameGroup};
use raft::interface::Written;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::service::call::Call;
use crate::service::call::session::{Caller, Reader};
use crate::service::text;
use crate::v1::call::{V1Call, created, ok};
use crate::v1::scalar::{Id, parse_id};
use crate::v1::user::{User, follows_viewer};

const NAME_CHARACTERS_MAX: usize = 50;

/// A group of which you are a member. Its id also names its conversation.
#[derive(Serialize, ToSchema)]
struct Group {
    #[schema(value_type = String)]
    id: Id,
    /// "Group" if the user who chose the name is hidden from you.
    name: String,
    /// The earliest member whose account is active. Absent if all members are suspended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    owner_id: Option<Id>,
    /// In the order in which they joined. Of a member who is hidden from you, you get only the id and the name.
    members: Vec<User>,
}

/// A group in a list. `GET /v1/groups/{id}` has its members.
#[derive(Serialize, ToSchema)]
pub(super) struct GroupSummary {
    #[schema(value_type = String)]
    id: Id,
    name: String,
    member_count: u64,
}

/// All of your groups.
#[derive(Serialize, ToSchema)]
struct GroupList {
    items: Vec<GroupSummary>,
}

/// A group to create.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewGroup {
    #[schema(min_length = 1, max_length = 50)]
    name: String,
    /// The other members: friends who accept your messages.
    #[schema(min_items = 1, max_items = 31)]
    member_ids: Vec<String>,
}

/// A change of a group.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct GroupChange {
    #[schema(min_length = 1, max_length = 50)]
    name: String,
}

impl Group {
    fn read(call: &Call, reader: &Reader, caller: Caller, id: UserId) -> Result<Self, ApiError> {
        let found = group::get(&reader.view, caller.user, id)?.ok_or(Code::GroupNotFound)?;
        let marks = follows_viewer(reader, &found.members, |it| it.id)?;
        let members = found.members.into_iter().zip(marks);
        Ok(Self {
            id: Id(id.0),
            name: found.name,
            owner_id: found.owner.map(|it| Id(it.0)),
            members: members
                .map(|(it, mark)| User::new(call, it, mark))
                .collect(),
        })
    }
}

impl GroupSummary {
    pub(super) fn new(id: UserId, name: String, member_count: usize) -> Self {
        Self {
            id: Id(id.0),
            name,
            member_count: member_count as u64,
        }
    }
}

/// List your groups
///
/// There are at most 100. Unlike the list of conversations, this one has those that you have cleared.
#[utoipa::path(
    get, path = "/v1/groups", tag = "conversations",
    responses((status = 200, description = "The one that you have joined last comes first", body = GroupList))
)]
pub(super) async fn list_groups(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let groups = group::all_of(&reader.view, caller.user)?.into_iter();
    let items = groups.map(|(id, it)| GroupSummary::new(id, it.name, it.members.len()));
    Ok(ok(&GroupList {
        items: items.collect(),
    }))
}

/// Create a group
///
/// You become its owner. It counts as one new conversation. If one member cannot be added, no group is created, and the
/// error's `field` names that member, for example `member_ids[2]`.
#[utoipa::path(
    post, path = "/v1/groups", tag = "conversations", request_body = NewGroup,
    responses((status = 201, description = "The new group", body = Group))
)]
pub(super) async fn create_group(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let NewGroup { name, member_ids } = call.json()?;
    let ids = member_ids
        .iter()
        .map(|id| parse_id("member_ids", id).map(UserId));
    let ids = ids.collect::<Result<Vec<_>, _>>()?;
    let members = other_members(caller.user, &ids)?;
    let create = |name| {
        CreateGroup {
            name,
            members: members.clone(),
        }
        .into()
    };
    let written = match write_named(&call, caller, &name, create).await {
        Ok(written) => written,
        Err(error) => return Err(about_member(&call, caller, &ids, error).await?),
    };
    let Reply::Recorded { id } = written.reply else {
        return Err(call.unexpected(&written.reply));
    };
    let reader = call.read_on(caller, &written).await?;
    Ok(created(&Group::read(&call, &reader, caller, UserId(id))?))
}

/// Get a group
///
/// A group that you are not in looks like a missing one.
#[utoipa::path(
    get, path = "/v1/groups/{id}", tag = "conversations",
    responses((status = 200, description = "The group", body = Group))
)]
pub(super) async fn get_group(call: V1Call) -> HandlerResult {
    let (reader, caller) = call.read_as_caller().await?;
    let id = call.id("id", UserId)?;
    Ok(ok(&Group::read(&call, &reader, caller, id)?))
}

/// Rename a group that you own
#[utoipa::path(
    patch, path = "/v1/groups/{id}", tag = "conversations", request_body = GroupChange,
    responses((status = 200, description = "The group", body = Group))
)]
pub(super) async fn update_group(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let group = call.id("id", UserId)?;
    let GroupChange { name } = call.json()?;
    let rename = |name| RenameGroup { group, name }.into();
    let written = write_named(&call, caller, &name, rename).await?;
    let reader = call.read_on(caller, &written).await?;
    Ok(ok(&Group::read(&call, &reader, caller, group)?))
}

/// Add a friend to a group that you own
///
/// The friend must accept your messages, and sees only later ones, also after an earlier membership. A group has at
/// most 32 members, and a user is in at most 100 groups, of which at most 40 are due to you.
#[utoipa::path(
    put, path = "/v1/groups/{id}/members/{user_id}", tag = "conversations",
    responses((status = 204, description = "The user is a member"))
)]
pub(super) async fn add_group_member(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_writer().await?;
    let group = call.id("id", UserId)?;
    let user = call.id("user_id", UserId)?;
    call.write_and_respond(caller, AddMember { group, user })
        .await
}

/// Leave a group, or remove a member of one that you own
///
/// The messages of that user stay. If the owner leaves, the next member becomes the owner.
#[utoipa::path(
    delete, path = "/v1/groups/{id}/members/{user_id}", tag = "conversations",
    responses((status = 204, description = "The user is not a member"))
)]
pub(super) async fn remove_group_member(call: V1Call) -> HandlerResult {
    let caller = call.authenticate_for_withdrawal().await?;
    let group = call.id("id", UserId)?;
    let user = call.id("user_id", UserId)?;
    call.write_and_respond(caller, RemoveMember { group, user })
        .await
}

/// Returns `ids` without `owner` and without repeats, if their number suits a group.
fn other_members(owner: UserId, ids: &[UserId]) -> Result<Vec<UserId>, ApiError> {
    let mut members = Vec::new();
    for &id in ids {
        if id != owner && !members.contains(&id) {
            members.push(id);
        }
        if members.len() == MEMBERS_MAX {
            let reason =
                format!("a group has at most {MEMBERS_MAX} members including you: name fewer");
            return Err(ApiError::invalid(Code::GroupFull, "member_ids", reason));
        }
    }
    if members.is_empty() {
        let reason = "member_ids must name at least one friend";
        return Err(ApiError::invalid(
            Code::ParameterMissing,
            "member_ids",
            reason,
        ));
    }
    Ok(members)
}

/// Validates and filters a group's name like the text of a message, and writes the operation with it.
async fn write_named(
    call: &Call,
    caller: Caller,
    name: &str,
    operation: impl Fn(String) -> Operation,
) -> Result<Written, ApiError> {
    let name = name.trim();
    text::check_line("name", name, NAME_CHARACTERS_MAX)?;
    text::check_direction("name", name)?;
    let sent = fingerprint(&operation(name.to_owned()));
    let filtered = call
        .app
        .filtered("name", name.to_owned(), |words| words.messages);
    call.write_checked(caller, sent, filtered.map(operation))
        .await
}

/// Names the first of `members` that causes `error`, if one does.
async fn about_member(
    call: &Call,
    caller: Caller,
    members: &[UserId],
    error: ApiError,
) -> Result<ApiError, ApiError> {
    if !error.code.status().is_client_error() || error.code == Code::RateLimited {
        return Ok(error);
    }
    let view = call.read_locally().await?.view;
    let others = members
        .iter()
        .enumerate()
        .filter(|(_, it)| **it != caller.user);
    for (index, &member) in others.take(MEMBERS_MAX) {
        match group::check_new_member(&view, caller.user, member) {
            Err(Error::Rejected(cause)) if ApiError::from(cause.clone()).code == error.code => {
                return Ok(error.about(&format!("member_ids[{index}]")));
            }
            Err(Error::Fault(fault)) => return Err(fault.into()),
            _ => {}
        }
    }
    Ok(error)
}
