//! Scenarios: each operation is one user action through the public API.
//!
//! Every write must change data, because a repeated like would cost the server nothing. Users and videos are therefore
//! paired in sequence. When all pairs are used, the likes are removed in the same order, and the cycle repeats.
use http::{HeaderValue, Method};

use crate::client::{ApiRequest, Client, Consistency};
use crate::error::LoadError;
use crate::world::{PASSWORD, User, World};

/// One kind of operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// Likes spread over all videos except the hot one.
    Like,
    /// Likes of one single video.
    LikeHot,
    /// Like [`Self::Like`], through `/v1`.
    LikeV1,
    Follow,
    Comment,
    /// Sends a message and polls for it as the receiver: two requests.
    Chat,
    /// Sends a message while the receiver's poll waits at another node; ends when the poll has it.
    ChatWait,
    /// A new user registers and logs in: two password hashes.
    Register,
    /// A registered user logs in.
    Login,
    /// The newest page of the feed, anonymous.
    Feed,
    /// The same page for a user; the client sends its position back.
    FeedViewer,
    /// The same page for a user without a session position, as existing apps request it.
    FeedRoaming,
    /// Like [`Self::FeedViewer`], through `/v1`.
    FeedV1,
    /// The first page of "Latest" as the web app requests it: for a user, and compressed.
    Latest,
    /// The same for "For you".
    ForYou,
    /// The same for a search of videos, by a common word and a number.
    Search,
    /// A user's own profile; the client sends its position.
    Read,
    /// The same without a position. Each token is used at all nodes.
    ReadRoaming,
    /// The same, but each token stays with one connection, as that of an existing app does.
    ReadStaying,
    /// The same, with local consistency.
    ReadLocal,
    /// The same, with linearizable consistency.
    ReadLinearizable,
    /// The same, through `/v1`.
    ReadLinearizableV1,
    Publish,
    /// Downloads a whole video.
    Media,
}

impl Scenario {
    /// All scenarios for a cluster, in the order of the report.
    pub const ALL: [Self; 24] = [
        Self::Like,
        Self::LikeHot,
        Self::LikeV1,
        Self::Follow,
        Self::Comment,
        Self::Chat,
        Self::ChatWait,
        Self::Register,
        Self::Login,
        Self::Feed,
        Self::FeedViewer,
        Self::FeedRoaming,
        Self::FeedV1,
        Self::Latest,
        Self::ForYou,
        Self::Search,
        Self::Read,
        Self::ReadRoaming,
        Self::ReadStaying,
        Self::ReadLocal,
        Self::ReadLinearizable,
        Self::ReadLinearizableV1,
        Self::Publish,
        Self::Media,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Like => "like",
            Self::LikeHot => "like-hot",
            Self::LikeV1 => "like-v1",
            Self::Follow => "follow",
            Self::Comment => "comment",
            Self::Chat => "chat",
            Self::ChatWait => "chat-wait",
            Self::Register => "register",
            Self::Login => "login",
            Self::Feed => "feed",
            Self::FeedViewer => "feed-viewer",
            Self::FeedRoaming => "feed-roaming",
            Self::FeedV1 => "feed-v1",
            Self::Latest => "latest",
            Self::ForYou => "for-you",
            Self::Search => "search",
            Self::Read => "read",
            Self::ReadRoaming => "read-roaming",
            Self::ReadStaying => "read-staying",
            Self::ReadLocal => "read-local",
            Self::ReadLinearizable => "read-linearizable",
            Self::ReadLinearizableV1 => "read-linearizable-v1",
            Self::Publish => "publish",
            Self::Media => "media",
        }
    }

    /// Whether the scenario needs a second connection.
    pub(crate) fn takes_two(self) -> bool {
        self == Self::ChatWait
    }

    /// Returns the scenario of [`Self::ALL`] with this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }

    /// Does one operation.
    pub async fn perform(self, world: &World, client: &mut Client) -> Result<(), LoadError> {
        match self {
            Self::Like => like(world, client).await,
            Self::LikeHot => like_hot(world, client).await,
            Self::LikeV1 => like_v1(world, client).await,
            Self::Follow => follow(world, client).await,
            Self::Comment => comment(world, client).await,
            Self::Chat => chat(world, client).await,
            Self::ChatWait => chat_wait(world, client).await,
            Self::Register => register(world, client).await,
            Self::Login => {
                let name = world.login_name(client.rng.next_u64());
                login(client, name).await
            }
            Self::Feed => feed(client, None, Consistency::Default).await,
            Self::FeedViewer => feed(client, Some(world), Consistency::Position).await,
            Self::FeedRoaming => feed(client, Some(world), Consistency::Default).await,
            Self::FeedV1 => feed_v1(world, client).await,
            Self::Latest => browse(world, client, "/v1/feeds/latest").await,
            Self::ForYou => browse(world, client, "/v1/feeds/for-you?limit=10").await,
            Self::Search => {
                let number = client.rng.index(world.video_count());
                browse(
                    world,
                    client,
                    &format!("/v1/search/videos?q=video+{number}"),
                )
                .await
            }
            Self::Read => read(world, client, Consistency::Position).await,
            Self::ReadRoaming => read(world, client, Consistency::Default).await,
            Self::ReadStaying => {
                profile(world.user(client.index), client, Consistency::Default).await
            }
            Self::ReadLocal => read(world, client, Consistency::Local).await,
            Self::ReadLinearizable => read(world, client, Consistency::Linearizable).await,
            Self::ReadLinearizableV1 => read_v1(world, client).await,
            Self::Publish => publish(world, client).await,
            Self::Media => {
                let path = world.any_video(&mut client.rng).path.clone();
                client.send(ApiRequest::get(path).plain()).await.map(drop)
            }
        }
    }
}

async fn post(client: &mut Client, path: String) -> Result<(), LoadError> {
    client.send(ApiRequest::post(path)).await.map(drop)
}

async fn like(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let (user, video, action) = world.next_like();
    let path = like_path(user, video, action);
    post(client, path).await
}

async fn like_hot(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let (user, video, action) = world.next_hot_like();
    let path = like_path(user, video, action);
    post(client, path).await
}

pub(crate) fn like_path(user: &User, video: i64, action: u8) -> String {
    let token = &user.token;
    format!("/douyin/favorite/action/?token={token}&video_id={video}&action_type={action}")
}

async fn follow(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let (user, whom, action) = world.next_follow();
    let token = &user.token;
    let path =
        format!("/douyin/relation/action/?token={token}&to_user_id={whom}&action_type={action}");
    post(client, path).await
}

async fn comment(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let token = &world.any_user(&mut client.rng).token;
    let video = world.any_video(&mut client.rng).id;
    let word = client.rng.next_u64();
    let path = format!(
        "/douyin/comment/action/?token={token}&video_id={video}&action_type=1\
         &comment_text=what+a+clip+{word}"
    );
    post(client, path).await
}

/// Sender and receiver of a chat. Each connection has its own pair, if there are enough users.
struct ChatPair<'a> {
    sender: &'a User,
    receiver: &'a User,
    word: u64,
}

impl<'a> ChatPair<'a> {
    fn new(world: &'a World, client: &mut Client) -> Self {
        Self {
            sender: world.user(client.index * 2),
            receiver: world.user(client.index * 2 + 1),
            word: client.rng.next_u64(),
        }
    }

    fn message(&self) -> ApiRequest {
        ApiRequest::post(format!(
            "/douyin/message/action/?token={}&to_user_id={}&action_type=1&content=hello+{}",
            self.sender.token, self.receiver.id, self.word
        ))
    }

    /// Requests messages newer than `last`; the server may wait up to `wait_ms` for one.
    fn poll(&self, last: i64, wait_ms: u64) -> ApiRequest {
        let token = &self.receiver.token;
        let peer = self.sender.id;
        let wait = match wait_ms {
            0 => String::new(),
            wait_ms => format!("&wait_ms={wait_ms}"),
        };
        let path = format!(
            "/douyin/message/chat/?token={token}&to_user_id={peer}&pre_msg_time={last}{wait}"
        );
        ApiRequest::get(path).kept()
    }

    /// Returns the time stamp of the last message in a response. The response must contain this talk's
    /// message.
    fn last_with_this(&self, response: &[u8]) -> Result<i64, LoadError> {
        let text = std::str::from_utf8(response).map_err(|_| LoadError::Wrong("invalid UTF-8"))?;
        if !text.contains(&format!("hello {}", self.word)) {
            return Err(LoadError::Wrong("the poll omits an acknowledged message"));
        }
        last_number(text, STAMP).ok_or(LoadError::Wrong("a message has no timestamp"))
    }
}

/// The JSON key in front of a message's time stamp.
const STAMP: &str = "\"create_time\":";

async fn chat(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let talk = ChatPair::new(world, client);
    client.send(talk.message()).await?;
    let response = client.send(talk.poll(client.last_message, 0)).await?;
    client.last_message = talk.last_with_this(&response)?;
    Ok(())
}

/// Longer than any delivery takes.
const WAIT_MS: u64 = 10_000;

async fn chat_wait(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let talk = ChatPair::new(world, client);
    let mut other = client
        .other
        .take()
        .ok_or(LoadError::Wrong("no user is available to poll"))?;
    let delivered = deliver(&talk, client, &mut other).await;
    client.other = Some(other);
    delivered
}

async fn deliver(
    talk: &ChatPair<'_>,
    client: &mut Client,
    other: &mut Client,
) -> Result<(), LoadError> {
    if other.last_message == 0 {
        // Messages of earlier runs must not end the wait.
        let before = other.send(talk.poll(0, 0)).await?;
        let before = String::from_utf8_lossy(&before);
        other.last_message = last_number(&before, STAMP).unwrap_or(1);
    }
    let poll = other.send(talk.poll(other.last_message, WAIT_MS));
    // `join!` starts with the poll, so that is sent before the message.
    let (response, sent) = tokio::join!(poll, client.send(talk.message()));
    sent?;
    other.last_message = talk.last_with_this(&response?)?;
    Ok(())
}

async fn register(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let name = world.next_name();
    sign_up(client, &name).await?;
    login(client, &name).await
}

pub(crate) async fn sign_up(client: &mut Client, name: &str) -> Result<User, LoadError> {
    let path = format!("/douyin/user/register/?username={name}&password={PASSWORD}");
    let body = client.send(ApiRequest::post(path).kept()).await?;
    let body: serde_json::Value =
        serde_json::from_slice(&body).map_err(|_| LoadError::Wrong("invalid JSON"))?;
    match (body["user_id"].as_i64(), body["token"].as_str()) {
        (Some(id), Some(token)) => Ok(User {
            id,
            name: name.to_owned(),
            token: token.to_owned(),
        }),
        (Some(_) | None, _) => Err(LoadError::Wrong("the registration returned no id or token")),
    }
}

async fn login(client: &mut Client, name: &str) -> Result<(), LoadError> {
    let path = format!("/douyin/user/login/?username={name}&password={PASSWORD}");
    post(client, path).await
}

async fn feed(
    client: &mut Client,
    world: Option<&World>,
    fresh: Consistency,
) -> Result<(), LoadError> {
    let path = match world {
        None => "/douyin/feed/".to_owned(),
        Some(world) => {
            let token = &world.any_user(&mut client.rng).token;
            format!("/douyin/feed/?token={token}")
        }
    };
    client
        .send(ApiRequest::get(path).fresh(fresh))
        .await
        .map(drop)
}

pub(crate) fn v1(user: &User, method: Method, path: String) -> Result<ApiRequest, LoadError> {
    let authorization = HeaderValue::try_from(format!("Bearer {}", user.token))
        .map_err(|_| LoadError::Wrong("the token is not a valid header value"))?;
    Ok(ApiRequest {
        method,
        authorization: Some(authorization),
        ..ApiRequest::get(path).plain()
    })
}

async fn like_v1(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let (user, video, action) = world.next_like();
    let method = if action == 1 {
        Method::PUT
    } else {
        Method::DELETE
    };
    let request = v1(user, method, format!("/v1/videos/{video}/like"))?;
    client.send(request).await.map(drop)
}

/// Requests 30 videos, as many as a page of the Douyin feed has.
async fn feed_v1(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let user = world.any_user(&mut client.rng);
    let request = v1(user, Method::GET, "/v1/feeds/latest?limit=30".to_owned())?;
    client
        .send(request.fresh(Consistency::Position))
        .await
        .map(drop)
}

/// Requests a page as a logged-in user's browser does.
async fn browse(world: &World, client: &mut Client, path: &str) -> Result<(), LoadError> {
    let user = world.any_user(&mut client.rng);
    let request = ApiRequest {
        accepts_compression: true,
        fresh: Consistency::Position,
        ..v1(user, Method::GET, path.to_owned())?
    };
    client.send(request).await.map(drop)
}

async fn read_v1(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let user = world.any_user(&mut client.rng);
    let request = v1(user, Method::GET, format!("/v1/users/{}", user.id))?;
    client
        .send(request.fresh(Consistency::Linearizable))
        .await
        .map(drop)
}

async fn read(world: &World, client: &mut Client, fresh: Consistency) -> Result<(), LoadError> {
    profile(world.any_user(&mut client.rng), client, fresh).await
}

async fn profile(user: &User, client: &mut Client, fresh: Consistency) -> Result<(), LoadError> {
    let path = format!("/douyin/user/?user_id={}&token={}", user.id, user.token);
    client
        .send(ApiRequest::get(path).fresh(fresh))
        .await
        .map(drop)
}

async fn publish(world: &World, client: &mut Client) -> Result<(), LoadError> {
    let request = world.publish(world.any_user(&mut client.rng));
    client.send(request).await.map(drop)
}

/// Returns the number after the last `name` in the text.
fn last_number(text: &str, name: &str) -> Option<i64> {
    let (_, rest) = text.rsplit_once(name)?;
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    rest[..digits].parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_again() {
        for scenario in Scenario::ALL {
            assert_eq!(Scenario::parse(scenario.name()), Some(scenario));
        }
        assert_eq!(Scenario::parse("nothing"), None);
    }

    #[test]
    fn the_last_number_is_taken() {
        let text = r#"[{"create_time":17},{"create_time":23}]"#;
        assert_eq!(last_number(text, "\"create_time\":"), Some(23));
        assert_eq!(last_number("[]", "\"create_time\":"), None);
    }
}
