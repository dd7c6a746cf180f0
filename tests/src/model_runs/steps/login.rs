//! Chooses commands about login methods and API tokens.
use harness::rng::Rng;
use model::account::CodeHash;
use model::account::api_token::{CreateApiToken, Scope};
use model::account::former_identity::ReleaseIdentity;
use model::account::login::{Challenge, ConfirmSession, ConsumeChallenge, Proof, SecondFactor};
use model::account::methods::{
    ChangeLoginMethod, ExternalIdentity, LinkIdentity, MethodChange, Passkey, Totp, TotpSecret,
};
use model::account::registration::Register;
use model::account::ticket::IssueTicket;
use model::account::user::Login;
use model::engine::command::{Operation, RequestId};
use model::id::UserId;
use model::time::Timestamp;

use super::{MINUTE_MS, Oracle, Steps, user};

impl Steps {
    /// There are so few challenges, steps, passkeys and identities that they often match.
    #[rustfmt::skip]
    pub(super) fn login_operation(&mut self, rng: &mut Rng, oracle: &Oracle, me: UserId) -> Operation {
        let minute = oracle.request_time().unwrap_or(0) / MINUTE_MS;
        let issued = Timestamp((minute + [1, 16, 16, 16, 17][rng.index(5)]).saturating_sub(16) * MINUTE_MS);
        let challenge = Challenge { issued, id: RequestId([0xfc + [0, 1, 2][rng.index(3)]; 16]) };
        let secret = TotpSecret([1; 20]);
        let id = rng.below(2);
        let text = String::new;
        let totp = Totp { secret, step: rng.below(9) };
        let named = |subject: u64| ExternalIdentity { issuer: text(), subject: subject.to_string() };
        let identity = named(id);
        let verified_hash = oracle.password_of(me).unwrap_or_default();
        let passkey = Passkey { id, name: text(), domain: text(), credential: text(), created: issued, last_used: None };
        let change = |change| ChangeLoginMethod { verified_hash: verified_hash.clone(), change }.into();
        match rng.below(25) {
            0 | 1 => change(MethodChange::BeginTotp(secret)),
            2 | 3 => change(MethodChange::ActivateTotp(totp)),
            4 => change(MethodChange::RemoveTotp),
            5 => change(MethodChange::AddPasskey(passkey, challenge)),
            6 => change(MethodChange::RemovePasskey(id)),
            7 => change(MethodChange::Link(identity, challenge)),
            8 => change(MethodChange::Unlink),
            9 => ConsumeChallenge(challenge).into(),
            10 => LinkIdentity { user: user(rng, oracle), identity }.into(),
            11 => Register { identity: Some((named(2 + self.requests), challenge)), ..self.register(rng, oracle) }.into(),
            12..15 => ConfirmSession { token: rng.choose(&oracle.tokens()).copied().unwrap_or_else(|| self.token()) }.into(),
            15 => {
                let token = self.some_token(rng, oracle);
                let scopes = [Scope::ALL[rng.index(4)]].into_iter().collect();
                CreateApiToken { verified_hash, token, name: text(), scopes, lifetime_days: (id == 0).then_some(1) }.into()
            }
            16 | 17 => IssueTicket { challenge, identity: Some(identity), login_age_ms: Some(id) }.into(),
            18 => ReleaseIdentity(identity).into(),
            _ => {
                let proofs = [Proof::Password, Proof::Identity(identity, challenge), Proof::Passkey { id, credential: text(), challenge }];
                let codes = [None, Some(SecondFactor::Totp(totp)), Some(SecondFactor::RecoveryCode(CodeHash([1; 32])))];
                Login { proof: proofs[rng.index(3)].clone(), code: codes[rng.index(3)], ..self.login(rng, oracle) }.into()
            }
        }
    }
}
