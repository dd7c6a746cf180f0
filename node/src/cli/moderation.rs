//! The moderation commands of `yin user` and `yin video`.
use anyhow::{Context as _, Result};
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use model::id::{UserId, VideoId};
use model::moderation::Subject;
use model::moderation::action::Measure;
use model::privacy::visibility::Role;

use crate::admin::moderation::{About, Decided, Decision, OpenCase, ServiceToken};
use crate::cli::client::{self, AdminArgs};
use crate::cli::output;

#[derive(Debug, Subcommand)]
pub(crate) enum UserAction {
    /// Sets the role of a user. Use it to name the first admin.
    Role {
        #[command(flatten)]
        user: UserTarget,
        /// The new role.
        #[arg(value_parser = PossibleValuesParser::new(Role::ALL.map(Role::name)).try_map(|name| role(&name)))]
        role: Role,
    },
    /// Hides a user and their content. The user can still log in to appeal, export or delete the account.
    Suspend {
        #[command(flatten)]
        user: UserTarget,
        /// Ends the suspension after this many hours. By default it does not end.
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..=87_600))]
        hours: Option<u64>,
    },
    /// Ends a suspension.
    Unsuspend(UserTarget),
    /// Preserves all data of an account, even if it is edited or deleted. The user is not told. `yin show hold` prints
    /// what was kept.
    LegalHold(UserTarget),
    /// Ends a legal hold. What it has kept is then purged.
    ReleaseHold(UserTarget),
    /// Lists the open cases about a user. An admin cannot read their own in the app.
    Cases {
        #[command(flatten)]
        admin: AdminArgs,
        /// The name with which the user logs in.
        name: String,
    },
    /// Decides a case or an appeal. By default, it is dismissed.
    CloseCase(CaseTarget),
    /// Prints a token for an outside classifier, and creates its account if necessary. Earlier tokens of the account
    /// stop working.
    ServiceToken {
        #[command(flatten)]
        admin: AdminArgs,
        /// The name of the service account. It must not be the name of a person's account.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum VideoAction {
    /// Hides a video, and rejects further uploads of its file.
    TakeDown {
        #[command(flatten)]
        video: VideoTarget,
        /// Does not bar the file. Use it for a stolen copy, so that the original is unaffected. An
        /// existing bar stays until `yin video lift-bar`.
        #[arg(long)]
        post_only: bool,
    },
    /// Reverses a takedown, and lifts its bar. A deleted video stays deleted.
    Restore(VideoTarget),
    /// Allows uploads of a removed video's file again. The video stays taken down or deleted.
    LiftBar(VideoTarget),
    /// Preserves all data of the video's author, even if it is edited or deleted. The author is not told.
    LegalHold(VideoTarget),
}

#[derive(Debug, Args)]
pub(crate) struct UserTarget {
    #[command(flatten)]
    common: Common,
    /// The name with which the user logs in.
    name: String,
    /// NAME is the id of the user. A deleted account has no name.
    #[arg(long)]
    by_id: bool,
}

#[derive(Debug, Args)]
pub(crate) struct VideoTarget {
    #[command(flatten)]
    common: Common,
    /// The id of the video, as in its address `/v/ID`.
    id: u64,
}

#[derive(Debug, Args)]
pub(crate) struct CaseTarget {
    #[command(flatten)]
    common: Common,
    /// The id that `yin user cases` prints.
    id: u64,
    /// Takes down the video, the comment, or the message or name of a group.
    #[arg(long, group = "verdict")]
    take_down: bool,
    /// Closes the case as actioned, and only notifies the user.
    #[arg(long, group = "verdict")]
    warn: bool,
    /// Accepts an appeal, and reverses its decision as far as possible.
    #[arg(long, group = "verdict")]
    accept_appeal: bool,
}

#[derive(Debug, Args)]
struct Common {
    #[command(flatten)]
    admin: AdminArgs,
    /// The reason, for the audit log. The user reads it, unless it concerns a legal hold.
    #[arg(long, default_value = "a decision of the site's operator")]
    reason: String,
}

/// # Errors
/// When there is no such user, the action does not apply, or the cluster is unavailable.
pub(crate) async fn run_for_user(action: &UserAction) -> Result<()> {
    let (user, measure) = match action {
        UserAction::Role { user, role } => (user, Measure::SetRole(*role)),
        UserAction::Suspend { user, hours } => {
            (user, Measure::Suspend(hours.map(|it| it * 3_600_000)))
        }
        UserAction::Unsuspend(user) => (user, Measure::Unsuspend),
        UserAction::LegalHold(user) => (user, Measure::LegalHold),
        UserAction::ReleaseHold(user) => (user, Measure::ReleaseHold),
        UserAction::Cases { admin, name } => {
            let cases: Vec<OpenCase> = client::post(&admin.data, "/moderation/cases", name).await?;
            return output::print(admin, &cases, |it| describe(it));
        }
        UserAction::CloseCase(case) => {
            if case.accept_appeal {
                return decide(&case.common, About::Appeal(case.id), Measure::Restore).await;
            }
            let measure = if case.take_down {
                Measure::TakeDown
            } else if case.warn {
                Measure::Warn
            } else {
                Measure::Dismiss
            };
            return decide(&case.common, About::Case(case.id), measure).await;
        }
        UserAction::ServiceToken { admin, name } => {
            let issued: ServiceToken =
                client::post(&admin.data, "/user/service-token", name).await?;
            return output::print(admin, &issued, |it| it.token.clone());
        }
    };
    let about = if user.by_id {
        let id = user.name.parse().context("--by-id needs a number")?;
        About::Id(Subject::User(UserId(id)))
    } else {
        About::Name(user.name.clone())
    };
    decide(&user.common, about, measure).await
}

/// # Errors
/// When there is no such video, the action does not apply, or the cluster is unavailable.
pub(crate) async fn run_for_video(action: &VideoAction) -> Result<()> {
    let (video, measure) = match action {
        VideoAction::TakeDown { video, post_only } if *post_only => (video, Measure::TakeDownPost),
        VideoAction::TakeDown { video, .. } => (video, Measure::TakeDown),
        VideoAction::LiftBar(video) => (video, Measure::LiftBar),
        VideoAction::Restore(video) => (video, Measure::Restore),
        VideoAction::LegalHold(video) => (video, Measure::LegalHold),
    };
    let about = About::Id(Subject::Video(VideoId(video.id)));
    decide(&video.common, about, measure).await
}

async fn decide(Common { admin, reason }: &Common, about: About, measure: Measure) -> Result<()> {
    let decision = Decision {
        about,
        measure,
        reason: reason.clone(),
    };
    let decided: Decided = client::post(&admin.data, "/moderation/action", &decision).await?;
    output::print(admin, &decided, |it| {
        format!("done: action {} in the audit log", it.action_id)
    })
}

fn describe(cases: &[OpenCase]) -> String {
    let mut lines = vec![format!("open cases: {}", cases.len())];
    for case in cases {
        let subject = match case.subject {
            Subject::User(_) => "the profile".to_owned(),
            Subject::Video(video) => format!("video {video}"),
            Subject::Comment(video, _) => format!("a comment on video {video}"),
            Subject::Message(..) => match &case.group {
                Some(it) if it.is_name => format!("a name of the group {:?}", it.name),
                Some(it) => format!("a message in the group {:?}", it.name),
                None => "a message".to_owned(),
            },
        };
        lines.push(format!("\ncase {}: {subject}", case.id));
        lines.extend(case.texts.iter().map(|text| format!("  content: {text:?}")));
        lines.extend(
            case.reports
                .iter()
                .map(|(category, text)| format!("  {category}: {text:?}")),
        );
    }
    lines.join("\n")
}

fn role(name: &str) -> Result<Role, &'static str> {
    let found = Role::ALL.into_iter().find(|role| role.name() == name);
    found.ok_or("no such role")
}
