//! Adds private accounts, blocks, bookmarks and descriptions to a world.
//!
//! A node skips the read of a key that is greater than all stored keys of its kind. Without this data, requests
//! would therefore cost less than on a real site. The private accounts and their videos have the highest ids, and
//! no scenario refers to them, so no measured request is rejected.
use http::{HeaderValue, Method};
use serde_json::{Value, json};

use super::{Loader, User, World, published, runtime};
use crate::client::{ApiRequest, Client, Node};
use crate::error::LoadError;
use crate::scenario::{sign_up, v1};

const PRIVATE_ACCOUNTS: usize = 2;
/// One in this many users blocks an account, bookmarks a video and describes their own videos.
const USER_STEP: usize = 5;
const CONNECTIONS: usize = 16;

impl World {
    /// Adds private accounts, blocks, bookmarks and descriptions through `/v1`. Blocks until done.
    ///
    /// # Errors
    /// When a request fails.
    pub fn add_extras(&self, nodes: &[Node]) -> Result<(), LoadError> {
        let runtime = runtime()?;
        let loader = Loader {
            nodes,
            connections: CONNECTIONS,
        };
        let private = loader.each(PRIVATE_ACCOUNTS, &self.done, async |client, _| {
            let user = sign_up(client, &self.next_name()).await?;
            let privacy = json!({ "private": true });
            patch(client, &user, "/v1/me/privacy".to_owned(), &privacy).await?;
            client.send(self.publish(&user)).await?;
            self.bookmark_and_describe(client, &user).await?;
            Ok(user)
        });
        let private = runtime.block_on(private)?;
        let count = self.users.len().div_ceil(USER_STEP);
        let others = loader.each(count, &self.done, async |client, number| {
            let user = &self.users[number * USER_STEP];
            let blocked = private[number % private.len()].id;
            let block = v1(user, Method::PUT, format!("/v1/users/{blocked}/block"))?;
            client.send(block).await?;
            self.bookmark_and_describe(client, user).await
        });
        runtime.block_on(others).map(drop)
    }

    async fn bookmark_and_describe(
        &self,
        client: &mut Client,
        user: &User,
    ) -> Result<(), LoadError> {
        let video = self.any_video(&mut client.rng).id;
        let bookmark = v1(user, Method::PUT, format!("/v1/videos/{video}/bookmark"))?;
        client.send(bookmark).await?;
        for video in published(client, user).await? {
            let id = video.id;
            let text = format!("Where and how video {id} was made, and who helped to make it.");
            let changes = json!({ "description": text });
            patch(client, user, format!("/v1/videos/{id}"), &changes).await?;
        }
        Ok(())
    }
}

async fn patch(
    client: &mut Client,
    user: &User,
    path: String,
    changes: &Value,
) -> Result<(), LoadError> {
    let request = ApiRequest {
        content_type: Some(HeaderValue::from_static("application/json")),
        body: changes.to_string().into(),
        ..v1(user, Method::PATCH, path)?
    };
    client.send(request).await.map(drop)
}
