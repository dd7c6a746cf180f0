//! Checks names that several clients register concurrently. Each name has one permanent winner, and only
//! the winner's password works.
use std::collections::BTreeMap;

use crate::history::{Action, Call, Grant, Outcome};
use crate::verdict::Verdict;

/// Evaluates all names of a history. Each claim has its own password, which only its retries repeat.
pub fn check(calls: &[Call]) -> Verdict {
    let mut names: BTreeMap<&str, Name<'_>> = BTreeMap::new();
    for call in calls {
        match &call.action {
            Action::Register {
                name,
                password,
                granted,
            } => {
                let claim = Attempt::of(call, password, granted.as_ref());
                names.entry(name).or_default().claims.push(claim);
            }
            Action::Login {
                name,
                password,
                granted,
            } => {
                let login = Attempt::of(call, password, granted.as_ref());
                names.entry(name).or_default().logins.push(login);
            }
            _ => {}
        }
    }
    names
        .iter()
        .map(|(name, requested)| requested.check(name))
        .fold(Verdict::Valid, Verdict::and)
}

#[derive(Default)]
struct Name<'a> {
    claims: Vec<Attempt<'a>>,
    logins: Vec<Attempt<'a>>,
}

/// A registration or a login.
struct Attempt<'a> {
    call: &'a Call,
    password: &'a str,
    /// The response, if the call succeeded.
    granted: Option<&'a Grant>,
}

impl<'a> Attempt<'a> {
    fn of(call: &'a Call, password: &'a str, granted: Option<&'a Grant>) -> Self {
        Self {
            call,
            password,
            granted: granted.filter(|_| call.outcome == Outcome::Ok),
        }
    }

    fn user(&self) -> Option<&'a str> {
        match self.granted {
            Some(Grant::To(user)) => Some(user),
            Some(Grant::Rejected) | None => None,
        }
    }

    fn is_rejected(&self) -> bool {
        self.granted == Some(&Grant::Rejected)
    }

    /// It won the name, or may have won it with an unknown outcome.
    fn may_have_won(&self) -> bool {
        self.call.outcome == Outcome::Unknown || self.user().is_some()
    }

    fn precedes(&self, other: &Self) -> bool {
        let ended = self.call.ended;
        ended.is_some_and(|ended| ended < other.call.invoked)
    }
}

fn invalid(reason: String, requests: &[&Attempt<'_>]) -> Verdict {
    let mut operations: Vec<usize> = requests
        .iter()
        .map(|request| request.call.invoked)
        .collect();
    operations.sort_unstable();
    operations.dedup();
    Verdict::Invalid { reason, operations }
}

impl Name<'_> {
    fn check(&self, name: &str) -> Verdict {
        self.check_winners(name)
            .and(self.check_rejections(name))
            .and(self.check_logins(name))
    }

    /// All accepted claims and logins must be of one user with one password.
    fn check_winners(&self, name: &str) -> Verdict {
        let mut winner: Option<&Attempt<'_>> = None;
        for request in self.claims.iter().chain(&self.logins) {
            let Some(user) = request.user() else { continue };
            match winner {
                Some(first) if first.user() != Some(user) => {
                    let other = first.user().unwrap_or_default();
                    let reason = format!("{name} belongs to {other} and to {user}");
                    return invalid(reason, &[first, request]);
                }
                Some(first) if first.password != request.password => {
                    let reason = format!("{name} accepts two passwords");
                    return invalid(reason, &[first, request]);
                }
                Some(_) => {}
                None => winner = Some(request),
            }
        }
        let mut won = self.claims.iter().filter(|claim| claim.user().is_some());
        if let (Some(first), Some(second)) = (won.next(), won.next()) {
            return invalid(format!("{name} was registered twice"), &[first, second]);
        }
        Verdict::Valid
    }

    /// A name may be rejected only if another claim may have won it.
    fn check_rejections(&self, name: &str) -> Verdict {
        for rejected in self.claims.iter().filter(|claim| claim.is_rejected()) {
            let mut others = self.claims.iter().filter(|claim| {
                claim.may_have_won()
                    && rejected
                        .call
                        .ended
                        .is_none_or(|end| claim.call.invoked < end)
            });
            if others.next().is_none() {
                let reason =
                    format!("{name} was rejected as taken, but nobody can have registered it");
                return invalid(reason, &[rejected]);
            }
        }
        Verdict::Valid
    }

    fn check_logins(&self, name: &str) -> Verdict {
        for login in &self.logins {
            let claims = || {
                let claims = self.claims.iter();
                claims.filter(|claim| claim.password == login.password)
            };
            if login.user().is_some() {
                let is_possible = claims().any(|claim| {
                    let is_begun = login.call.ended.is_none_or(|end| claim.call.invoked < end);
                    claim.may_have_won() && is_begun
                });
                if !is_possible {
                    let reason = format!("{name} accepts the password of a failed registration");
                    let mut requests: Vec<&Attempt<'_>> = claims().collect();
                    requests.push(login);
                    return invalid(reason, &requests);
                }
            }
            // An accepted claim or a successful login shows the winner.
            let requests = claims().chain(self.logins.iter());
            let mut winners = requests.filter(|request| {
                request.user().is_some()
                    && request.password == login.password
                    && request.precedes(login)
            });
            if login.is_rejected()
                && let Some(winner) = winners.next()
            {
                let reason = format!("{name} no longer accepts its owner's password");
                return invalid(reason, &[winner, login]);
            }
        }
        Verdict::Valid
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Builder, Kind, calls};

    fn to(user: &str) -> Option<Grant> {
        Some(Grant::To(user.into()))
    }

    fn register(password: &str, granted: Option<Grant>) -> Action {
        Action::Register {
            name: "n".into(),
            password: password.into(),
            granted,
        }
    }

    fn login(password: &str, granted: Option<Grant>) -> Action {
        Action::Login {
            name: "n".into(),
            password: password.into(),
            granted,
        }
    }

    fn evaluate(history: Builder) -> Verdict {
        check(&calls(&history.build()).unwrap())
    }

    fn won() -> Builder {
        Builder::default().ok(1, register("p", to("7")))
    }

    #[test]
    fn one_winner_passes_also_after_a_lost_reply() {
        let rejected = || Some(Grant::Rejected);
        let plain = won()
            .ok(2, register("q", rejected()))
            .ok(1, login("p", to("7")))
            .ok(2, login("q", rejected()));
        assert_eq!(evaluate(plain), Verdict::Valid);
        let lost = Builder::default()
            .event(1, Kind::Invoke, register("p", None))
            .event(1, Kind::Info, register("p", None))
            .ok(2, register("p", rejected()))
            .ok(2, login("p", to("7")));
        assert_eq!(evaluate(lost), Verdict::Valid);
    }

    #[test]
    fn two_winners_and_wrong_logins_are_found() {
        let rejected = || Some(Grant::Rejected);
        for wrong in [
            register("q", to("8")),
            register("q", to("7")),
            register("p", to("7")),
            login("p", to("8")),
            login("q", to("7")),
            login("p", rejected()),
        ] {
            assert!(
                evaluate(won().ok(2, wrong.clone())).is_invalid(),
                "{wrong:?}"
            );
        }
        let nobody = Builder::default().ok(1, register("p", rejected()));
        assert!(evaluate(nobody).is_invalid());
        let failed = Builder::default()
            .event(1, Kind::Invoke, register("p", None))
            .event(1, Kind::Fail, register("p", None))
            .ok(2, login("p", to("7")));
        assert!(evaluate(failed).is_invalid());
    }
}
