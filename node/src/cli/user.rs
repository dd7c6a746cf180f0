//! `yin user`: manages accounts.
use anyhow::Result;
use clap::{Args, Subcommand};
use model::account::methods::ExternalIdentity;

use crate::admin::deletion::Deleted;
use crate::admin::users::ResetCode;
use crate::cli::client::{self, AdminArgs};
use crate::cli::{moderation, output};

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Prints a single-use code with which a user chooses a new password. It is valid for 24 hours, and replaces
    /// earlier reset codes. The old password and all sessions remain valid until the code is used.
    /// Using it also removes the recovery codes, the email address, passkeys, the authenticator app, the OpenID
    /// identity and API tokens. Under `login.provider_only`, the identity stays, and the password works for 23 hours.
    ResetPassword(UserArgs),
    /// Lets an OpenID identity log in to an account, in place of its previous one. Use it after a change of provider.
    Link(LinkArgs),
    /// Lets an OpenID identity register again, although an earlier account holds it, such as a suspended one that was
    /// deleted.
    ReleaseIdentity {
        #[command(flatten)]
        admin: AdminArgs,
        #[command(flatten)]
        identity: IdentityArgs,
    },
    /// Deletes an account with its videos, comments, likes, follows and message texts. This cannot be undone, and
    /// the name cannot be registered again.
    Delete(UserArgs),
    #[command(flatten)]
    Moderate(moderation::UserAction),
}

#[derive(Debug, Args)]
pub(crate) struct UserArgs {
    #[command(flatten)]
    admin: AdminArgs,
    /// The name with which the user logs in, or a former one.
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct LinkArgs {
    #[command(flatten)]
    user: UserArgs,
    #[command(flatten)]
    identity: IdentityArgs,
}

#[derive(Debug, Args)]
pub(crate) struct IdentityArgs {
    /// The provider, exactly as in `oidc.issuer`.
    #[arg(long, value_parser = issuer)]
    issuer: String,
    /// The person's id at the provider: the claim `sub`.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subject: String,
}

impl IdentityArgs {
    fn get(&self) -> ExternalIdentity {
        let issuer = self.issuer.clone();
        let subject = self.subject.clone();
        ExternalIdentity { issuer, subject }
    }
}

fn issuer(text: &str) -> Result<String, &'static str> {
    let is_url = text.starts_with("http") && !text.contains(' ');
    is_url.then(|| text.to_owned()).ok_or("must be a URL")
}

pub(crate) async fn run(command: &UserCommand) -> Result<()> {
    match command {
        UserCommand::Moderate(action) => moderation::run_for_user(action).await,
        UserCommand::ResetPassword(flags) => reset_password(flags).await,
        UserCommand::ReleaseIdentity { admin, identity } => {
            let id: u64 =
                client::post(&admin.data, "/user/release-identity", &identity.get()).await?;
            output::print(admin, &id, |id| format!("user {id} no longer holds it"))
        }
        UserCommand::Link(LinkArgs { user, identity }) => {
            let link = (&user.name, identity.get());
            let id: u64 = client::post(&user.admin.data, "/user/identity", &link).await?;
            output::print(&user.admin, &id, |id| format!("user {id} is linked"))
        }
        UserCommand::Delete(UserArgs { admin, name }) => {
            let deleted: Deleted = client::post(&admin.data, "/user/delete", name).await?;
            output::print(admin, &deleted, |it| it.text("user"))
        }
    }
}

async fn reset_password(flags: &UserArgs) -> Result<()> {
    let reset: ResetCode = client::post(&flags.admin.data, "/user/reset-code", &flags.name).await?;
    output::print(&flags.admin, &reset, |reset| reset.code.clone())?;
    // Not on standard output, so that a script gets only the code.
    eprintln!(
        "give this code to the user, who enters it in the app within {} hours, under \"Forgot your password?\" or \
         \"Use a code from the operator\"",
        reset.expires_in_s / 3_600
    );
    if let Some(link) = &reset.link {
        eprintln!(
            "or send this link: {}",
            output::secret_link(link, &reset.code)
        );
    }
    Ok(())
}
