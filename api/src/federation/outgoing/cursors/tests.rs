//! Drives the cursors with scripted responses and a simulated time.
use super::*;

/// Each change goes to the inboxes `a` and `b` of each host. All but the first supersede an earlier one.
struct TwoInboxes;

impl Queue for TwoInboxes {
    fn targets(
        &self,
        _: u64,
        host: &str,
        after: Option<&Target>,
    ) -> Result<VecDeque<Target>, Fault> {
        let all = ["a", "b"].map(|name| Target {
            member: None,
            inbox: format!("https://{host}/{name}"),
        });
        Ok(all.into_iter().filter(|it| Some(it) > after).collect())
    }

    fn message(&self, number: u64, target: &Target, _: bool) -> Result<Option<Message>, Fault> {
        Ok(Some(Message {
            number,
            inbox: target.inbox.clone(),
            supersedes: number > 0,
            ..Message::default()
        }))
    }
}

struct Leader {
    cursors: Cursors,
    hosts: Vec<String>,
    now: Instant,
}

impl Leader {
    fn new(hosts: impl IntoIterator<Item = impl Into<String>>, changes: u64) -> Self {
        let now = Instant::now();
        let hosts = hosts.into_iter().map(Into::into).collect();
        let cursors = Cursors::resume(Progress::default(), 0, Timing::default(), now);
        let mut leader = Self {
            cursors,
            hosts,
            now,
        };
        leader.extend(changes);
        leader
    }

    fn extend(&mut self, end: u64) {
        let hosts = self.hosts.iter().map(|it| Ok((it.clone(), 0)));
        self.cursors.extend(end, hosts, self.now).unwrap();
    }

    fn fail_over(&mut self) {
        let stored = self.cursors.progress();
        let end = self.cursors.end;
        self.cursors = Cursors::resume(stored, end, Timing::default(), self.now);
        self.extend(end);
    }

    /// Lets `seconds` pass, and returns all requests that follow, such as `host/a0`. `None` hangs.
    fn run(&mut self, seconds: u64, respond: impl Fn(&str) -> Option<Outcome>) -> Vec<String> {
        self.now += Duration::from_secs(seconds);
        let mut sent = Vec::new();
        while self.cursors.is_due(self.now) {
            let mut started = Vec::new();
            self.cursors
                .plan(&TwoInboxes, self.now, |id, it| started.push((id, it)))
                .unwrap();
            for (id, message) in started {
                let name = format!("{}{}", &message.inbox["https://".len()..], message.number);
                if let Some(outcome) = respond(&name) {
                    self.cursors.finish(&id, outcome, self.now);
                }
                sent.push(name);
            }
        }
        sent
    }
}

fn accept(_: &str) -> Option<Outcome> {
    Some(Outcome::Delivered)
}

fn fail(_: &str) -> Option<Outcome> {
    Some(Outcome::Failed("status 500".to_owned()))
}

fn fail_at_a(name: &str) -> Option<Outcome> {
    if name.contains("/a") {
        fail(name)
    } else {
        accept(name)
    }
}

#[test]
fn a_failing_inbox_delays_no_other_and_catches_up_in_order() {
    let mut leader = Leader::new(["h"], 2);
    assert_eq!(leader.run(0, fail_at_a), ["h/a0", "h/b0", "h/b1"]);
    let stored = leader.cursors.progress();
    for failures in 0..40 {
        assert!(
            leader
                .run((10 << failures).min(6 * 3_600) - 1, accept)
                .is_empty()
        );
        assert_eq!(leader.run(1, fail), ["h/a0"]);
    }
    assert_eq!(
        leader.cursors.progress(),
        stored,
        "retries cost no log entries"
    );
    assert_eq!(leader.run(6 * 3_600, accept), ["h/a0", "h/a1"]);
    assert_eq!(
        (leader.cursors.all.len(), leader.cursors.progress().lowest()),
        (1, 2)
    );
    leader.extend(3);
    assert_eq!(leader.run(0, accept), ["h/a2", "h/b2"]);
}

#[test]
fn a_new_leader_sends_the_rest_and_cannot_overtake_its_predecessor() {
    let mut leader = Leader::new(["h"], 2);
    leader.run(0, fail_at_a);
    leader.fail_over();
    assert_eq!(leader.run(9, accept), ["h/a0"]);
    assert_eq!(leader.run(1, accept), ["h/a1"]);
    leader.fail_over();
    leader.extend(3);
    assert_eq!(leader.run(0, accept), ["h/a2", "h/b2"]);
}

#[test]
fn retry_after_pauses_the_whole_host_for_a_limited_time() {
    let mut leader = Leader::new(["h"], 1);
    let pause = |seconds| Some(Outcome::Throttled(Duration::from_secs(seconds)));
    assert_eq!(leader.run(0, |_| pause(100)), ["h/a0"]);
    assert!(leader.run(99, accept).is_empty());
    assert_eq!(leader.run(1, |_| pause(u64::MAX)), ["h/a0"]);
    assert_eq!(leader.run(6 * 3_600, accept), ["h/a0", "h/b0"]);
}

#[test]
fn rejections_are_skipped_and_401_only_after_some_retries() {
    let mut leader = Leader::new(["h"], 2);
    assert_eq!(
        leader
            .run(0, |_| Some(Outcome::Rejected(String::new())))
            .len(),
        4
    );
    leader.extend(9);
    for _ in 0..=UNAUTHORIZED_RETRIES {
        assert_eq!(leader.cursors.progress().lowest(), 2);
        leader.run(3_600, |_| Some(Outcome::Unauthorized));
    }
    assert_eq!(leader.cursors.progress().lowest(), 9);
}

#[test]
fn a_missing_inbox_is_retried_unless_its_whole_host_would_wait() {
    for (dead, expected) in [(0, 2), (INBOX_CURSORS_MAX, 0)] {
        let mut leader = Leader::new(["h"], 1);
        for number in 0..dead {
            let id = CursorId {
                inbox: Some(number.to_string()),
                ..CursorId::of("h")
            };
            leader.cursors.all.insert(id, Cursor::new(0, leader.now));
        }
        for _ in 0..2 * UNAUTHORIZED_RETRIES {
            leader.run(6 * 3_600, |_| Some(Outcome::NoInbox(404)));
        }
        assert_eq!(leader.run(6 * 3_600, accept).len(), expected);
    }
}

#[test]
fn hanging_hosts_leave_room_for_others() {
    let only_z = |name: &str| name.starts_with('z').then_some(Outcome::Delivered);
    let hosts = |suffix: &'static str| {
        (0..300)
            .map(move |it| format!("h{it}{suffix}"))
            .chain(["z".to_owned()])
    };
    let sent = Leader::new(hosts(".example.com"), 5).run(0, only_z);
    assert_eq!(sent.len(), DOMAIN_REQUESTS_MAX + 10);

    assert_eq!(
        Leader::new(hosts(".com"), 1).run(0, |_| None).len(),
        REQUESTS_MAX
    );
    let mut leader = Leader::new(hosts(".com"), 1);
    leader.run(0, |name| only_z(name).or(fail(name)));
    leader.extend(6);
    assert_eq!(leader.run(10, only_z).len(), RETRIES_MAX + 10);
}

#[test]
fn stored_progress_is_bounded_and_omits_no_delivery() {
    for hosts in [LAGGING_MAX, LAGGING_MAX + 1] {
        let mut leader = Leader::new((0..hosts).map(|it| format!("h{it}")), 1);
        leader.run(0, fail);
        assert_eq!(leader.cursors.progress().lagging.len(), LAGGING_MAX);
        leader.fail_over();
        assert_eq!(leader.run(0, accept).len(), 2 * hosts);
    }
}
