//! The HTTP requests that restrict a video and read it through both APIs. This module only describes them.
use crate::history::{Action, Restriction};

/// A user with a session.
#[derive(Clone, Debug)]
pub struct Account {
    pub id: String,
    pub token: String,
}

/// The only video of its author.
#[derive(Clone, Debug)]
pub struct Subject {
    pub video: String,
    pub author: Account,
    /// The author's password, which needs no escaping in JSON.
    pub password: &'static str,
    /// The user who reads, likes and comments.
    pub viewer: Account,
    /// The video's `play_url` and `cover_url` as the viewer first got them.
    pub media: [String; 2],
    /// The video is for friends, and the two users begin as such. Otherwise it begins as public, and neither follows.
    pub is_for_friends: bool,
}

/// A request, to be sent with `X-Yin-Consistency: linearizable`.
#[derive(Clone, Debug)]
pub struct Request {
    pub method: &'static str,
    /// With the query.
    pub path: String,
    /// The bearer token.
    pub token: Option<String>,
    pub body: String,
}

/// One way to read a video.
#[derive(Clone, Debug)]
pub struct Probe {
    /// For a route that ignores `X-Yin-Consistency`: a read that brings the node up to date. Send it first, to the
    /// same node. Its response must be [conclusive](is_conclusive).
    pub barrier: Option<Request>,
    pub request: Request,
    video: String,
    /// The text that a successful response contains if it reveals the video.
    evidence: String,
    /// Whether the response may omit a visible video.
    is_partial: bool,
}

/// Returns whether a read with this HTTP status shows what the node has, as opposed to a failure.
pub fn is_conclusive(status: u16) -> bool {
    matches!(status, 200 | 307 | 404)
}

impl Subject {
    /// The number of different [`Subject::probe`]s.
    pub const PROBES: usize = 16;
    /// The number of different [`Subject::change`]s.
    pub const CHANGES: usize = 14;
    /// The number of different [`Subject::moderation`]s.
    pub const MODERATIONS: usize = 7;
    /// The [`Subject::change`] that likes the video.
    pub const LIKE: usize = 0;

    /// Returns write `number`, and the action to record for it. Likes and comments have no action: they race with
    /// deletions, and give the purge work that the recount checks.
    pub fn change(&self, number: usize) -> (Request, Option<Action>) {
        use Restriction::{Audience, Block, Deletion};
        let video = format!("/v1/videos/{}", self.video);
        let block = format!("/v1/users/{}/block", self.viewer.id);
        let json = |name: &str, value: &str| format!(r#"{{"{name}":"{value}"}}"#);
        let none = String::new();
        let (method, path, body, restriction) = match number {
            Self::LIKE => ("PUT", video + "/like", none, None),
            1 => ("DELETE", video + "/like", none, None),
            2 | 3 => ("POST", video + "/comments", json("text", &self.video), None),
            4..=11 if self.is_for_friends => {
                return self.follow(number.is_multiple_of(2), number > 5);
            }
            4 => (
                "PATCH",
                video,
                json("audience", "private"),
                Some((Audience, true)),
            ),
            5 => (
                "PATCH",
                video,
                json("audience", "followers"),
                Some((Audience, true)),
            ),
            6..=8 => (
                "PATCH",
                video,
                json("audience", "public"),
                Some((Audience, false)),
            ),
            9 => ("PUT", block, none, Some((Block, true))),
            10 | 11 => ("DELETE", block, none, Some((Block, false))),
            12 => ("DELETE", video, none, Some((Deletion, true))),
            _ => {
                let body = json("password", self.password);
                (
                    "POST",
                    "/v1/me/deletion".into(),
                    body,
                    Some((Deletion, true)),
                )
            }
        };
        let sender = restriction.map_or(&self.viewer, |_| &self.author);
        let request = Request {
            method,
            path,
            token: Some(sender.token.clone()),
            body,
        };
        let action = restriction.map(|(by, is_on)| Action::Restrict {
            video: self.video.clone(),
            by,
            is_on,
        });
        (request, action)
    }

    /// Returns the requests that turn a public subject into one for friends. The last reads the video as the viewer.
    pub fn share_with_friends(&self) -> [Request; 4] {
        let edit = Request {
            method: "PATCH",
            path: format!("/v1/videos/{}", self.video),
            token: Some(self.author.token.clone()),
            body: r#"{"audience":"friends"}"#.into(),
        };
        [
            edit,
            self.follow(true, true).0,
            self.follow(false, true).0,
            self.probe(0).request,
        ]
    }

    fn follow(&self, is_by_author: bool, follows: bool) -> (Request, Option<Action>) {
        let (sender, other, by) = match is_by_author {
            true => (&self.author, &self.viewer, Restriction::AuthorUnfollow),
            false => (&self.viewer, &self.author, Restriction::ViewerUnfollow),
        };
        let request = Request {
            method: if follows { "PUT" } else { "DELETE" },
            path: format!("/v1/users/{}/follow", other.id),
            token: Some(sender.token.clone()),
            body: String::new(),
        };
        let video = self.video.clone();
        let is_on = !follows;
        (request, Some(Action::Restrict { video, by, is_on }))
    }

    /// Like [`Subject::change`], for a report or an action of the moderator with this `token`. A report has no action.
    pub fn moderation(&self, number: usize, token: &str) -> (Request, Option<Action>) {
        let video = self.video.clone();
        let post = |path: &str, token: &str, members: &str| Request {
            method: "POST",
            path: path.into(),
            token: Some(token.into()),
            body: format!(r#"{{"video_id":"{video}",{members}}}"#),
        };
        let (kind, by, is_on) = match number {
            0 => ("take_down", Restriction::Takedown, true),
            1 | 2 => ("restore", Restriction::Takedown, false),
            3 => ("suspend", Restriction::Suspension, true),
            4 | 5 => ("unsuspend", Restriction::Suspension, false),
            _ => {
                return (
                    post("/v1/reports", &self.viewer.token, r#""category":"spam""#),
                    None,
                );
            }
        };
        let members = format!(r#""kind":"{kind}","reason":"a test""#);
        (
            post("/v1/moderation/actions", token, &members),
            Some(Action::Restrict { video, by, is_on }),
        )
    }

    /// Returns read `number`, modulo [`Subject::PROBES`].
    pub fn probe(&self, number: usize) -> Probe {
        let video = &self.video;
        let author = &self.author.id;
        let viewer = &self.viewer.id;
        let cover = format!("/media/cover/{video}-");
        let cover = cover.as_str();
        let any = "";
        let [play_path, cover_path] = self.media.each_ref().map(|url| {
            let start = url.find("/media/").unwrap_or_default();
            url[start..].to_owned()
        });
        let viewing = Some(&self.viewer.token);
        let guest = None;
        let probes: [_; Self::PROBES] = [
            (viewing, format!("/v1/videos/{video}"), any),
            (viewing, format!("/v1/videos/{video}/comments"), any),
            (viewing, format!("/v1/users/{author}/videos"), cover),
            (viewing, format!("/v1/users/{viewer}/likes"), cover),
            (viewing, "/v1/feeds/latest".into(), cover),
            (guest, "/v1/feeds/latest".into(), cover),
            (viewing, "/v1/feeds/for-you".into(), cover),
            (guest, "/v1/feeds/trending".into(), cover),
            (guest, format!("/v1/users/{author}"), r#""video_count":1,"#),
            (
                viewing,
                format!("/douyin/comment/list/?video_id={video}"),
                r#""status_code":0"#,
            ),
            (
                viewing,
                format!("/douyin/publish/list/?user_id={author}"),
                cover,
            ),
            (
                viewing,
                format!("/douyin/favorite/list/?user_id={viewer}"),
                cover,
            ),
            (viewing, "/douyin/feed/".into(), cover),
            (guest, format!("/v/{video}"), cover),
            (guest, play_path, any),
            (guest, cover_path, any),
        ];
        let (token, path, evidence) = probes[number % Self::PROBES].clone();
        let get = |token: Option<&String>, path| Request {
            method: "GET",
            path,
            token: token.cloned(),
            body: String::new(),
        };
        let is_api = path.starts_with("/v1/") || path.starts_with("/douyin/");
        Probe {
            barrier: (!is_api).then(|| get(guest, format!("/v1/videos/{video}"))),
            video: video.clone(),
            evidence: evidence.to_owned(),
            // Only the first page of a feed is read, and the viewer does not always like the video. A video for friends
            // is hidden from guests, and its URLs expire.
            is_partial: (self.is_for_friends && token.is_none())
                || ["feed", "likes", "favorite"]
                    .iter()
                    .any(|it| path.contains(it)),
            request: get(token, path),
        }
    }
}

impl Probe {
    /// Returns the action to record, given the status and body of a [conclusive](is_conclusive) response.
    pub fn action(&self, response: Option<(u16, &[u8])>) -> Action {
        let is_shown = response.map(|(status, body)| {
            status != 404 && String::from_utf8_lossy(body).contains(&self.evidence)
        });
        Action::ReadVideo {
            video: self.video.clone(),
            route: self.request.path.clone(),
            is_guest: self.request.token.is_none(),
            is_shown: is_shown.filter(|is_shown| *is_shown || !self.is_partial),
        }
    }
}
