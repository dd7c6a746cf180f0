//! The script syntax of moderation. A subject is `user=`, `video=`, with `comment=` or `message=`.
use model::account::alert::AckMail;
use model::engine::command::Operation;
use model::id::{CommentId, MessageId, UserId, VideoId};
use model::moderation::action::Measure as M;
use model::moderation::report::Category;
use model::moderation::spam::RemoveSpam;
use model::moderation::{Decide, FileAppeal, FileReport, IssueServiceToken, Subject};
use model::privacy::visibility::{Labels, Role};
use model::time::Timestamp;

use super::line::Args;
use crate::world::token;

/// The objects that the options name.
pub(super) type Named = (
    Option<VideoId>,
    Option<CommentId>,
    Option<UserId>,
    Option<MessageId>,
);

pub(super) fn operation(word: &str, args: &Args, named: Named) -> Option<Operation> {
    let subject = match named {
        (Some(video), Some(comment), ..) => Some(Subject::Comment(video, comment)),
        (Some(video), ..) => Some(Subject::Video(video)),
        (.., Some(user), Some(message)) => Some(Subject::Message(user, message)),
        (.., user, _) => user.map(Subject::User),
    };
    let has = |word: &str| args.words.iter().any(|it| it == word);
    let role = Role::ALL.into_iter().find(|it| has(it.name()));
    let labels = Labels {
        is_sensitive: has("sensitive"),
        is_ai_generated: false,
    };
    let mut measures = M::decisions(labels, args.number("ms"), role.unwrap_or_default())
        .filter(|it| *it != M::TakeDown || !has("post"));
    Some(match word {
        "file_report" => FileReport {
            subject: subject?,
            link: None,
            category: [Category::Spam, Category::ChildSafety][usize::from(has("urgent"))],
            text: "t".to_owned(),
            is_guest: has("guest"),
            group: None,
        }
        .into(),
        "decide" | "decide_extended" | "decide_name" => Decide {
            subject,
            appeal: args.number("appeal"),
            measure: measures.find(|it| has(it.name()))?,
            reason: "r".to_owned(),
            is_operator: has("operator"),
            version: None,
        }
        .into(),
        "decide_unchanged" => match operation("decide", args, named)? {
            Operation::Decide(decision) => Decide {
                version: Some(0),
                ..decision
            }
            .into(),
            _ => return None,
        },
        "remove_spam" => RemoveSpam {
            users: vec![named.2?],
            reason: "r".to_owned(),
        }
        .into(),
        "secure_account" => crate::abuse::secure_account().into(),
        "ack_mail" => AckMail {
            user: named.2?,
            tag: args.number("tag")?,
            created: Timestamp(args.number("created")?),
        }
        .into(),
        "file_appeal" => FileAppeal {
            action: args.number("action")?,
            text: "t".to_owned(),
        }
        .into(),
        "issue_service_token" => IssueServiceToken {
            name: args.word(0).to_owned(),
            password_hash: "$none".to_owned(),
            token: token(args.option("token")?),
        }
        .into(),
        _ => return None,
    })
}
