//! Sends GoYin's records to the node, each after the records that it refers to.
//!
//! Every step first queries what the cluster already has, so a second run sends only new records.
use std::io::{IsTerminal as _, stderr};
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use model::account::user::fold_name;
use model::cluster::import::{ImportResult, OldNoun, OldRecord, OldUser, OldVideo};
use model::error::Rejection;
use model::text::is_visible;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};
use unicode_normalization::UnicodeNormalization as _;

use crate::admin::imports::{DigestsRequest, KnownRequest, VideoResponse};
use crate::cli::client;
use crate::import::goyin::{GoyinData, GoyinUser, GoyinVideo, Ordered};
use crate::import::report::{ImportReport, ImportTally};
use crate::import::video_files::VideoFiles;

/// Records per log entry.
const RECORDS: usize = 200;
/// Users per request. Each needs a password hash, which takes about 50 ms.
const USERS: usize = 50;
const VIDEOS: usize = 16;
/// Videos that are uploaded concurrently.
const VIDEOS_PARALLEL: usize = 4;
/// How many names are tried for a user whose name is taken.
const NAMES_MAX: u32 = 100;
/// The maximum length of a name, in characters. Login rejects much longer names.
const NAME_CHARACTERS_MAX: usize = 100;
/// The initial retry delay. It doubles up to the maximum, which leaves time for an election.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(16);

/// One run of the import.
pub(crate) struct Transfer<'a> {
    /// The data directory of the running node.
    pub(crate) node: &'a Path,
    pub(crate) salts: &'a [String],
    pub(crate) files: &'a VideoFiles,
}

impl Transfer<'_> {
    /// Sends all records and returns the report.
    ///
    /// # Errors
    /// When the node or the source of the videos is unavailable for half a minute.
    pub(crate) async fn run(&self, mut data: GoyinData) -> Result<ImportReport> {
        let mut report = ImportReport::default();
        let users = self.users(data.users(), &mut report).await?;
        report.tallies.push(users);
        report.tallies.push(self.videos(data.videos()).await?);
        report.tallies.push(self.records(data.comments()).await?);
        report.tallies.push(self.records(data.likes()).await?);
        let (follows, doubt) = data.follows();
        if let Some(doubt) = doubt {
            report.note(doubt.to_owned());
        }
        report.tallies.push(self.records(follows).await?);
        report.tallies.push(self.records(data.messages()).await?);
        Ok(report)
    }

    async fn records(&self, records: Ordered<OldRecord>) -> Result<ImportTally> {
        let Ordered { rows, mut tally } = records;
        let mut progress = ImportProgress::new(tally.noun(), rows.len());
        for records in rows.chunks(RECORDS) {
            for result in self.send(records).await? {
                tally.add(&result);
            }
            progress.add(records.len());
        }
        Ok(tally)
    }

    async fn users(
        &self,
        users: Ordered<GoyinUser>,
        report: &mut ImportReport,
    ) -> Result<ImportTally> {
        let Ordered { rows, mut tally } = users;
        let mut progress = ImportProgress::new(tally.noun(), rows.len());
        let mut rows = rows.into_iter();
        loop {
            let users: Vec<_> = rows.by_ref().take(USERS).collect();
            if users.is_empty() {
                return Ok(tally);
            }
            let count = users.len();
            let new = self
                .unknown(OldNoun::User, users, |user| user.old, &mut tally)
                .await?;
            let request = DigestsRequest {
                digests: new.iter().map(|user| user.digest.clone()).collect(),
                salts: self.salts.to_vec(),
            };
            let hashes: Vec<String> = self.post_with_retries("/import/digests", &request).await?;
            let new = new.into_iter().zip(hashes).map(|(user, hash)| {
                let new = OldUser {
                    old: user.old,
                    name: usable_name(&user.name),
                    password_hash: hash,
                    registered: user.registered,
                };
                (user.name, new)
            });
            self.name_users(new.collect(), &mut tally, report).await?;
            progress.add(count);
        }
    }

    /// Sends users with their GoYin names. If a name is taken, a number is appended: `ann-2`.
    async fn name_users(
        &self,
        mut users: Vec<(String, OldUser)>,
        tally: &mut ImportTally,
        report: &mut ImportReport,
    ) -> Result<()> {
        for number in 2..=NAMES_MAX {
            let records = users.iter().map(|(_, user)| OldRecord::User(user.clone()));
            let results = self.send(&records.collect::<Vec<_>>()).await?;
            let mut taken = Vec::new();
            for ((name, mut user), result) in users.into_iter().zip(results) {
                if result == ImportResult::Rejected(Rejection::NameTaken) && number < NAMES_MAX {
                    user.name = format!("{}-{number}", usable_name(&name));
                    taken.push((name, user));
                    continue;
                }
                if result == ImportResult::Taken && user.name != name {
                    report.note(format!(
                        "GoYin's user {} with the name {name:?} logs in as {:?} here",
                        user.old, user.name
                    ));
                }
                if let Some(plain) = without_accents(&name)
                    && result == ImportResult::Taken
                {
                    report.note(format!(
                        "GoYin's user {} must log in as {:?} here, with the accents. MySQL ignored them, \
                         and also accepted {plain:?}",
                        user.old, user.name
                    ));
                }
                tally.add(&result);
            }
            users = taken;
            if users.is_empty() {
                break;
            }
        }
        Ok(())
    }

    async fn videos(&self, videos: Ordered<GoyinVideo>) -> Result<ImportTally> {
        let Ordered { rows, mut tally } = videos;
        let mut progress = ImportProgress::new(tally.noun(), rows.len());
        let mut rows = rows.into_iter();
        loop {
            let videos: Vec<_> = rows.by_ref().take(VIDEOS).collect();
            if videos.is_empty() {
                return Ok(tally);
            }
            let count = videos.len();
            let new = self
                .unknown(OldNoun::Video, videos, |video| video.old, &mut tally)
                .await?;
            let new = self.with_author(new, &mut tally).await?;
            let names: Vec<String> = new.iter().map(GoyinVideo::name).collect();
            let stored = stream::iter(new).map(|video| self.store(video));
            let stored: Vec<_> = stored.buffered(VIDEOS_PARALLEL).try_collect().await?;
            let mut records = Vec::new();
            let mut sent = Vec::new();
            for (name, video) in names.into_iter().zip(stored) {
                match video {
                    Ok(record) => {
                        records.push(record);
                        sent.push(name);
                    }
                    Err(reason) => tally.skip_named(&name, &reason),
                }
            }
            for (name, result) in sent.iter().zip(self.send(&records).await?) {
                match result {
                    ImportResult::Rejected(reason) => tally.skip_named(name, &reason.to_string()),
                    result => tally.add(&result),
                }
            }
            progress.add(count);
        }
    }

    /// Returns the videos whose author was imported, so that no file is uploaded needlessly.
    async fn with_author(
        &self,
        videos: Vec<GoyinVideo>,
        tally: &mut ImportTally,
    ) -> Result<Vec<GoyinVideo>> {
        let authors = videos.iter().map(|video| video.author).collect();
        let known = self.known(OldNoun::User, authors).await?;
        let mut rest = Vec::new();
        for (video, is_known) in videos.into_iter().zip(known) {
            if is_known {
                rest.push(video);
            } else {
                tally.skip_named(&video.name(), &Rejection::UserNotFound.to_string());
            }
        }
        Ok(rest)
    }

    /// Uploads the video's file. The inner error reports why the cluster rejected it.
    async fn store(&self, video: GoyinVideo) -> Result<std::result::Result<OldRecord, String>> {
        let mut pause = PAUSE_MIN;
        loop {
            let Some(file) = self.files.read(&video.file).await? else {
                return Ok(Err("its file is missing".to_owned()));
            };
            match client::upload(self.node, "/import/video", file).await {
                Ok(VideoResponse::Rejected(reason)) => return Ok(Err(reason)),
                Ok(VideoResponse::Stored {
                    video: blob,
                    cover,
                    undecided,
                }) => {
                    let old = OldVideo {
                        old: video.old,
                        author: video.author,
                        title: video.title,
                        video: blob,
                        cover,
                        published: video.published,
                    };
                    return Ok(Ok(match undecided {
                        Some(properties) => OldRecord::ExaminedVideo(old, properties),
                        None => OldRecord::Video(old),
                    }));
                }
                Err(error) => pause = pause_after(error, pause).await?,
            }
        }
    }

    /// Returns those of `rows` that were not imported before, and counts the others.
    async fn unknown<T>(
        &self,
        noun: OldNoun,
        rows: Vec<T>,
        id: impl Fn(&T) -> u64,
        tally: &mut ImportTally,
    ) -> Result<Vec<T>> {
        let known = self.known(noun, rows.iter().map(id).collect()).await?;
        let mut new = Vec::new();
        for (row, is_known) in rows.into_iter().zip(known) {
            if is_known {
                tally.add(&ImportResult::Known);
            } else {
                new.push(row);
            }
        }
        Ok(new)
    }

    /// Queries which of these old ids were already imported.
    async fn known(&self, noun: OldNoun, old: Vec<u64>) -> Result<Vec<bool>> {
        let request = KnownRequest { noun, old };
        self.post_with_retries("/import/known", &request).await
    }

    /// Writes records to the log. Sending a record twice has no further effect.
    async fn send(&self, records: &[OldRecord]) -> Result<Vec<ImportResult>> {
        if records.is_empty() {
            return Ok(Vec::new());
        }
        self.post_with_retries("/import", &records).await
    }

    async fn post_with_retries<A: Serialize, T: DeserializeOwned>(
        &self,
        path: &str,
        body: &A,
    ) -> Result<T> {
        let mut pause = PAUSE_MIN;
        loop {
            match client::post(self.node, path, body).await {
                Ok(response) => return Ok(response),
                Err(error) => pause = pause_after(error, pause).await?,
            }
        }
    }
}

/// Waits before a retry, and returns the next delay. Returns the error once the delay exceeds the maximum.
async fn pause_after(error: anyhow::Error, pause: Duration) -> Result<Duration> {
    if pause > PAUSE_MAX {
        return Err(error.context(
            "the import was interrupted. Imported records are kept: run the same command again to resume",
        ));
    }
    eprintln!(
        "retrying in {} s: {}",
        pause.as_secs(),
        crate::cli::output::error_text(&error)
    );
    sleep(pause).await;
    Ok(2 * pause)
}

/// Returns a name that can be used to log in: trimmed and truncated.
fn usable_name(name: &str) -> String {
    let name: String = crate::import::goyin::line(name)
        .chars()
        .take(NAME_CHARACTERS_MAX)
        .collect();
    if is_visible(&name) {
        return name.trim_end().to_owned();
    }
    "user".to_owned()
}

/// Returns a spelling without accents that logged in at GoYin, but does not here; `None` if there is none.
///
/// MySQL's default collation (`utf8mb4_0900_ai_ci`) ignores case and accents. yin ignores only case.
fn without_accents(name: &str) -> Option<String> {
    // Latin, Greek and Cyrillic accents, Hebrew and Arabic vowel points, and the voicing marks of kana.
    let is_accent = |character: &char| matches!(character, '\u{300}'..='\u{36f}' | '\u{5b0}'..='\u{5bc}' | '\u{64b}'..='\u{652}' | '\u{3099}'..='\u{309a}');
    let folded = fold_name(name);
    let mut plain = String::new();
    for character in folded.chars() {
        match character {
            // The collation takes this as a letter of its own.
            'й' => plain.push(character),
            // Unicode does not decompose these, but the collation does.
            'æ' => plain.push_str("ae"),
            'œ' => plain.push_str("oe"),
            'ø' => plain.push('o'),
            'đ' | 'ð' => plain.push('d'),
            'ħ' => plain.push('h'),
            'ł' => plain.push('l'),
            _ => plain.extend(character.nfd().filter(|part| !is_accent(part)).nfc()),
        }
    }
    (plain != folded).then_some(plain)
}

/// Prints progress: on one line on a terminal, and otherwise as a new line every ten seconds.
struct ImportProgress {
    noun: &'static str,
    total: usize,
    done: usize,
    printed: Instant,
}

impl ImportProgress {
    fn new(noun: &'static str, total: usize) -> Self {
        let printed = Instant::now();
        let progress = Self {
            noun,
            total,
            done: 0,
            printed,
        };
        progress.print();
        progress
    }

    fn add(&mut self, count: usize) {
        self.done += count;
        let rest = if stderr().is_terminal() { 1 } else { 10 };
        if self.printed.elapsed() >= Duration::from_secs(rest) {
            self.printed = Instant::now();
            self.print();
        }
    }

    fn print(&self) {
        let Self {
            noun, total, done, ..
        } = self;
        if stderr().is_terminal() {
            eprint!("\r\x1b[2K{noun}: {done} of {total}");
        } else {
            eprintln!("{noun}: {done} of {total}");
        }
    }
}

impl Drop for ImportProgress {
    fn drop(&mut self) {
        self.print();
        if stderr().is_terminal() {
            eprintln!();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{usable_name, without_accents};

    #[test]
    fn names_whose_accents_mysql_ignored_are_found() {
        for (name, plain) in [
            ("José", "jose"),
            ("Jose\u{301}", "jose"),
            ("Đặng", "dang"),
            ("Søren", "soren"),
            ("Алёна", "алена"),
        ] {
            assert_eq!(without_accents(name).as_deref(), Some(plain));
        }
        for name in ["Bob", "Straße", "ａｎｎ", "李雷", "민준", "Андрей", "किरण"]
        {
            assert_eq!(without_accents(name), None, "{name}");
        }
    }

    #[test]
    fn a_name_can_be_typed_at_a_login() {
        for (name, usable) in [
            ("ann ", "ann"),
            ("\u{200b}", "user"),
            ("", "user"),
            ("李雷", "李雷"),
        ] {
            assert_eq!(usable_name(name), usable);
        }
        assert_eq!(usable_name(&"a".repeat(191)).len(), 100);
    }
}
