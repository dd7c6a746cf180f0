//! The script syntax of alerts for new posts, and the queries for comments.
use model::engine::command::Operation;
use model::id::UserId;
use model::social::comment::ranking::RankComments;
use model::social::comment::{self, top};
use model::social::post_alert::{self, SetAlerts};

use super::line::Args;
use super::player::{Player, list};
use crate::post_alerts;

impl Player {
    /// `send_alerts` is the next step that the leader would propose, or else one that finds nothing to do.
    pub(super) fn alert_operation(&self, word: &str, args: &Args) -> Option<Operation> {
        Some(match word {
            "set_alerts" => SetAlerts {
                user: self.user(args.word(0)),
                is_on: !args.has("off"),
            }
            .into(),
            "send_alerts" => post_alerts::next_step(&self.world)
                .unwrap_or_else(post_alerts::sample_step)
                .into(),
            "rank_comments" => RankComments {}.into(),
            _ => return None,
        })
    }

    /// Lists the users whose alerts `user` gets.
    pub(super) fn alerts(&self, user: UserId) -> String {
        let mut all = self.users.clone();
        all.retain(|_, author| post_alert::is_on(&self.world.memory, user, *author).unwrap());
        format!("{:?}", Vec::from_iter(all.keys()))
    }

    pub(super) fn top_comments(&self, args: &Args, viewer: Option<UserId>) -> String {
        let video = self.video(args.word(0));
        let page = top::page(&self.world.memory, viewer, video, None, 100).unwrap();
        list(page.map(|it| it.0), |it| {
            let pinned = if it.is_pinned { ", pinned" } else { "" };
            format!("{:?} with {} likes{pinned}", it.id, it.like_count)
        })
    }

    pub(super) fn comments(&self, args: &Args, viewer: Option<UserId>, limit: usize) -> String {
        let after = args.option("after").map(|name| self.comment(name));
        let video = self.video(args.word(0));
        let page = comment::of_video(&self.world.memory, viewer, video, after, limit);
        list(page.unwrap(), |it| {
            format!(
                "{:?} {:?} by {} at {}",
                it.id, it.text, it.author.name, it.created.0
            )
        })
    }
}
