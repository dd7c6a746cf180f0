//! Codes end with the rights by which they were obtained.
use model::account::{
    self, CodeHash, IssueResetCode, ResetPassword, SecureAccount, SetEmail, SetRecoveryCodes,
    VerifyEmail,
};
use model::engine::command::{Operation, Reply};
use model::engine::level;
use model::id::UserId;
use model::moderation::action::Measure;
use model::moderation::admin::Administer;
use model::moderation::{Decide, Subject};
use model::privacy::visibility::Role;
use model::time::Timestamp;

use crate::login::parse;
use crate::world::World;

fn run(world: &mut World, actor: &str, operation: impl Into<Operation>) {
    let reply = world.run(actor, operation.into());
    assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
}

#[rustfmt::skip]
fn decide(user: UserId, measure: Measure) -> Operation {
    let subject = Some(Subject::User(user));
    Decide { subject, appeal: None, measure, reason: "r".into(), is_operator: true, version: None }.into()
}

#[test]
#[rustfmt::skip]
fn a_first_second_factor_ends_all_codes() {
    let [recovery, mailed, operators, code] = [1, 2, 3, 4].map(|it| CodeHash([it; 32]));
    for factor in ["activate_totp", "add_passkey"] {
        let world = &mut World::at(0);
        run(world, "", level::raise(level::LATEST));
        let user = world.register("anna");
        let address = |it: &str| SetEmail { verified_hash: "$h".into(), pending: Some((it.into(), code)) };
        run(world, "anna", SetRecoveryCodes { verified_hash: "$h".into(), codes: vec![recovery] });
        run(world, "anna", address("anna@x"));
        run(world, "", VerifyEmail { user, code });
        run(world, "anna", address("thief@x"));
        run(world, "", IssueResetCode { user, code: operators, mailed_to: None });
        run(world, "", IssueResetCode { user, code: mailed, mailed_to: Some("anna@x".into()) });
        for change in ["begin_totp", factor] {
            run(world, "anna", parse(&format!("change_login_method {change} hash=$h"), user));
        }
        let left = account::recovery(&world.memory, user).unwrap();
        let now = Timestamp(world.now);
        assert_eq!([recovery, mailed, operators].map(|it| left.accepts_reset(it, now)), [false; 3]);
        assert!(!left.accepts_verification(code, now));
        assert_eq!(left.email.as_deref(), Some("anna@x"));
    }
}

#[test]
#[rustfmt::skip]
fn a_reset_link_ends_when_its_creator_could_no_longer_create_it() {
    let code = CodeHash([1; 32]);
    for case in 0..6 {
        let world = &mut World::at(0);
        run(world, "", level::raise(level::LATEST));
        let [root, other, anna] = ["root", "other", "anna"].map(|name| world.register(name));
        run(world, "", decide(root, Measure::SetRole(Role::Admin)));
        run(world, "", decide(other, Measure::SetRole(Role::Admin)));
        run(world, "root", Administer::ResetLink(anna, code));
        run(world, "", IssueResetCode { user: root, code, mailed_to: None });
        let reset = |user| Operation::from(ResetPassword { user, code, password_hash: "$n".into() });
        run(world, "root", match case {
            0 => decide(other, Measure::SetRole(Role::User)),
            1 => decide(root, Measure::SetRole(Role::Moderator)),
            2 => decide(root, Measure::Suspend(None)),
            3 => decide(anna, Measure::SetRole(Role::Moderator)),
            4 => reset(root),
            _ => SecureAccount { verified_hash: "$h".into(), password_hash: "$n".into(), codes: vec![], kept_email: None }.into(),
        });
        let is_ended = matches!(world.run("", reset(anna)), Reply::Rejected(_));
        assert_eq!(is_ended, case > 0, "{case}");
    }
}
