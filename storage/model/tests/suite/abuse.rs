//! Samples and stored data of the commands against abuse.

use model::account::alert::{AckMail, Alert, Mail};
use model::account::registration::UsedInvitation;
use model::account::{CodeHash, SecureAccount, SetEmail, VerifyEmail};
use model::engine::command::Operation;
use model::engine::key;
use model::engine::key::Key as _;
use model::engine::record::Record as _;
use model::error::Rejection;
use model::id::{NodeId, UserId, VideoId};
use model::moderation::action::Measure as M;
use model::moderation::bar::Bar;
use model::moderation::case::{CaseSummary, Evidence};
use model::moderation::copies::Fingerprint;
use model::moderation::reversal::Prior;
use model::moderation::spam::RemoveSpam;
use model::moderation::{Decide, Subject};
use model::privacy::visibility::Labels;
use model::time::Timestamp;
use model::video::job::{ClaimJob, FinishJob, JobId, JobResult, Task};

use crate::formats::line;
use crate::world::World;

pub(crate) const REJECTIONS: [Rejection; 5] = [
    Rejection::LastAdmin,
    Rejection::OwnCase,
    Rejection::SubjectChanged,
    Rejection::LongerSuspension,
    Rejection::NewAccountLimit {
        limit: 1,
        retry_ms: 2,
    },
];

pub(crate) fn operations() -> [Operation; 4] {
    let user = UserId(300);
    let created = Timestamp(9);
    let decision = decision(Subject::User(user), M::Dismiss);
    [
        Decide {
            version: Some(1),
            ..decision
        }
        .into(),
        spam(user),
        secure_account().into(),
        AckMail {
            user,
            tag: 1,
            created,
        }
        .into(),
    ]
}

pub(crate) fn records(out: &mut String) {
    let time = Timestamp(9);
    let text = || "t".to_owned();
    line(
        out,
        "CaseSummary",
        &CaseSummary {
            counts: [1; 11],
            samples: vec![300],
            versions: 2,
        },
    );
    line(
        out,
        "Evidence",
        &Evidence {
            since: time,
            text: text(),
            avatar: Some(3),
        },
    );
    line(
        out,
        "Prior",
        &Prior {
            labels: Labels::default(),
            was_held: true,
            action: Some(3),
        },
    );
    line(
        out,
        "UsedInvitation",
        &UsedInvitation {
            id: 300,
            creator: Some(UserId(3)),
            note: text(),
        },
    );
    line(
        out,
        "Mail",
        &Mail {
            alert: Alert::UrgentReport,
            address: text(),
            created: time,
        },
    );
    line(out, "Fingerprint", &Fingerprint::new(vec![[1; 32]]));
    let files = [[1; 32]].into();
    let since = 300;
    line(out, "Bar", &Bar { files, since });
}

/// Adds an approved and held video that was taken down, its fingerprint, and a queued mail. Both arguments are those of bob.
pub(crate) fn add_data(world: &mut World, author: UserId, video: VideoId) {
    let decide = |measure| Decide {
        is_operator: true,
        ..decision(Subject::Video(video), measure)
    };
    let task = Task::Fingerprint;
    let lease = 1;
    let code = CodeHash([4; 32]);
    let job = JobId {
        task,
        author,
        video,
    };
    let result = JobResult::Fingerprint(Fingerprint::new(vec![[1; 32]]));
    let email = |pending| SetEmail {
        verified_hash: "$h".to_owned(),
        pending,
    };
    for operation in [
        decide(M::Hold).into(),
        decide(M::Approve).into(),
        decide(M::Hold).into(),
        decide(M::TakeDown).into(),
        ClaimJob {
            job,
            node: NodeId(1),
            lease,
            lease_ms: 9,
        }
        .into(),
        FinishJob { job, lease, result }.into(),
        email(Some(("b@x".to_owned(), code))).into(),
        VerifyEmail { user: author, code }.into(),
        SecureAccount {
            verified_hash: "$h".to_owned(),
            ..secure_account()
        }
        .into(),
    ] {
        world.run("bob", operation);
    }
    let used = UsedInvitation {
        id: 1,
        creator: None,
        note: String::new(),
    };
    world.memory.commit(
        [(
            key::InvitedWith { user: author }.encode(),
            Some(used.encode()),
        )]
        .into(),
    );
}

pub(crate) fn secure_account() -> SecureAccount {
    SecureAccount {
        verified_hash: "$old".to_owned(),
        password_hash: "$new".to_owned(),
        codes: Vec::new(),
        kept_email: None,
    }
}

pub(crate) fn decision(subject: Subject, measure: M) -> Decide {
    Decide {
        subject: Some(subject),
        appeal: None,
        measure,
        reason: "r".to_owned(),
        is_operator: false,
        version: None,
    }
}

pub(crate) fn spam(user: UserId) -> Operation {
    let users = vec![user];
    let reason = "r".to_owned();
    RemoveSpam { users, reason }.into()
}

pub(crate) fn lift_bar() -> Operation {
    decision(Subject::Video(VideoId(2)), M::LiftBar).into()
}
