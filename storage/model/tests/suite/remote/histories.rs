//! Compares random activities and moderation with a reference model of each account.
use std::collections::{BTreeMap, BTreeSet};

use harness::rng::Rng;
use model::privacy::block::SetBlock;
use model::social::relation;

use super::*;

#[derive(Default)]
struct Account {
    follows: bool,
    likes: bool,
    blocks: bool,
    is_blocked: bool,
    is_suspended: bool,
    is_suspended_there: bool,
    is_deleted: bool,
    notes: BTreeSet<String>,
    used_ids: BTreeSet<String>,
    /// Counts the `Undo` activities of each kind, so that the next activity has a new id.
    undone: BTreeMap<&'static str, u32>,
}

impl Account {
    fn step(&mut self, site: &mut Site, address: &str, rng: &mut Rng) {
        let may_act = !(self.blocks || self.is_blocked || self.is_suspended || self.is_deleted);
        let is_on = rng.below(3) == 0;
        let label = rng.below(4).to_string();
        let form = rng.index(3);
        let undone = &mut self.undone;
        let mut set = |kind: &'static str, relation: Relation, is_on: bool| {
            let count = undone.entry(kind).or_default();
            let id = &format!("{kind}{count}");
            *count += u32::from(!is_on);
            let undo = [
                undo(id, relation.clone()),
                Activity::UndoId(id.clone()),
                Activity::Undo(relation.clone()),
            ];
            if is_on {
                add(id, relation)
            } else {
                undo[form].clone()
            }
        };
        let activity = match (rng.below(14), site.user(address)) {
            (0 | 1, _) => {
                self.follows = !is_on && (self.follows || may_act);
                set("f", Relation::Follow(site.mei), !is_on)
            }
            (2 | 3, _) => {
                self.likes = !is_on && (self.likes || may_act);
                set("l", Relation::Like(Post::Video(site.video)), !is_on)
            }
            (4, _) => {
                self.blocks = is_on;
                self.follows = self.follows && !is_on;
                set("b", Relation::Block(site.mei), is_on)
            }
            (5, Some(user)) => {
                self.is_blocked = is_on;
                self.follows = self.follows && !is_on;
                return site.run("mei", SetBlock { user, is_on });
            }
            (6, Some(user)) if is_on != self.is_suspended => {
                self.is_suspended = is_on;
                let measure = [Measure::Unsuspend, Measure::Suspend(None)][usize::from(is_on)];
                return site.run("", decision(Subject::User(user), measure));
            }
            (7, Some(_)) if is_on => {
                *self = Self {
                    is_deleted: true,
                    ..Self::default()
                };
                Activity::DeleteActor
            }
            (13, Some(_)) => {
                self.is_suspended_there = is_on;
                Activity::UpdateActor
            }
            (8 | 9, _) => {
                self.notes.remove(&label);
                Activity::Delete(note(address, &label).id)
            }
            _ => {
                if may_act && self.used_ids.insert(label.clone()) {
                    self.notes.insert(label.clone());
                }
                reply(Post::Video(site.video), address, &label)
            }
        };
        let mut receive = from(address, activity);
        receive.document.as_mut().unwrap().is_suspended = self.is_suspended_there;
        site.receive(receive);
        site.purge();
    }

    fn compare(&self, site: &Site, address: &str) {
        let view = &site.world.memory;
        let is_shown = !self.is_suspended && !self.is_suspended_there;
        let followers = relation::followers(view, None, site.mei, None, 9)
            .unwrap()
            .unwrap();
        assert_eq!(
            followers.iter().any(|it| it.name == address),
            self.follows && is_shown
        );
        let inboxes =
            remote::follower_inboxes(view, site.mei, &remote::host_of(&url(address))).unwrap();
        assert_eq!(
            inboxes.contains(&(url(address) + "/inbox")),
            self.follows && !self.is_suspended
        );
        let video = site.video;
        let user = site.user(address).unwrap_or(UserId(0));
        assert_eq!(view.has(&key::Favorite { video, user }), Ok(self.likes));
        let own = site
            .comments()
            .into_iter()
            .filter(|it| it.author.name == address);
        let expected = self.notes.iter().filter(|_| is_shown).cloned();
        assert_eq!(
            BTreeSet::from_iter(own.map(|it| it.text)),
            expected.collect()
        );
    }
}

#[test]
fn slow_random_activities_match_the_reference() {
    for seed in 0..12 {
        let mut site = Site::new();
        let mut rng = Rng::new(seed);
        let mut accounts = [ANN, BEN, "cy@a.example"].map(|it| (it, Account::default()));
        for step in 0..80 {
            let (address, account) = &mut accounts[rng.index(3)];
            account.step(&mut site, address, &mut rng);
            for (address, account) in &accounts {
                account.compare(&site, address);
            }
            if step == 40 {
                site.world.back_up();
            }
        }
        site.world.restore();
    }
}
