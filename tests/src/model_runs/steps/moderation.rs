//! Chooses reports, decisions and appeals.
use harness::rng::Rng;
use model::account::SecureAccount;
use model::account::alert::AckMail;
use model::engine::command::Operation;
use model::moderation::action::Measure as M;
use model::moderation::report::Category;
use model::moderation::spam::RemoveSpam;
use model::moderation::{Decide, FileAppeal, FileReport, IssueServiceToken, Subject};
use model::privacy::visibility::{Labels, Role};
use model::time::Timestamp;

use super::{MINUTE_MS, Oracle, Steps, change_setting, comment, user, video};

/// The model's `abuse_laws` cover these.
const NOT_IN_ORACLE: [M; 3] = [M::RemoveComments, M::ResetAvatar, M::ResetDisplayName];

impl Steps {
    pub(super) fn moderation_operation(&mut self, rng: &mut Rng, oracle: &Oracle) -> Operation {
        let comment = comment(rng, oracle);
        let subject = match rng.below(5) {
            0 => Subject::Comment(comment.video, comment.comment),
            1 => Subject::User(user(rng, oracle)),
            _ => Subject::Video(video(rng, oracle)),
        };
        let text = String::new();
        let flag = rng.in_thousand(400);
        let (action, is_appealed) = rng
            .choose(&oracle.adverse_actions())
            .copied()
            .unwrap_or_default();
        let labels = Labels {
            is_sensitive: rng.in_thousand(700),
            is_ai_generated: false,
        };
        let duration = rng.in_thousand(800).then(|| rng.below(MINUTE_MS));
        let mut measures = Vec::from_iter(M::decisions(labels, duration, Role::ALL[rng.index(3)]));
        measures.retain(|it| !NOT_IN_ORACLE.contains(it));
        // Reversals are twice as likely, so that most content stays visible.
        measures.extend([M::Restore, M::Approve, M::Unsuspend]);
        match rng.below(32) {
            29 => legal_hold(rng, oracle).into(),
            30 => rare_operation(rng, oracle, subject),
            31 => RemoveSpam {
                users: vec![user(rng, oracle)],
                reason: text,
            }
            .into(),
            0 => IssueServiceToken {
                name: ["robot", "alice"][rng.index(2)].to_owned(),
                password_hash: "$0".to_owned(),
                token: self.some_token(rng, oracle),
            }
            .into(),
            1 => {
                let review = ["off", "new_accounts", "all"][rng.index(3)];
                change_setting(rng, oracle, "review", review)
            }
            2..7 => FileReport {
                subject,
                link: None,
                category: Category::Spam,
                text,
                is_guest: flag,
                group: None,
            }
            .into(),
            7..14 => FileAppeal { action, text }.into(),
            // Otherwise few histories would have a moderator.
            14 | 15 => promotion(rng, oracle).into(),
            _ => Decide {
                subject: Some(subject),
                appeal: rng
                    .in_thousand(if is_appealed { 600 } else { 30 })
                    .then_some(action),
                measure: measures[rng.index(measures.len())],
                reason: text,
                is_operator: flag,
                version: None,
            }
            .into(),
        }
    }
}

fn rare_operation(rng: &mut Rng, oracle: &Oracle, subject: Subject) -> Operation {
    let user = user(rng, oracle);
    let created = Timestamp(0);
    let decision = Decide {
        subject: Some(subject),
        appeal: None,
        measure: M::Hold,
        reason: String::new(),
        is_operator: true,
        version: None,
    };
    match rng.below(3) {
        0 => AckMail {
            user,
            tag: 0,
            created,
        }
        .into(),
        1 => Decide {
            version: Some(0),
            ..decision
        }
        .into(),
        _ => SecureAccount {
            verified_hash: oracle.password_of(user).unwrap_or_default(),
            password_hash: "$1".to_owned(),
            codes: Vec::new(),
            kept_email: Some("0@x".to_owned()),
        }
        .into(),
    }
}

/// Releases a hold, or places one.
fn legal_hold(rng: &mut Rng, oracle: &Oracle) -> Decide {
    let user = user(rng, oracle);
    let held = oracle.legal.users.first().filter(|_| rng.in_thousand(600));
    Decide {
        subject: Some(Subject::User(held.copied().unwrap_or(user))),
        measure: held.map_or(M::LegalHold, |_| M::ReleaseHold),
        ..promotion(rng, oracle)
    }
}

fn promotion(rng: &mut Rng, oracle: &Oracle) -> Decide {
    Decide {
        subject: Some(Subject::User(user(rng, oracle))),
        appeal: None,
        measure: M::SetRole(Role::ALL[1 + rng.index(2)]),
        reason: String::new(),
        is_operator: true,
        version: None,
    }
}
