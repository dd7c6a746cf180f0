//! The sample remixes: a duet and a reused sound. The nodes render them in the background.
use std::path::Path;

use anyhow::Context;
use reqwest::Method;

use super::{PEOPLE, list, login, text};
use crate::http::Api;

struct Remix {
    kind: &'static str,
    author: &'static str,
    title: &'static str,
    /// The author's own part, in the folder of the clips.
    file: &'static str,
    /// The author and the title of a video in the catalog.
    source: (&'static str, &'static str),
}

const REMIXES: [Remix; 2] = [
    Remix {
        kind: "sound",
        author: PEOPLE[4],
        title: "Mountains, with the sound of the city #mountains",
        file: "mountains2.mp4",
        source: (PEOPLE[5], "City lights #travel"),
    },
    Remix {
        kind: "duet",
        author: PEOPLE[3],
        title: "Luna applies as the second apprentice #cats",
        file: "cats2.mp4",
        source: (PEOPLE[0], "Mochi has an apprentice #cats"),
    },
];

/// Uploads the remixes that are missing and whose sources exist, without waiting until they are ready. Returns false if
/// the site offers no remixes, as without ffmpeg.
pub(crate) async fn add(api: &Api, clips: &Path) -> anyhow::Result<bool> {
    let site = api.send(Method::GET, "/v1/site", None, &[]).await?;
    if !list(&site, "features").iter().any(|it| it == "remixes") {
        return Ok(false);
    }
    let [sound, duet] = REMIXES.each_ref().map(|it| it.add(api, clips));
    tokio::try_join!(Box::pin(sound), Box::pin(duet))?;
    Ok(true)
}

impl Remix {
    async fn add(&self, api: &Api, clips: &Path) -> anyhow::Result<()> {
        let author = login(api, self.author).await?;
        let (source_author, source_title) = self.source;
        let source = find(api, &author.token, source_author, source_title).await?;
        let existing = find(api, &author.token, self.author, self.title).await?;
        let (Some(source), None) = (source, existing) else {
            return Ok(());
        };
        // A reused sound replaces that of the own part.
        let own_volume = if self.kind == "sound" { "0" } else { "50" };
        let fields = [
            ("title", self.title),
            ("remix_of", &source),
            ("remix_kind", self.kind),
            ("own_volume", own_volume),
            ("remixes_enabled", "true"),
        ];
        let fields = fields.map(|(name, value)| (name, value.to_owned()));
        let file = std::fs::read(clips.join(self.file)).context(self.file)?;
        api.publish(&author.token, &fields, &file).await
    }
}

/// Returns the id of a user's video with this title. An author also finds those that are processing.
async fn find(api: &Api, token: &str, name: &str, title: &str) -> anyhow::Result<Option<String>> {
    let users = api.read(&format!("/v1/users?name={name}"), token).await?;
    let Some(user) = list(&users, "items").first() else {
        return Ok(None);
    };
    let path = format!("/v1/users/{}/videos?limit=100", text(user, "id"));
    let page = api.read(&path, token).await?;
    let video = list(&page, "items").iter().find(|it| it["title"] == title);
    Ok(video.map(|it| text(it, "id").to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_source_is_in_the_catalog() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("clips");
        let clips = crate::catalog::read(&folder, None).unwrap();
        for remix in REMIXES {
            let mut known = clips.iter().map(|it| (&*it.author, &*it.title));
            assert!(known.any(|it| it == remix.source), "{}", remix.title);
            assert!(folder.join(remix.file).is_file(), "{}", remix.title);
        }
    }
}
