//! Samples and the script syntax for login methods and API tokens. `scripts/login.txt` has their rules.
use model::account::CodeHash;
use model::account::api_token::{API_TOKENS_MAX, CreateApiToken, Scope};
use model::account::former_identity::ReleaseIdentity;
use model::account::login::{Challenge, ConfirmSession, ConsumeChallenge, Proof, SecondFactor};
use model::account::methods::{
    ChangeLoginMethod, ExternalIdentity, LinkIdentity, LoginMethods, MethodChange, PASSKEYS_MAX,
    Passkey, Totp, TotpSecret,
};
use model::account::registration::Register;
use model::account::ticket::IssueTicket;
use model::account::token::{self, SESSIONS_PER_USER_MAX};
use model::account::user::Login;
use model::engine::command::{Operation, Reply, RequestId};
use model::engine::level;
use model::engine::record::Token;
use model::error::Rejection;
use model::id::UserId;
use model::time::Timestamp;

use crate::formats::line;
use crate::scripts::line::{Args, Line};
use crate::world::{World, token};

pub(crate) const REJECTIONS: [Rejection; 5] = [
    Rejection::SecondFactorRequired,
    Rejection::ChallengeExpired,
    Rejection::IdentityTaken,
    Rejection::LastLoginMethod,
    Rejection::TooManyCredentials,
];
const SECRET: TotpSecret = TotpSecret([7; 20]);

pub(crate) fn operations() -> Vec<Operation> {
    let lines = [
        "authenticate a passkey=1 step=2",
        "consume_challenge",
        "confirm_session",
        "change_login_method add_passkey passkey=1",
        "register_identity a",
        "link_identity a",
        "create_api_token days=3",
    ];
    lines.map(|it| parse(it, UserId(1025))).into()
}

pub(crate) fn records(out: &mut String) {
    let methods = LoginMethods {
        is_passwordless: true,
        totp: Some(Totp {
            secret: SECRET,
            step: 300,
        }),
        pending_totp: Some(SECRET),
        passkeys: vec![passkey(1)],
        identity: Some(identity("s")),
    };
    line(out, "LoginMethods", &methods);
    let user = UserId(1025);
    let expires = Timestamp(9);
    let scopes = [Scope::Read, Scope::Moderate].into_iter().collect();
    line(
        out,
        "Token",
        &Token {
            user,
            expires,
            scopes,
        },
    );
}

pub(crate) fn add_data(world: &mut World, user: UserId) {
    world.run("", parse("link_identity", user));
}

fn proof(args: &Args, challenge: Challenge) -> Proof {
    match (args.number("passkey"), args.option("subject")) {
        (Some(id), _) => Proof::Passkey {
            id,
            credential: "new".to_owned(),
            challenge,
        },
        (None, Some(subject)) => Proof::Identity(identity(subject), challenge),
        (None, None) => Proof::Password,
    }
}

/// `user` is the one that the first word names.
pub(crate) fn operation(word: &str, args: &Args, user: UserId) -> Option<Operation> {
    let number = |name| args.number(name).unwrap_or(0);
    let first = args.words.first().map_or("", String::as_str);
    let token = token(args.option("token").unwrap_or("unnamed"));
    let identity = identity(args.option("subject").unwrap_or("s"));
    let verified_hash = args.option("hash").unwrap_or("$old").to_owned();
    let challenge = Challenge {
        issued: Timestamp(number("begun")),
        id: RequestId((u128::MAX - u128::from(number("challenge"))).to_be_bytes()),
    };
    let totp = Totp {
        secret: SECRET,
        step: number("step"),
    };
    Some(match word {
        "authenticate" => {
            let recovery = args
                .option("code")
                .map(|it| SecondFactor::RecoveryCode(CodeHash(self::token(it).0)));
            let code = recovery.or(args.number("step").map(|_| SecondFactor::Totp(totp)));
            Login {
                user,
                verified_hash,
                rehashed: None,
                token,
                user_agent: String::new(),
                proof: proof(args, challenge),
                code,
            }
            .into()
        }
        "change_login_method" => {
            let change = match first {
                "begin_totp" => MethodChange::BeginTotp(SECRET),
                "activate_totp" => MethodChange::ActivateTotp(totp),
                "remove_totp" => MethodChange::RemoveTotp,
                "add_passkey" => MethodChange::AddPasskey(passkey(number("passkey")), challenge),
                "remove_passkey" => MethodChange::RemovePasskey(number("passkey")),
                "link" => MethodChange::Link(identity, challenge),
                _ => MethodChange::Unlink,
            };
            ChangeLoginMethod {
                verified_hash,
                change,
            }
            .into()
        }
        "register_identity" => {
            let register = Register::new(first.to_owned(), verified_hash, token);
            Register {
                identity: Some((identity, challenge)),
                ..register
            }
            .into()
        }
        "create_api_token" => CreateApiToken {
            verified_hash,
            token,
            name: "t".to_owned(),
            scopes: Scope::ALL
                .into_iter()
                .filter(|it| it.name() == args.option("scope").unwrap_or("read"))
                .collect(),
            lifetime_days: args.number("days").map(|it| it.try_into().unwrap()),
        }
        .into(),
        "consume_challenge" => ConsumeChallenge(challenge).into(),
        "confirm_session" => ConfirmSession { token }.into(),
        "link_identity" => LinkIdentity { user, identity }.into(),
        _ => return provider_operation(word, args, identity, challenge),
    })
}

fn provider_operation(
    word: &str,
    args: &Args,
    identity: ExternalIdentity,
    challenge: Challenge,
) -> Option<Operation> {
    Some(match word {
        "issue_ticket" => IssueTicket {
            challenge,
            identity: Some(identity),
            login_age_ms: args.number("age"),
        }
        .into(),
        "release_identity" => ReleaseIdentity(identity).into(),
        _ => return None,
    })
}

#[test]
fn passkeys_and_api_tokens_are_limited_and_logins_displace_no_token() {
    let mut world = World::at(0);
    world.run("", level::raise(level::LATEST));
    let user = world.register("alice");
    let mut run = |text: String| world.run("alice", parse(&format!("{text} hash=$h"), user));
    for (command, most) in [
        ("create_api_token days=1 token=t#", API_TOKENS_MAX),
        (
            "change_login_method add_passkey passkey=# challenge=#",
            PASSKEYS_MAX,
        ),
    ] {
        for number in 0..=most {
            let reply = run(command.replace('#', &number.to_string()));
            assert_eq!(
                reply == Reply::Rejected(Rejection::TooManyCredentials),
                number == most
            );
        }
    }
    for number in 100..100 + SESSIONS_PER_USER_MAX {
        let reply = run(format!(
            "authenticate token=s{number} passkey=1 challenge={number}"
        ));
        assert_eq!(reply, Reply::LoggedIn { user });
    }
    assert_eq!(
        token::api_tokens(&world.memory, user).unwrap().len(),
        API_TOKENS_MAX
    );
    assert_eq!(world.recount().differences, []);
}

pub(crate) fn parse(command: &str, user: UserId) -> Operation {
    let Some(Line::Command { word, args, .. }) = Line::parse(&format!("> {command}")) else {
        panic!("{command}");
    };
    operation(&word, &args, user).unwrap()
}

fn identity(subject: &str) -> ExternalIdentity {
    let issuer = "https://i".to_owned();
    let subject = subject.to_owned();
    ExternalIdentity { issuer, subject }
}

fn passkey(id: u64) -> Passkey {
    let [name, domain, credential] = ["n", "d", "c"].map(str::to_owned);
    let created = Timestamp(9);
    let last_used = None;
    Passkey {
        id,
        name,
        domain,
        credential,
        created,
        last_used,
    }
}
