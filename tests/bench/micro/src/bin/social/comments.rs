//! The cost of the first page of top comments, under a video with few comments and one with many.
use anyhow::{Context as _, Result, ensure};
use micro::fill::Filler;
use micro::rest::settle;
use micro::world::{World, token};
use model::engine::key;
use model::engine::read::Read as _;
use model::id::{CommentId, VideoId};
use model::moderation::action::Measure;
use model::moderation::{Decide, Subject};
use model::social::comment::change::LikeComment;
use model::social::comment::{AddComment, AddReply, top};

use super::{compare, cpu_time};

const COUNTS: [usize; 2] = [500, 50_000];
const PAGE: usize = 20;
const USERS: usize = 2_500;
/// This user is suspended after commenting.
const SPAMMER: usize = USERS - 1;

/// What a video's comments are like. The oldest fifth are always visible top-level comments.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    /// Five have a like, so the page continues by time.
    FewLiked,
    /// Each has one like.
    Tied,
    /// Twenty share as many likes as there are comments. Each like has moved an entry of the index.
    Hot,
    /// The others are hidden, and have more likes.
    Hidden,
    /// The others are replies with likes. Five top-level comments have a like.
    Replies,
}

const SHAPES: [Shape; 5] = [
    Shape::FewLiked,
    Shape::Tied,
    Shape::Hot,
    Shape::Hidden,
    Shape::Replies,
];

impl Shape {
    /// Returns the number of likes of the comment with this `number` among `count`.
    fn likes(self, number: usize, count: usize) -> usize {
        let is_late = number >= count / 5;
        match self {
            Self::FewLiked => usize::from(number < 5),
            Self::Tied => 1,
            Self::Hot => usize::from(number < 20) * count / 20,
            Self::Hidden => 1 + usize::from(is_late),
            Self::Replies => usize::from(number < 5 || is_late),
        }
    }
}

pub(super) fn print(filler: &mut Filler) -> Result<()> {
    let World { users, videos, .. } = filler.world(USERS, 2 * SHAPES.len())?;
    let pairs = videos.as_chunks::<2>().0;
    for (shape, pair) in SHAPES.into_iter().zip(pairs) {
        for (&video, count) in pair.iter().zip(COUNTS) {
            fill(filler, shape, video, count)?;
        }
    }
    let suspend = Decide {
        subject: Some(Subject::User(users[SPAMMER])),
        appeal: None,
        measure: Measure::Suspend(None),
        reason: "spam".to_owned(),
        is_operator: true,
        version: None,
    };
    filler.store.apply_one(None, suspend.into())?;
    // A node does this periodically.
    if let Some(compacted) = filler.store.state().compact_lists() {
        compacted.blocking_recv()??;
    }
    settle();

    let view = filler.store.view()?;
    let first_page = |video: &VideoId| {
        let page = top::page(&view, Some(users[100]), *video, None, PAGE)?;
        let (items, _) = page.context("the video is hidden")?;
        ensure!(items.len() == PAGE, "the page has {} comments", items.len());
        Ok(())
    };
    for (shape, pair) in SHAPES.into_iter().zip(pairs) {
        let cold = cpu_time(|| first_page(&pair[1]))?;
        let [few, many] = compare(pair, first_page)?;
        let ratio = many / few;
        println!(
            "top comments, {shape:?}: {few:.0} µs with 500, {many:.0} µs with 50,000: {ratio:.2} times; \
             {cold:.1?} for the first request"
        );
    }
    Ok(())
}

fn fill(filler: &mut Filler, shape: Shape, video: VideoId, count: usize) -> Result<()> {
    let mut parents = Vec::new();
    for number in 0..count {
        let is_late = number >= count / 5;
        if number == count / 5 {
            parents = comments(filler, video)?;
        }
        let author = match shape {
            Shape::Hidden if is_late => SPAMMER,
            _ => number % SPAMMER,
        };
        let text = format!("comment {number} under video {video}");
        let operation = match shape {
            Shape::Replies if is_late => {
                let reply_to = parents[number % parents.len()];
                AddReply {
                    video,
                    reply_to,
                    text,
                }
                .into()
            }
            _ => AddComment { video, text }.into(),
        };
        filler.push(Some(token(author)), operation)?;
    }
    for (number, comment) in comments(filler, video)?.into_iter().enumerate() {
        for user in 0..shape.likes(number, count) {
            let is_on = true;
            filler.push(
                Some(token(user)),
                LikeComment {
                    video,
                    comment,
                    is_on,
                }
                .into(),
            )?;
        }
    }
    filler.flush()
}

/// Returns the comments of a video, oldest first.
fn comments(filler: &mut Filler, video: VideoId) -> Result<Vec<CommentId>> {
    filler.flush()?;
    let view = filler.store.view()?;
    let listed = view.list::<key::CommentOn>(video, None);
    let ids = listed.map(|entry| entry.map(|(key, _)| key.comment.0));
    let mut ids = ids.collect::<Result<Vec<_>, _>>()?;
    ids.reverse();
    Ok(ids)
}
