//! Converts parsed activities into the model's command. Remote texts get the limits and the word filter of local ones.
use activitypub::actor::Actor;
use activitypub::incoming::{self, Action};
use api_common::http::error::{ApiError, Code};
use api_common::options::{WordAction, WordOptions};
use model::error::Fault;
use model::federation::delivery::PostCopy;
use model::federation::note::Note;
use model::federation::post;
use model::federation::receive::{Activity, Post, Receive, Relation};
use model::federation::remote::{self, Endpoints};
use model::id::UserId;
use model::text::is_visible;
use model::time::Timestamp;
use url::Url;

use crate::federation::context::Context;
use crate::federation::urls::{Local, Urls};
use crate::service::account::profile::{BIO_CHARACTERS_MAX, DISPLAY_NAME_CHARACTERS_MAX};
use crate::service::app::App;
use crate::service::text::REPORT_CHARACTERS_MAX;
use crate::service::video::comment::TEXT_CHARACTERS_MAX;

/// Returns `None` for an action that is not supported, names nothing here, or does not embed its object.
pub(super) fn activity(context: &Context, action: &Action) -> Result<Option<Activity>, Fault> {
    let urls = &context.urls;
    let text = |id: Option<&Url>| id.map(Url::to_string).unwrap_or_default();
    let add = |id: Option<&Url>, relation| Activity::Add {
        id: text(id),
        relation,
    };
    let undo = |id: Option<&Url>, relation| match id.map(Url::to_string) {
        Some(id) => Activity::UndoActivity { id, relation },
        None => Activity::Undo(relation),
    };
    Ok(match action {
        Action::Follow { id, object } => {
            user(urls, object).map(|it| add(Some(id), Relation::Follow(it)))
        }
        Action::Block { id, object } => {
            user(urls, object).map(|it| add(id.as_ref(), Relation::Block(it)))
        }
        Action::Like { id, object } => {
            current_post(context, object)?.map(|it| add(id.as_ref(), Relation::Like(it)))
        }
        Action::UndoFollow { undone, object } => {
            user(urls, object).map(|it| undo(undone.as_ref(), Relation::Follow(it)))
        }
        Action::UndoBlock { undone, object } => {
            user(urls, object).map(|it| undo(undone.as_ref(), Relation::Block(it)))
        }
        Action::UndoLike { undone, object } => {
            any_post(urls, object).map(|it| undo(undone.as_ref(), Relation::Like(it)))
        }
        Action::UndoById { id } => Some(Activity::UndoId(id.to_string())),
        Action::Create(received) => match (&received.in_reply_to, note(urls, received)) {
            (Some(parent), Some(note)) => {
                current_post(context, parent)?.map(|parent| Activity::Create { parent, note })
            }
            _ => None,
        },
        Action::Update(received) => Some(match note(urls, received) {
            Some(note) => Activity::Update(note),
            None => Activity::Delete(received.id.to_string()),
        }),
        Action::Delete { object } => Some(Activity::Delete(object.to_string())),
        Action::Flag {
            id,
            objects,
            comment,
        } => Some(Activity::Flag {
            id: text(id.as_ref()),
            users: objects.iter().filter_map(|it| user(urls, it)).collect(),
            posts: objects.iter().filter_map(|it| any_post(urls, it)).collect(),
            text: truncate(comment, REPORT_CHARACTERS_MAX),
        }),
        Action::UpdateActor(_) => Some(Activity::UpdateActor),
        Action::DeleteActor => Some(Activity::DeleteActor),
        Action::CreateById { .. }
        | Action::UpdateById { .. }
        | Action::Announce { .. }
        | Action::Ignored => None,
    })
}

/// Returns `None` unless the note is public and shows something.
pub(super) fn note(urls: &Urls, note: &incoming::Note) -> Option<Note> {
    let text = note.excerpt(TEXT_CHARACTERS_MAX);
    (note.is_public && is_visible(&text)).then(|| Note {
        id: note.id.to_string(),
        url: note.url.to_string(),
        text,
        mentions: note
            .mentions
            .iter()
            .filter_map(|it| user(urls, it))
            .collect(),
        updated: note.updated_ms.or(note.published_ms).map(Timestamp),
    })
}

/// Returns what is stored about an actor that signs with `key`.
pub(super) fn actor(actor: &Actor, key_id: &str, key: &[u8]) -> Box<remote::Actor> {
    Box::new(remote::Actor {
        name: actor.username.clone(),
        display_name: truncate(&actor.name, DISPLAY_NAME_CHARACTERS_MAX),
        bio: truncate(&actor.summary, BIO_CHARACTERS_MAX),
        endpoints: Endpoints {
            url: actor.url.to_string(),
            inbox: actor.inbox.to_string(),
            shared_inbox: actor.shared_inbox.as_ref().map(Url::to_string),
            key_id: key_id.to_owned(),
            key: key.to_vec(),
        },
        is_suspended: actor.is_suspended,
    })
}

/// Returns the post of this site that `url` names, if it is published.
pub(super) fn copy(context: &Context, url: &Url) -> Result<Option<PostCopy>, Fault> {
    let post = match current_post(context, url)? {
        Some(Post::Video(video)) => post::Post::video(video),
        Some(Post::Comment(video, comment)) => post::Post::comment(video, comment),
        Some(Post::Remote(_)) | None => return Ok(None),
    };
    let current = post::current(&context.view, post)?;
    Ok(current.map(|it| PostCopy {
        author: it.author,
        post,
        id: it.id,
    }))
}

/// Applies the word filter. Returns `None` if it rejects a comment. A rejected text of a profile is only omitted,
/// because its owner cannot be asked for another.
///
/// # Errors
/// [`Code::Unavailable`] until the node has read the word list.
pub(super) fn filter_words(app: &App, mut command: Receive) -> Result<Option<Receive>, ApiError> {
    let filter = |text: &str, action: fn(&WordOptions) -> WordAction| match app.filtered(
        "text",
        text.to_owned(),
        action,
    ) {
        Err(error) if error.code == Code::WordRejected => Ok(None),
        result => result.map(Some),
    };
    if let Some(actor) = &mut command.document {
        actor.name = filter(&actor.name, |it| it.names)?.unwrap_or_else(|| "***".to_owned());
        actor.display_name = filter(&actor.display_name, |it| it.names)?.unwrap_or_default();
        actor.bio = filter(&actor.bio, |it| it.comments)?.unwrap_or_default();
    }
    if let Activity::Create { note, .. } | Activity::Update(note) = &mut command.activity {
        let Some(text) = filter(&note.text, |it| it.comments)? else {
            return Ok(None);
        };
        note.text = text;
    }
    Ok(Some(command))
}

fn user(urls: &Urls, url: &Url) -> Option<UserId> {
    match urls.parse(url.as_str())? {
        Local::User(user) => Some(user),
        Local::Site | Local::Video(..) | Local::Comment(..) => None,
    }
}

/// Returns the post that `url` names, even by the id of a publication that has ended.
fn any_post(urls: &Urls, url: &Url) -> Option<Post> {
    match urls.parse(url.as_str()) {
        Some(Local::Video(video, _)) => Some(Post::Video(video)),
        Some(Local::Comment(video, comment, _)) => Some(Post::Comment(video, comment)),
        Some(Local::Site | Local::User(_)) => None,
        None => Some(match urls.parse_page(url.as_str()) {
            Some(post::Post { video, comment }) => {
                comment.map_or(Post::Video(video), |it| Post::Comment(video, it))
            }
            None => Post::Remote(url.to_string()),
        }),
    }
}

/// Like [`any_post`], but returns `None` for the id of a publication that has ended.
fn current_post(context: &Context, url: &Url) -> Result<Option<Post>, Fault> {
    let found = any_post(&context.urls, url);
    let (named, id) = match context.urls.parse(url.as_str()) {
        Some(Local::Video(video, id)) => (post::Post::video(video), id),
        Some(Local::Comment(video, comment, id)) => (post::Post::comment(video, comment), id),
        Some(Local::Site | Local::User(_)) | None => return Ok(found),
    };
    let current = post::current(&context.view, named)?;
    Ok(current.filter(|it| it.id == id).and(found))
}

/// Returns the start of `text`, or nothing if that is invisible. The parser has removed control characters.
fn truncate(text: &str, characters_max: usize) -> String {
    let start: String = text.chars().take(characters_max).collect();
    let shown = if is_visible(&start) { start.trim() } else { "" };
    shown.to_owned()
}
