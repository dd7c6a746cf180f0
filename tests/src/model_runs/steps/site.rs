//! Chooses commands about registration, quotas and webhooks.
use harness::rng::Rng;
use model::account::CodeHash;
use model::account::profile::SetLanguage;
use model::account::registration::Register;
use model::account::registration::{CreateInvitation, IndexNames, NameForms, WithdrawInvitation};
use model::engine::command::Operation;
use model::moderation::admin::{Administer, ReportWarnings};
use model::moderation::outbox::{AckEvents, Hook, SetWebhook, Target};
use model::privacy::reach::LimitReach;
use model::social::comment::AddComment;

use super::{DAY_MS, Oracle, Steps, change_setting, user, video};

const SETTINGS: [(&str, &str); 11] = [
    ("site.access", "members"),
    ("registration", "invite"),
    ("registration", "invite"),
    ("registration", "closed"),
    ("registration", "nonsense"),
    ("quota.stored_bytes", "60"),
    ("quota.uploads_per_day", "1"),
    ("quota.imports_per_day", "1"),
    ("quota.comments_per_day", "3"),
    ("quota.identical_comments_per_day", "1"),
    ("quota.conversations_per_day", "1"),
];

impl Steps {
    /// There are so few codes and forms that they often match.
    pub(super) fn site_operation(&mut self, rng: &mut Rng, oracle: &Oracle) -> Operation {
        let code = CodeHash([[1, 2][rng.index(2)]; 32]);
        let forms = vec![rng.below(8)];
        let hook = Hook::ALL[rng.index(2)];
        let flag = rng.in_thousand(800);
        match rng.below(17) {
            0..3 => Register {
                invitation: flag.then_some(code),
                follows_inviter: rng.in_thousand(600),
                forms: NameForms {
                    own: forms,
                    conflicting: vec![rng.below(8)],
                },
                ..self.register(rng, oracle)
            }
            .into(),
            3 => IndexNames {
                last: user(rng, oracle),
                forms,
            }
            .into(),
            4 | 5 => CreateInvitation {
                code,
                uses: 1 + rng.below(2),
                lifetime_ms: [1_000, DAY_MS][rng.index(2)],
                note: String::new(),
                is_operator: rng.in_thousand(400),
                follows: rng.in_thousand(600),
            }
            .into(),
            6 | 7 => WithdrawInvitation {
                id: rng.choose(&oracle.invitation_ids()).copied().unwrap_or(0),
            }
            .into(),
            8 | 9 => {
                let (url, secret) = Default::default();
                let target = flag.then_some(Target { url, secret });
                SetWebhook { hook, target }.into()
            }
            10 => AckEvents {
                hook,
                until: rng.below(40),
            }
            .into(),
            // Texts are otherwise random, and would rarely repeat.
            11 => AddComment {
                video: video(rng, oracle),
                text: "0".to_owned(),
            }
            .into(),
            12 | 13 => admin_operation(rng, oracle, code, flag),
            _ => {
                let (name, value) = SETTINGS[rng.index(SETTINGS.len())];
                change_setting(rng, oracle, name, value)
            }
        }
    }
}

fn admin_operation(rng: &mut Rng, oracle: &Oracle, code: CodeHash, flag: bool) -> Operation {
    let (name, value) = SETTINGS[rng.index(SETTINGS.len())];
    match rng.below(8) {
        7 => SetLanguage {
            language: if flag { "de" } else { "" }.to_owned(),
        }
        .into(),
        6 => LimitReach { is_on: flag }.into(),
        0 => ReportWarnings {
            topics: vec![rng.below(3)],
        }
        .into(),
        1 => Administer::Icon(flag.then(|| [code.0.to_vec(), Vec::new()])).into(),
        2 => Administer::RetryJobs(video(rng, oracle)).into(),
        3 => Administer::ResetLink(user(rng, oracle), code).into(),
        _ => Administer::Setting {
            name: name.to_owned(),
            value: value.to_owned(),
            seen: flag.then(|| oracle.revision(name) + rng.below(2)),
        }
        .into(),
    }
}
