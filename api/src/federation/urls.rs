//! The ids of this site's actors and objects. Other servers store them, so their form is permanent.
use api_common::http::base_url::BaseUrl;
use model::engine::view::View;
use model::error::Fault;
use model::federation::post::Post;
use model::federation::site;
use model::id::{CommentId, ID_MAX, UserId, VideoId};

/// Makes and parses the ids below the site's origin.
#[derive(Clone, Debug)]
pub struct Urls(BaseUrl);

/// An actor or an object of this site. The number identifies one publication of a video or a comment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Local {
    /// The actor that signs fetches.
    Site,
    User(UserId),
    Video(VideoId, u64),
    Comment(VideoId, CommentId, u64),
}

impl Urls {
    /// `origin` is a valid `api.public_url` without a trailing slash.
    #[must_use]
    pub fn new(origin: &str) -> Self {
        Self(BaseUrl::stored(origin))
    }

    /// Returns `None` while federation is off, or has no key yet.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn of(view: &impl View) -> Result<Option<Self>, Fault> {
        Ok(site::active(view)?.map(|it| Self::new(&it.origin)))
    }

    #[must_use]
    pub fn origin(&self) -> &str {
        self.0.as_str()
    }

    /// Returns `host` or `host:port`, which follows the handle in an address.
    #[must_use]
    pub fn authority(&self) -> &str {
        self.origin().split('/').nth(2).unwrap_or_default()
    }

    #[must_use]
    pub fn id(&self, local: Local) -> String {
        [self.origin(), &local.path()].concat()
    }

    #[must_use]
    pub fn key_id(&self, actor: Local) -> String {
        self.id(actor) + "#main-key"
    }

    /// The inverse of [`Self::id`]. What the id names need not exist.
    #[must_use]
    pub fn parse(&self, url: &str) -> Option<Local> {
        Local::parse(url.strip_prefix(self.origin())?)
    }

    /// Returns the share page of a post. Some servers require each post to have its own, and name the post by it.
    #[must_use]
    pub fn page(&self, post: Post) -> String {
        let page = format!("{}/v/{}", self.origin(), post.video);
        match post.comment {
            Some(comment) => format!("{page}?comment={comment}"),
            None => page,
        }
    }

    /// Returns the post that `url` shows: on its share page, embedded, or in the app.
    #[must_use]
    pub fn parse_page(&self, url: &str) -> Option<Post> {
        let path = url.strip_prefix(self.origin())?;
        let rest = ["/v/", "/embed/", "/#/video/"]
            .into_iter()
            .find_map(|it| path.strip_prefix(it))?;
        let mut parts = rest.split(['?', '&', '#']);
        let video = VideoId(number(parts.next()?)?);
        Some(match parts.find_map(|it| it.strip_prefix("comment=")) {
            Some(comment) => Post::comment(video, CommentId(number(comment)?)),
            None => Post::video(video),
        })
    }

    /// Returns the prefix of pages and files. It is never a CDN's, because other servers keep the URLs.
    pub(crate) fn base(&self) -> &BaseUrl {
        &self.0
    }
}

impl Local {
    #[must_use]
    pub fn post(post: Post, publication: u64) -> Self {
        match post.comment {
            Some(comment) => Self::Comment(post.video, comment, publication),
            None => Self::Video(post.video, publication),
        }
    }

    /// Parses the part of an id that follows the origin.
    pub(crate) fn parse(path: &str) -> Option<Self> {
        let segments: Vec<_> = path.strip_prefix("/ap/")?.splitn(6, '/').collect();
        let local = match segments[..] {
            ["actor"] => Self::Site,
            ["users", user] => Self::User(UserId(number(user)?)),
            ["videos", video, id] => Self::Video(VideoId(number(video)?), id.parse().ok()?),
            ["videos", video, "comments", comment, id] => Self::Comment(
                VideoId(number(video)?),
                CommentId(number(comment)?),
                id.parse().ok()?,
            ),
            _ => return None,
        };
        // An object has only one id, so `07` is not `7`.
        (local.path() == path).then_some(local)
    }

    fn path(self) -> String {
        match self {
            Self::Site => "/ap/actor".to_owned(),
            Self::User(user) => format!("/ap/users/{user}"),
            Self::Video(video, id) => format!("/ap/videos/{video}/{id}"),
            Self::Comment(video, comment, id) => {
                format!("/ap/videos/{video}/comments/{comment}/{id}")
            }
        }
    }
}

fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|id| *id <= ID_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_object_has_exactly_one_id() {
        let urls = Urls::new("https://yin.example");
        let comment = Local::Comment(VideoId(7), CommentId(8), 9);
        for (path, local) in [
            ("/ap/actor", Some(Local::Site)),
            ("/ap/users/7", Some(Local::User(UserId(7)))),
            ("/ap/videos/7/9", Some(Local::Video(VideoId(7), 9))),
            ("/ap/videos/7/comments/8/9", Some(comment)),
            (".test/ap/users/7", None),
            ("/ap/users/07", None),
            ("/ap/users/7/outbox", None),
            ("/ap/users/9007199254740992", None),
        ] {
            let url = format!("https://yin.example{path}");
            assert_eq!(urls.parse(&url), local, "{url}");
            assert!(local.is_none_or(|it| urls.id(it) == url), "{url}");
        }
    }
}
