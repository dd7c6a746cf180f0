//! Recognises *withdrawals*: the commands by which users delete or hide what is theirs, or end somebody's access.
//! These may exceed a user's write limit. Each is also [essential](Operation::is_essential), so a full disk does not
//! stop it either.
//!
//! A command is a withdrawal only if it changes the state. So it is none a second time, until an ordinary write has
//! added that content or access again. The exception is the clearing of the watch history, which is never a no-op.
use crate::account::methods::MethodChange;
use crate::account::token::{self, TokenHash};
use crate::engine::command::Operation;
use crate::engine::read::Read;
use crate::engine::view::View;
use crate::engine::{apply, key};
use crate::error::Fault;
use crate::id::UserId;
use crate::privacy::SetPrivacy;
use crate::privacy::visibility::{self, MessagesFrom};
use crate::social::group;
use crate::social::message::ConversationId;
use crate::time::Timestamp;
use crate::video::schedule::PublishAt;
use crate::video::viewing::TuneFeed;
use crate::video::{self, EditVideo};

/// Returns whether `operation`, proposed with the token `actor` at the time `stamp`, would succeed on `view`, would
/// remove content or access, and would add neither. With a used idempotency key, no command does.
///
/// # Errors
/// [`Fault`] if the state cannot be read.
pub fn is_withdrawal(
    view: &impl View,
    stamp: Timestamp,
    actor: TokenHash,
    operation: &Operation,
) -> Result<bool, Fault> {
    let Some(user) = token::user(view, actor)? else {
        return Ok(false);
    };
    if let Operation::Idempotent(it) = operation {
        let is_used = view.has(&key::UsedKey { user, key: it.key })?;
        return Ok(!is_used && is_withdrawal(view, stamp, actor, &it.operation)?);
    }
    Ok(only_removes(view, user, operation)?
        && apply::has_effect(view, stamp, Some(actor), operation.clone())?)
}

/// Returns whether `operation` is among the commands that end sessions, and so lock out a thief.
#[must_use]
pub fn ends_sessions(operation: &Operation) -> bool {
    matches!(
        operation.inner().unwrap_or(operation),
        Operation::Logout(_)
            | Operation::EndSession(_)
            | Operation::ConfirmSession(_)
            | Operation::ChangePassword(_)
            | Operation::SecureAccount(_)
            | Operation::DeleteAccount(_)
    )
}

fn only_removes(view: &impl View, user: UserId, operation: &Operation) -> Result<bool, Fault> {
    use Operation as O;
    Ok(match operation {
        O::WithLink(it) => only_removes(view, user, &it.operation)?,

        // Access to the account.
        O::Logout(_) | O::EndSession(_) | O::SecureAccount(_) | O::WithdrawInvitation(_) => true,
        // It ends a session, and the other changes of credentials may require it.
        O::ConfirmSession(_) => true,
        O::ChangePassword(_) => crate::account::of(view, user)?.tokens > 1,
        O::ChangeLoginMethod(it) => matches!(
            it.change,
            MethodChange::RemoveTotp | MethodChange::RemovePasskey(_) | MethodChange::Unlink
        ),
        O::SetEmail(it) => it.pending.is_none(),

        // Content.
        O::DeleteAccount(_)
        | O::DeleteVideo(_)
        | O::DeleteComment(_)
        | O::DeleteMessage(_)
        | O::ClearConversation(_)
        | O::EndUpload(_)
        | O::Unlike(_)
        | O::TuneFeed(TuneFeed::ClearHistory | TuneFeed::Personalize(false)) => true,
        O::LikeComment(it) => !it.is_on,
        O::React(it) => it.emoji.is_none(),
        O::PinComment(it) => !it.is_on,
        O::PinVideo(it) => !it.is_on,
        O::SetSaved(it) => !it.is_on,
        O::SetAvatar(it) => {
            // Each repeat would queue an event for a former avatar that a report has retained.
            let record = view.read(&key::UserById { user })?;
            it.image.is_none() && record.is_some_and(|it| it.avatar.is_some())
        }
        O::SetCaptions(it) => it.captions.cues.0.is_empty(),
        O::EditProfile(it) => {
            let removes = |avatar| only_removes(view, user, &O::SetAvatar(avatar));
            is_blank(it.display_name.as_deref())
                && is_blank(it.bio.as_deref())
                && it.avatar.clone().map_or(Ok(true), removes)?
        }

        // Visibility.
        O::Unfollow(_) | O::RemoveFollower(_) | O::RemoveMember(_) | O::UnsubscribePush(_) => true,
        // Not for strangers: one account could store a block of every user.
        O::SetBlock(it) => it.is_on && are_in_contact(view, user, it.user)?,
        O::SetAlerts(it) => !it.is_on,
        O::ResolveMessageRequest(it) => !it.is_accepted,
        O::LimitReach(it) => it.is_on,
        O::Federate(it) => it.handle.is_none(),
        O::SetSearchable(it) => !it.is_on,
        O::SetPrivacy(it) => only_restricts(view, user, it)?,
        O::EditVideo(it) => only_narrows(view, it)?,
        _ => false,
    })
}

fn is_blank(text: Option<&str>) -> bool {
    text.is_none_or(str::is_empty)
}

/// Returns whether there is a follow, a follow request, a conversation or a common group between the two users, or
/// `other` has remixed a video by `one`.
fn are_in_contact(view: &impl View, one: UserId, other: UserId) -> Result<bool, Fault> {
    for (follower, followee) in [(one, other), (other, one)] {
        if view.has(&key::Follows { follower, followee })?
            || view.has(&key::Requested { follower, followee })?
        {
            return Ok(true);
        }
    }
    let shares_group = !group::common(view, one, other)?.is_empty();
    let has_remixed = video::remix::has_remixed(view, other, one)?;
    Ok(shares_group || has_remixed || view.has(&ConversationId::of(one, other).head())?)
}

fn only_restricts(view: &impl View, user: UserId, change: &SetPrivacy) -> Result<bool, Fault> {
    let SetPrivacy {
        is_private,
        hides_likes,
        messages_from,
        default_audience,
        hides_sensitive,
        hides_ai_generated,
    } = *change;
    let standing = visibility::standing(view, user)?;
    let old = standing.privacy;
    let switches = [is_private, hides_likes, hides_sensitive, hides_ai_generated];
    let admits_senders = match messages_from {
        Some(MessagesFrom::Everyone) => old.messages_from != MessagesFrom::Everyone,
        Some(MessagesFrom::Following) => old.messages_from == MessagesFrom::Nobody,
        Some(MessagesFrom::Nobody) | None => false,
    };
    let widens = default_audience.is_some_and(|it| it.widens(old.default_audience, &standing));
    Ok(!switches.contains(&Some(false)) && !admits_senders && !widens)
}

fn only_narrows(view: &impl View, edit: &EditVideo) -> Result<bool, Fault> {
    let details = edit.details.clone().unwrap_or_default();
    let adds_content = edit.title.is_some()
        || edit.cover_ms.is_some()
        || edit.sharing.comments_off == Some(false)
        || !is_blank(details.description.as_deref())
        || details.language.is_some()
        || details.permissions.allows_downloads == Some(true)
        || details.permissions.allows_remixes == Some(true)
        || details.is_opted_out == Some(false);
    if adds_content {
        return Ok(false);
    }
    let Some(record) = video::record(view, edit.video)? else {
        return Ok(false);
    };
    let author = visibility::standing(view, record.author)?;
    let audience = edit.sharing.audience;
    Ok(match edit.publish_at {
        // With a time, the edit names the later audience.
        Some(PublishAt::Time(at)) => record.schedule.zip(audience).is_some_and(|(old, new)| {
            at == old.at && new != old.audience && !new.widens(old.audience, &author)
        }),
        Some(PublishAt::Never) | None => {
            audience.is_none_or(|it| !it.widens(record.access.audience, &author))
        }
    })
}
