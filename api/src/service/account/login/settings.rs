//! Rejects settings of logins and federation that would have no effect, or would lock everybody out.
use model::cluster::site;
use model::federation::policy;

use super::oidc::claim::RequiredClaim;

/// What the login settings depend on, at the node that receives a change.
#[derive(Clone, Copy, Debug)]
pub struct LoginSupport {
    pub has_provider: bool,
    pub has_public_url: bool,
}

impl LoginSupport {
    /// Checks the new value of any cluster setting; an empty one is the default.
    ///
    /// # Errors
    /// What the operator must do first.
    pub fn check(self, name: &str, value: &str) -> Result<(), &'static str> {
        if value.is_empty() {
            return Ok(());
        }
        if name == site::PASSKEY_DOMAIN.name && !self.has_public_url && !super::is_localhost(value)
        {
            return Err(super::passkey::NEEDS_PUBLIC_URL);
        }
        if name == policy::MODE.name && value != "off" && !self.has_public_url {
            return Err(
                "federation needs api.public_url, which becomes the site's permanent address: set it on every node first",
            );
        }
        let modes = [
            (site::REGISTRATION.name, "provider"),
            (site::PROVIDER_ONLY.name, "true"),
        ];
        if name == site::REQUIRED_CLAIM.name {
            RequiredClaim::parse(value)?;
        } else if !modes.contains(&(name, value)) {
            return Ok(());
        }
        let advice = "this value needs an OpenID provider: configure [oidc] on every node first";
        self.has_provider.then_some(()).ok_or(advice)
    }
}
