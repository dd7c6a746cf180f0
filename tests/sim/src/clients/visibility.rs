//! Deletes videos and accounts, blocks and unfollows users, and changes audiences, while other clients read those videos.
use std::time::Duration;

use checkers::history::{Action, Restriction};
use checkers::visibility::requests::{Account, Probe, Request, Subject, is_conclusive};
use http::Method;
use http_body_util::Full;
use raft::interface::Proposal;

use super::stage::{proposal, token_hash};
use super::{CONSISTENCY, Client, Freshness, OUTCOME, Reply, header};
use crate::endpoints::CallResult;
use crate::host::CLUSTER;

const PASSWORD: &str = "a-long-secret";
/// The average number of changes to one video.
const CHANGES: u64 = 8;
const CHANGES_PER_STEP: usize = 4;
/// The number of videos that the final reads cover.
const LAST_SUBJECTS: usize = 3;

impl Client {
    /// Makes a few changes at `node`. Each is followed at once by a read at any node.
    pub(super) async fn restrict(&mut self, node: u64) {
        for _ in 0..CHANGES_PER_STEP {
            self.change_subject(node).await;
            let other = self.rng.pick(&self.context.endpoints.nodes()).copied();
            self.read_subject(other.unwrap_or(node)).await;
        }
    }

    /// Changes the newest subject, or creates the next one.
    async fn change_subject(&mut self, node: u64) {
        let newest = self.context.subjects.lock().last().cloned();
        let Some(subject) = newest.filter(|_| self.rng.below(CHANGES) > 0) else {
            let created = self.create_subject(node).await;
            return self.context.subjects.lock().extend(created);
        };
        let (request, action) = subject.change(self.rng.index(Subject::CHANGES));
        let is_deletion = matches!(
            action,
            Some(Action::Restrict {
                by: Restriction::Deletion,
                ..
            })
        );
        let record = &self.context.record;
        let begun = action.map(|action| record.begin(node, action));
        let heard = self.send(node, &request).await;
        let Some(begun) = begun else {
            return;
        };
        match heard {
            CallResult::HttpResponse(response) if response.status.is_success() => {
                self.context
                    .watch
                    .count(|it| it.deletions += u64::from(is_deletion));
                record.ok(begun);
            }
            CallResult::HttpResponse(response)
                if header(&response.headers, OUTCOME) == Some("not_applied") =>
            {
                record.fail(begun);
            }
            CallResult::Rejected => record.fail(begun),
            CallResult::HttpResponse(_) | CallResult::Nothing => record.unknown(begun),
        }
    }

    /// Reads the newest subject, or sometimes an older one, in one way.
    pub(super) async fn read_subject(&mut self, node: u64) {
        let subject = {
            let subjects = self.context.subjects.lock();
            match self.rng.below(4) {
                0 => self.rng.pick(&subjects).cloned(),
                _ => subjects.last().cloned(),
            }
        };
        if let Some(subject) = subject {
            let probe = subject.probe(self.rng.index(Subject::PROBES));
            self.probe(node, &probe).await;
        }
    }

    /// Reads the newest subjects in every way.
    pub(super) async fn read_subjects(&self, node: u64) {
        let subjects = self.context.subjects.lock().clone();
        for subject in subjects.iter().rev().take(LAST_SUBJECTS) {
            for number in 0..Subject::PROBES {
                self.probe(node, &subject.probe(number)).await;
            }
        }
    }

    async fn probe(&self, node: u64, probe: &Probe) {
        let mut action = probe.action(None);
        let begun = self.context.record.begin(node, action.clone());
        for request in probe.barrier.iter().chain([&probe.request]) {
            match self.send(node, request).await {
                CallResult::HttpResponse(response) if is_conclusive(response.status.as_u16()) => {
                    action = probe.action(Some((response.status.as_u16(), &response.body)));
                }
                _ => return self.context.record.fail(begun),
            }
        }
        self.context.record.ok_with(begun, action);
    }

    /// Registers an author and a viewer, who likes the author's video. Returns `None` if a step fails.
    async fn create_subject(&mut self, node: u64) -> Option<Subject> {
        let author = self.account(node).await?;
        let viewer = self.account(node).await?;
        let folder = format!("{CLUSTER}/");
        let title = self.text();
        let operation = self.context.upload(&folder, &title).await.ok()?;
        let publish = Proposal {
            actor: token_hash(&author.token).ok(),
            ..proposal(&mut self.rng, operation)
        };
        self.propose(node, publish).await?.ok()?;
        let list = format!("/douyin/publish/list/?user_id={}", author.id);
        let Reply::Done(body) = self
            .send_request(node, Method::GET, &list, Freshness::Newest)
            .await
        else {
            return None;
        };
        let video = body["video_list"].get(0)?;
        let subject = Subject {
            video: video["id"].to_string(),
            author,
            password: PASSWORD,
            viewer,
            media: [video["play_url"].as_str()?, video["cover_url"].as_str()?].map(str::to_owned),
            is_for_friends: false,
        };
        self.send(node, &subject.change(Subject::LIKE).0).await;
        if self.rng.below(4) == 0 {
            return self.share_with_friends(node, subject).await;
        }
        Some(subject)
    }

    /// Returns `None` if a step fails, as the first does during an upgrade.
    async fn share_with_friends(&self, node: u64, subject: Subject) -> Option<Subject> {
        let mut last = None;
        for request in subject.share_with_friends() {
            match self.send(node, &request).await {
                CallResult::HttpResponse(response) if response.status.is_success() => {
                    last = Some(response);
                }
                _ => return None,
            }
        }
        let video: serde_json::Value =
            serde_json::from_slice(&last?.body).expect("a video is JSON");
        let url = |name: &str| video[name].as_str().map(str::to_owned);
        Some(Subject {
            media: [url("play_url")?, url("cover_url")?],
            is_for_friends: true,
            ..subject
        })
    }

    async fn account(&mut self, node: u64) -> Option<Account> {
        let name = self.text();
        let path = format!("/douyin/user/register/?username=s{name}&password={PASSWORD}");
        let Reply::Done(body) = self
            .send_request(node, Method::POST, &path, Freshness::Newest)
            .await
        else {
            return None;
        };
        Some(Account {
            id: body["user_id"].to_string(),
            token: body["token"].as_str()?.to_owned(),
        })
    }

    pub(super) async fn send(&self, node: u64, request: &Request) -> CallResult {
        let mut builder = http::Request::builder()
            .method(request.method)
            .uri(&request.path)
            .header("host", "yin.test")
            .header(CONSISTENCY, "linearizable");
        if let Some(token) = &request.token {
            builder = builder.header("authorization", format!("Bearer {token}"));
        }
        let request = builder.body(Full::from(request.body.clone()));
        let request = request.expect("the workload's requests are well formed");
        let timeout = Duration::from_millis(self.context.run_config.write_timeout_ms + 1_000);
        self.context
            .endpoints
            .send_request(node, request, timeout)
            .await
    }
}
