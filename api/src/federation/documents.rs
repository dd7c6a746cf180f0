//! Renders actors, notes and activities from the current state, for fetches and for deliveries.
//!
//! Change records hold only ids, so text that has been edited or withdrawn is never sent late.
use std::cell::RefCell;

use activitypub::key::PrivateKey;
use activitypub::outgoing::{self, Actor, Note, Tag, Video};
use api_video::delivery::url;
use model::account::user;
use model::engine::view::View;
use model::error::Fault;
use model::federation::change::{Change, Kind};
use model::federation::delivery::PostCopy;
use model::federation::post::{self, Post};
use model::federation::site::{self, SigningKey};
use model::federation::{follow, member, note, remote};
use model::id::{CommentId, UserId, VideoId};
use model::social::comment;
use model::video::{self, VideoItem, details};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::federation::urls::{Local, Urls};
use crate::service::identity::Identity;
use crate::service::video::labelled_title;
use crate::service::video::media_access::MediaUrls;

/// The handle of the site's actor. No member's handle has a dot.
pub(crate) const SITE_HANDLE: &str = "site.actor";
/// The number of newest comments among which a fetched video lists its replies.
const REPLIES_MAX: usize = 100;

/// An activity that is ready to be signed.
#[derive(Clone, Debug)]
pub struct Rendered {
    /// The id of its actor's key.
    pub key_id: String,
    /// JSON.
    pub body: Vec<u8>,
}

/// The documents of a site whose federation is on.
pub(crate) struct Documents<'a, V> {
    pub(crate) view: &'a V,
    pub(crate) urls: Urls,
    key: SigningKey,
    /// The posts that have been rendered.
    pub(super) copies: RefCell<Vec<PostCopy>>,
}

/// Returns the activity for `change`; `None` if it is obsolete, or federation is off. Its id depends only on `change`.
/// A replaced key yields the `Update` of the site's actor; see also [`actor_update`].
///
/// # Errors
/// If the state cannot be read.
pub fn activity(view: &impl View, change: &Change) -> Result<Option<Rendered>, Fault> {
    Documents::of(view)?.map_or(Ok(None), |it| it.activity(change))
}

/// Returns an `Update` of a member's actor; `None` if the account is deleted, or federation is off. It has a profile
/// only if `with_profile` is set and the member is federated.
///
/// # Errors
/// If the state cannot be read.
pub fn actor_update(
    view: &impl View,
    change: &Change,
    user: UserId,
    with_profile: bool,
) -> Result<Option<Rendered>, Fault> {
    let member = member::of(view, user)?.filter(|it| !it.handle.is_empty());
    let Some((documents, member)) = Documents::of(view)?.zip(member) else {
        return Ok(None);
    };
    let local = Local::User(user);
    let actor = match documents.person(user)?.filter(|_| with_profile) {
        Some(actor) => actor,
        None => documents.bare_actor(local, &member.handle)?,
    };
    let update = outgoing::update_actor(&activity_id(&actor.id, change), &actor);
    Ok(Some(documents.rendered(local, &update)))
}

/// Returns `@handle@host` if other servers can follow `user` now.
pub(crate) fn address(view: &impl View, user: UserId) -> Result<Option<String>, Fault> {
    let Some(member) = federated(view, user)? else {
        return Ok(None);
    };
    Ok(Urls::of(view)?.map(|it| format!("@{}@{}", member.handle, it.authority())))
}

/// Returns the `Create` of `note`, which has the same id in the outbox and in deliveries.
pub(crate) fn create(note: &Note) -> Value {
    outgoing::create(&format!("{}#create", note.id), note)
}

impl<'a, V: View> Documents<'a, V> {
    /// Returns `None` while federation is off, or has no key yet.
    pub(crate) fn of(view: &'a V) -> Result<Option<Self>, Fault> {
        Ok(site::active(view)?.map(|site| Self {
            view,
            urls: Urls::new(&site.origin),
            key: site.key,
            copies: RefCell::default(),
        }))
    }

    pub(crate) fn site_actor(&self) -> Result<Actor, Fault> {
        Ok(Actor {
            name: Identity::read(self.view)?.name,
            url: format!("{}/about", self.urls.origin()),
            inbox: self.shared_inbox(),
            followers: None,
            following: None,
            is_site: true,
            ..self.bare_actor(Local::Site, SITE_HANDLE)?
        })
    }

    /// Returns the actor of a federated member.
    pub(crate) fn person(&self, user: UserId) -> Result<Option<Actor>, Fault> {
        let profile = user::profile(self.view, None, user)?;
        let Some((member, profile)) = federated(self.view, user)?.zip(profile) else {
            return Ok(None);
        };
        let empty = Actor {
            url: url::user_page(self.urls.base(), &profile.name),
            approves_followers: false,
            ..self.bare_actor(Local::User(user), &member.handle)?
        };
        // The profile has not returned yet, so it would not be withdrawn again.
        if member.profile == 0 {
            return Ok(Some(empty));
        }
        Ok(Some(Actor {
            icon: Some(url::avatar(self.urls.base(), &profile, "")),
            name: match profile.display_name.is_empty() {
                true => profile.name,
                false => profile.display_name,
            },
            summary: profile.bio,
            published_ms: Some(member.since.0),
            featured: Some(format!("{}/featured", empty.id)),
            is_discoverable: member.is_searchable(),
            ..empty
        }))
    }

    /// Returns an actor without a profile, which suffices to verify its signatures.
    pub(crate) fn bare_actor(&self, local: Local, handle: &str) -> Result<Actor, Fault> {
        let key = PrivateKey::from_der(&self.key.0)
            .map_err(|error| Fault(format!("the stored federation key is not valid: {error}")))?;
        let id = self.urls.id(local);
        Ok(Actor {
            handle: handle.to_owned(),
            url: id.clone(),
            inbox: format!("{id}/inbox"),
            shared_inbox: self.shared_inbox(),
            outbox: format!("{id}/outbox"),
            followers: Some(format!("{id}/followers")),
            following: Some(format!("{id}/following")),
            key_id: self.urls.key_id(local),
            public_key_pem: key.public_key().to_pem(),
            approves_followers: true,
            id,
            ..Actor::default()
        })
    }

    /// Returns the note of a post that may leave the site. With an `id`, that must be its current publication.
    pub(crate) fn note(&self, post: Post, id: Option<u64>) -> Result<Option<Note>, Fault> {
        let publication = post::current(self.view, post)?;
        let publication = publication.filter(|it| id.is_none_or(|id| id == it.id));
        let item = video::item(self.view, None, post.video)?;
        let Some((publication, item)) = publication.zip(item) else {
            return Ok(None);
        };
        let content = match post.comment {
            Some(comment) => self.comment_content(&item, comment, publication.parent)?,
            None => Some(self.video_content(&item)?),
        };
        self.copies.borrow_mut().push(PostCopy {
            author: publication.author,
            post,
            id: publication.id,
        });
        let author = self.urls.id(Local::User(publication.author));
        Ok(content.map(|content| Note {
            id: self.urls.id(Local::post(post, publication.id)),
            url: self.urls.page(post),
            followers: format!("{author}/followers"),
            author,
            updated_ms: publication.updated.map(|it| it.0),
            ..content
        }))
    }

    /// Like [`Self::note`], with the replies to a video that guests see and other servers can fetch.
    pub(crate) fn note_with_replies(
        &self,
        post: Post,
        id: Option<u64>,
    ) -> Result<Option<Note>, Fault> {
        let mut found = self.note(post, id)?;
        if let Some(video) = found.as_mut().filter(|_| post.comment.is_none()) {
            let comments = comment::of_video(self.view, None, post.video, None, REPLIES_MAX)?;
            let replies = video.replies.insert(Vec::new());
            for comment in comments.unwrap_or_default().iter().rev() {
                replies.extend(match note::get(self.view, comment.id)? {
                    Some(remote) => Some(remote.id),
                    None => self.current_id(Post::comment(post.video, comment.id))?,
                });
            }
        }
        Ok(found)
    }

    fn video_content(&self, item: &VideoItem) -> Result<Note, Fault> {
        let details = details::get(self.view, item.id)?;
        let description = details.description;
        let hashtag = |name: &str| {
            let encoded = utf8_percent_encode(name, NON_ALPHANUMERIC);
            Tag {
                name: name.to_owned(),
                href: format!("{}/#/tag/{encoded}", self.urls.origin()),
            }
        };
        let tags = index::search::video_tags(&item.title, &description);
        // Guests may see the video, so its URLs need no signature and do not expire.
        let files = MediaUrls::public(self.urls.base().clone());
        Ok(Note {
            language: Some(details.language).filter(|it| !it.is_empty()),
            like_count: item.favorite_count,
            text: format!("{}\n\n{description}", labelled_title(item))
                .trim()
                .to_owned(),
            published_ms: item.published.0,
            sensitive: item.access.labels.is_sensitive,
            hashtags: tags.into_iter().map(hashtag).collect(),
            video: post::attachment(&item.video, item.media.as_ref()).map(|it| Video {
                url: files.url("video", item, it.file),
                width: it.width,
                height: it.height,
                cover: Some(files.url("cover", item, &item.cover)),
            }),
            ..Note::default()
        })
    }

    fn comment_content(
        &self,
        item: &VideoItem,
        id: CommentId,
        parent: Option<CommentId>,
    ) -> Result<Option<Note>, Fault> {
        let Some(comment) = comment::item(self.view, item.id, id)? else {
            return Ok(None);
        };
        let answered = match parent {
            Some(parent) => self.parent(item.id, parent)?,
            None => self.current_id(Post::video(item.id))?.map(|id| (id, None)),
        };
        Ok(answered.map(|(parent, mention)| Note {
            like_count: comment.like_count,
            text: comment.text,
            published_ms: comment.created.0,
            in_reply_to: Some(parent),
            mentions: Vec::from_iter(mention),
            ..Note::default()
        }))
    }

    /// Returns the id by which other servers know a comment, if they do. A remote one also yields the mention without
    /// which its author is not notified.
    fn parent(
        &self,
        video: VideoId,
        comment: CommentId,
    ) -> Result<Option<(String, Option<Tag>)>, Fault> {
        let Some(note) = note::get(self.view, comment)? else {
            let id = self.current_id(Post::comment(video, comment))?;
            return Ok(id.map(|id| (id, None)));
        };
        let profile = user::profile(self.view, None, note.author)?;
        let author = profile.zip(remote::account(self.view, note.author)?);
        let mention = author.map(|(profile, account)| Tag {
            name: profile.name,
            href: account.id,
        });
        Ok(Some((note.id, mention)))
    }

    /// Returns the object id of a post that may leave the site.
    pub(crate) fn current_id(&self, post: Post) -> Result<Option<String>, Fault> {
        Ok(post::current(self.view, post)?.map(|it| self.urls.id(Local::post(post, it.id))))
    }

    fn activity(&self, change: &Change) -> Result<Option<Rendered>, Fault> {
        let sender = sender(&change.kind);
        let actor = self.urls.id(sender);
        let own_id = activity_id(&actor, change);
        let body = match &change.kind {
            Kind::Create { post, id, .. } => self.note(*post, Some(*id))?.as_ref().map(create),
            Kind::Update { post, id, .. } => {
                let note = self.note(*post, Some(*id))?;
                note.map(|it| outgoing::update(&own_id, &it))
            }
            Kind::Delete { post, id, .. } | Kind::DeleteAt { post, id, .. } => {
                let object = self.urls.id(Local::post(*post, *id));
                Some(outgoing::delete(&own_id, &actor, &object))
            }
            Kind::Profile { user } => {
                let person = self.person(*user)?;
                person.map(|it| outgoing::update_actor(&own_id, &it))
            }
            Kind::ProfileWithdrawn { user } => match member::of(self.view, *user)? {
                Some(it) if it.profile == 0 && !it.handle.is_empty() => Some(
                    outgoing::update_actor(&own_id, &self.bare_actor(sender, &it.handle)?),
                ),
                _ => None,
            },
            Kind::SearchWithdrawn { user } => return actor_update(self.view, change, *user, true),
            Kind::AccountDeleted { .. } => Some(outgoing::delete_actor(&own_id, &actor)),
            Kind::Accept {
                follower,
                followee,
                follow,
            } => {
                let follows = follow::id(self.view, *follower, *followee)?.is_some();
                let account = remote::account(self.view, *follower)?.filter(|_| follows);
                account.map(|it| outgoing::accept(&own_id, &actor, follow, &it.id))
            }
            Kind::Reject {
                follower,
                followee,
                follow,
            } => {
                let follows = follow::id(self.view, *follower, *followee)?.is_some();
                let account = remote::account(self.view, *follower)?.filter(|_| !follows);
                account.map(|it| outgoing::reject(&own_id, &actor, follow, &it.id))
            }
            Kind::KeyReplaced => Some(outgoing::update_actor(&own_id, &self.site_actor()?)),
        };
        Ok(body.map(|it| self.rendered(sender, &it)))
    }

    fn rendered(&self, sender: Local, body: &Value) -> Rendered {
        Rendered {
            key_id: self.urls.key_id(sender),
            body: body.to_string().into_bytes(),
        }
    }

    fn shared_inbox(&self) -> String {
        format!("{}/ap/inbox", self.urls.origin())
    }
}

fn federated(view: &impl View, user: UserId) -> Result<Option<member::Member>, Fault> {
    match member::is_federated(view, user)? {
        true => member::of(view, user),
        false => Ok(None),
    }
}

fn sender(kind: &Kind) -> Local {
    match kind {
        Kind::Create { author: user, .. }
        | Kind::Update { author: user, .. }
        | Kind::Delete { author: user, .. }
        | Kind::DeleteAt { author: user, .. }
        | Kind::ProfileWithdrawn { user }
        | Kind::SearchWithdrawn { user }
        | Kind::Profile { user }
        | Kind::AccountDeleted { user }
        | Kind::Accept { followee: user, .. }
        | Kind::Reject { followee: user, .. } => Local::User(*user),
        Kind::KeyReplaced => Local::Site,
    }
}

fn activity_id(actor: &str, change: &Change) -> String {
    format!("{actor}#activities/{}", change.sequence)
}
