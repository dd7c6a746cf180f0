//! The part of the ACME state that only voters can decrypt: the keys, the open order and the backoff.
use std::collections::BTreeSet;

use anyhow::{Result, anyhow};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use transport::identity::SealKey;
use yin_data::random;

use crate::config::https::AcmeConfig;

/// Distinguishes this ciphertext from the CA's key, which is sealed with the same key.
const CONTEXT: &[u8] = b"yin acme secrets";
/// The first delay after a failure. Let's Encrypt allows five failed validations per hour.
const RETRY_FIRST_S: u64 = 60;
const RETRY_MAX_S: u64 = 3_600;
/// After this many rejections, which take three days, attempts are daily. Let's Encrypt pauses a name that has failed
/// 1,152 times, and forgives one failure a day.
const HOURLY_REJECTIONS_MAX: u32 = 72;
const DAY_S: u64 = 24 * 3_600;
/// The longest `Retry-After` that is obeyed. No limit of Let's Encrypt lasts longer.
const WAIT_MAX_S: u64 = 7 * DAY_S;
/// An order is abandoned after this many failed attempts, which take about six hours.
const ORDER_ATTEMPTS_MAX: u32 = 12;
/// A name that the certificate has gives way to a missing one only after it has failed for this long.
const BRIEF_FAILURE_S: u64 = 3_600;
/// Separates certificates for settings that keep changing.
const CHANGE_PAUSE_S: u64 = 12 * 3_600;

/// The settings that determine an order.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) directory: String,
    pub(super) email: Option<String>,
    pub(super) profile: Option<String>,
    pub(super) domains: BTreeSet<String>,
}

/// Stored as JSON, so that later builds can add fields. It has no `Debug`, to keep it out of logs.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Secrets {
    /// The settings to which the account, the order and the backoff belong.
    pub(super) request: Request,
    /// The account's credentials, in the format of `instant-acme`.
    pub(super) account: Option<String>,
    pub(super) order: Option<OpenOrder>,
    pub(super) issued: Option<Issued>,
    /// Names that failed validation, and that the next or the open order omits.
    pub(super) omitted: BTreeSet<String>,
    /// Consecutive failed attempts.
    pub(super) failures: u32,
    /// The attempts since the last certificate that the CA has rejected, or could not validate.
    rejections: u32,
    /// Unix time before which the CA is not contacted.
    pub(super) paused_until_s: u64,
    /// The part of that pause for which the CA has asked.
    long_pause_s: u64,
    /// The failed attempts to add the names that the certificate lacks, and the Unix time of the next one. Renewals
    /// leave those names out until then, so that they cannot block the others.
    retries: u32,
    retry_s: u64,
    /// The Unix time since which orders fail because of a name that the certificate has.
    failing_since_s: Option<u64>,
}

/// It is committed before it is finalised, so the key of an issued certificate is never lost.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct OpenOrder {
    pub(super) url: String,
    /// PEM.
    pub(super) key: String,
    pub(super) failures: u32,
}

/// Belongs to the chain in the state.
#[derive(Serialize, Deserialize)]
pub(super) struct Issued {
    pub(super) request: Request,
    /// PEM.
    pub(super) key: String,
    /// Unix time.
    pub(super) at_s: u64,
    /// How many certificates in a row, up to this one, replaced one for other settings within a week.
    pub(super) changes: u32,
}

impl Request {
    pub(super) fn of(settings: &AcmeConfig) -> Self {
        let domains = settings.domains.iter();
        Self {
            directory: settings.directory.clone(),
            email: settings.email.clone().filter(|it| !it.is_empty()),
            profile: settings.profile().map(str::to_owned),
            domains: domains.map(|it| canonical(it)).collect(),
        }
    }

    /// Returns whether a certificate for this request also satisfies `wanted`. Additional names do no harm, so
    /// leaders do not replace each other's certificates while a name is added node by node.
    pub(super) fn covers(&self, wanted: &Self) -> bool {
        (&self.directory, &self.profile) == (&wanted.directory, &wanted.profile)
            && self.domains.is_superset(&wanted.domains)
    }
}

impl Secrets {
    /// Returns the nonce, followed by the ciphertext.
    pub(super) fn seal(&self, key: &SealKey) -> Result<Vec<u8>> {
        let bytes = random::bytes::<NONCE_LEN>();
        let mut body = serde_json::to_vec(self)?;
        let nonce = Nonce::assume_unique_for_key(bytes);
        let sealed = cipher(key).seal_in_place_append_tag(nonce, Aad::from(CONTEXT), &mut body);
        sealed.map_err(|_| anyhow!("the ACME keys cannot be encrypted"))?;
        Ok([&bytes[..], &body].concat())
    }

    /// Returns `None` if `sealed` is empty or was encrypted with another key, as in a restored cluster.
    pub(super) fn unseal(sealed: &[u8], key: &SealKey) -> Result<Option<Self>> {
        let Some((nonce, body)) = sealed.split_first_chunk::<NONCE_LEN>() else {
            return Ok(None);
        };
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let mut body = body.to_vec();
        match cipher(key).open_in_place(nonce, Aad::from(CONTEXT), &mut body) {
            Ok(plain) => Ok(Some(serde_json::from_slice(plain)?)),
            Err(_) => Ok(None),
        }
    }

    /// Switches to other settings. They may have removed the cause of a failure, so the backoff ends. Returns
    /// `false` if their certificate must wait, because leaders with different settings may be taking turns.
    pub(super) fn adopt(&mut self, wanted: &Request, now_s: u64) -> bool {
        let former = std::mem::replace(&mut self.request, wanted.clone());
        if former.directory != wanted.directory {
            self.account = None;
        }
        if !(former.covers(wanted) && wanted.covers(&former)) {
            self.order = None;
            self.omitted.clear();
        }
        let issued = self.issued.as_ref();
        let issued = issued.filter(|it| it.changes >= 2 && !it.request.covers(wanted));
        self.paused_until_s = issued.map_or(0, |it| it.at_s + CHANGE_PAUSE_S);
        self.failures = 0;
        self.rejections = 0;
        self.retries = 0;
        self.retry_s = 0;
        self.failing_since_s = None;
        self.paused_until_s <= now_s
    }

    pub(super) fn is_paused(&self, now_s: u64) -> bool {
        self.is_ahead(self.paused_until_s, now_s)
    }

    /// Returns whether the certificate lacks names, and it is time to try them.
    pub(super) fn is_retry_due(&self, now_s: u64) -> bool {
        self.served() != self.request.domains && !self.is_ahead(self.retry_s, now_s)
    }

    /// A time that is further ahead than any pause was set by a wrong clock.
    fn is_ahead(&self, time_s: u64, now_s: u64) -> bool {
        (1..=self.long_pause_s + DAY_S + RETRY_MAX_S).contains(&time_s.saturating_sub(now_s))
    }

    /// Returns the wanted names that the certificate has.
    pub(super) fn served(&self) -> BTreeSet<String> {
        let nameless = Request {
            domains: BTreeSet::new(),
            ..self.request.clone()
        };
        let issued = self
            .issued
            .as_ref()
            .filter(|it| it.request.covers(&nameless));
        issued.map_or_else(BTreeSet::new, |it| {
            &it.request.domains & &self.request.domains
        })
    }

    /// Before a new order: omits the names that the certificate lacks, unless it is time to try them.
    pub(super) fn choose_names(&mut self, now_s: u64) {
        let served = self.served();
        if self.order.is_none()
            && self.omitted.is_empty()
            && !served.is_empty()
            && !self.is_retry_due(now_s)
        {
            self.omitted = &self.request.domains - &served;
        }
    }

    /// Returns the request without the omitted names.
    pub(super) fn ordered(&self) -> Request {
        Request {
            domains: &self.request.domains - &self.omitted,
            ..self.request.clone()
        }
    }

    /// Omits the `failed` names from the next order, if the other names need a certificate now: they have none, or it
    /// `is_expiring`. A name that may only be failing briefly keeps a certificate that is still good. Returns whether it did.
    pub(super) fn omit(
        &mut self,
        failed: &BTreeSet<String>,
        is_expiring: bool,
        now_s: u64,
    ) -> bool {
        let before = self.ordered();
        let rest = Request {
            domains: &before.domains - failed,
            ..before.clone()
        };
        let is_served = !is_expiring
            && self
                .issued
                .as_ref()
                .is_some_and(|it| it.request.covers(&rest));
        let is_useful = rest != before && !rest.domains.is_empty() && !is_served;
        let served = self.served();
        let mut is_brief = false;
        if !served.is_disjoint(failed) {
            is_brief = now_s < *self.failing_since_s.get_or_insert(now_s) + BRIEF_FAILURE_S;
        } else if !failed.is_empty() && served.is_disjoint(&self.omitted) {
            self.failing_since_s = None;
        }
        let omits = is_useful && (is_expiring || !is_brief);
        if omits {
            self.omitted = &self.request.domains - &rest.domains;
        }
        omits
    }

    /// Records that the open order, with this key, has ended with a certificate.
    pub(super) fn complete(&mut self, key: String, now_s: u64, lifetime_s: u64) {
        let request = self.ordered();
        if self.omitted.is_empty() {
            self.retries = 0;
            self.retry_s = 0;
        } else if !self.is_ahead(self.retry_s, now_s) {
            self.postpone_retry(now_s);
        }
        self.omitted.clear();
        let former = self.issued.take().filter(|it| !it.request.covers(&request));
        let former = former.filter(|it| now_s < it.at_s + 7 * 24 * 3_600);
        self.issued = Some(Issued {
            request,
            key,
            at_s: now_s,
            changes: former.map_or(0, |it| it.changes + 1),
        });
        self.order = None;
        self.failures = 0;
        self.rejections = 0;
        self.failing_since_s = None;
        // This limits the orders that a wrong clock or a wrong suggestion can cause.
        self.paused_until_s = now_s + (lifetime_s / 4).clamp(1, CHANGE_PAUSE_S / 2);
    }

    /// Counts a failure, and pauses for at least `wait_s`. Returns the time of the next attempt with the same names.
    pub(super) fn back_off(&mut self, now_s: u64, wait_s: u64, is_rejected: bool) -> u64 {
        let served = self.served();
        let is_addition = !served.is_empty() && !self.ordered().domains.is_subset(&served);
        let wait_s = wait_s.min(WAIT_MAX_S);
        let delay_s = match self.rejections {
            HOURLY_REJECTIONS_MAX.. if is_rejected => DAY_S,
            _ => doubled_s(self.failures).min(RETRY_MAX_S),
        };
        self.rejections += u32::from(is_rejected && !is_addition);
        self.long_pause_s = match self.is_ahead(self.retry_s, now_s) {
            true => wait_s.max(self.retry_s - now_s),
            false => wait_s,
        };
        self.paused_until_s = now_s + delay_s.max(wait_s);
        self.failures = self.failures.saturating_add(1);
        // An order survives an outage of the CA, but one that can never finish must not block all others.
        self.order.take_if(|order| {
            order.failures += 1;
            order.failures >= ORDER_ATTEMPTS_MAX
        });
        if self.order.is_some() {
            return self.paused_until_s;
        }
        self.omitted.clear();
        if !is_addition {
            return self.paused_until_s;
        }
        self.failures = 0;
        // The limit may be that of the missing name alone. If not, a renewal gets its own `Retry-After`.
        self.paused_until_s = if is_rejected { now_s } else { now_s + wait_s };
        self.postpone_retry(now_s + wait_s);
        self.retry_s
    }

    fn postpone_retry(&mut self, from_s: u64) {
        self.retry_s = from_s + doubled_s(self.retries).min(DAY_S);
        self.retries = self.retries.saturating_add(1);
    }
}

fn doubled_s(failures: u32) -> u64 {
    RETRY_FIRST_S << failures.min(16)
}

fn cipher(key: &SealKey) -> LessSafeKey {
    let key = UnboundKey::new(&CHACHA20_POLY1305, &key.0).expect("the key has 32 bytes");
    LessSafeKey::new(key)
}

/// Spells a name as CAs and certificates do. An IPv6 address has many spellings.
fn canonical(name: &str) -> String {
    match name.parse::<std::net::IpAddr>() {
        Ok(address) => address.to_canonical().to_string(),
        Err(_) => name.to_ascii_lowercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_seal_key_reveals_the_secrets() {
        let secrets = Secrets {
            account: Some("private".into()),
            ..Secrets::default()
        };
        let sealed = secrets.seal(&SealKey([1; 32])).unwrap();
        assert!(!String::from_utf8_lossy(&sealed).contains("private"));
        let account = |key| {
            Secrets::unseal(&sealed, &SealKey([key; 32]))
                .unwrap()?
                .account
        };
        assert_eq!([1, 2].map(account), [secrets.account, None]);
    }

    #[test]
    fn a_failing_name_is_omitted_only_before_expiry_and_tried_again() {
        let mut secrets = Secrets::default();
        let old = BTreeSet::from(["old".to_owned()]);
        secrets.request.domains = ["new", "old"].map(String::from).into();
        secrets.complete(String::new(), 1, 100);
        assert!(!secrets.omit(&old, false, 75));
        assert!(!secrets.omit(&secrets.request.domains.clone(), true, 75));
        assert!(secrets.omit(&old, true, 75));
        secrets.complete(String::new(), 75, 100);
        assert_eq!(
            Vec::from_iter(&secrets.issued.as_ref().unwrap().request.domains),
            ["new"]
        );
        assert!(secrets.ordered() == secrets.request);
        assert!(
            !secrets.omit(&old, false, 75),
            "the new name has its certificate"
        );
    }

    /// Follows a certificate that lacks `missing` and is due for renewal, for `days`. The CA names only the first of
    /// the `lapsed` names in an order. Returns the number of failed orders, and the time of the next certificate.
    fn follow(lapsed: &[&str], days: u64) -> (u32, Option<u64>) {
        let mut secrets = Secrets::default();
        secrets.request.domains = ["flaky", "good", "missing"].map(String::from).into();
        secrets.omitted.insert("missing".to_owned());
        secrets.complete(String::new(), 0, 4);
        let mut failures = 0;
        for now_s in (60..days * DAY_S).step_by(20) {
            if secrets.is_paused(now_s) {
                continue;
            }
            secrets.choose_names(now_s);
            let ordered = secrets.ordered().domains;
            let Some(name) = lapsed.iter().find(|it| ordered.contains(**it)) else {
                return (failures, Some(now_s));
            };
            failures += 1;
            if !secrets.omit(&[(*name).to_owned()].into(), false, now_s) {
                secrets.back_off(now_s, 0, true);
            }
        }
        (failures, None)
    }

    #[test]
    fn a_served_name_gives_way_to_a_missing_one_only_after_an_hour_of_failures() {
        let (failures, issued_s) = follow(&["flaky"], 1);
        assert!(
            (3_600..3 * 3_600).contains(&issued_s.unwrap()),
            "{issued_s:?}"
        );
        assert!(failures < 40, "{failures}");
        let (failures, issued_s) = follow(&["flaky", "missing"], 6);
        assert!(issued_s.is_none() && failures < 6 * 40, "{failures}");
    }

    #[test]
    fn the_rate_limit_of_a_missing_name_does_not_pause_renewals() {
        for is_rejected in [true, false] {
            let mut secrets = Secrets::default();
            secrets.request.domains = ["good", "missing"].map(String::from).into();
            secrets.omitted.insert("missing".to_owned());
            secrets.complete(String::new(), 0, 6 * DAY_S);
            secrets.back_off(DAY_S, 7 * DAY_S, is_rejected);
            assert_eq!(secrets.is_paused(4 * DAY_S), !is_rejected);
            secrets.choose_names(2 * DAY_S);
            secrets.back_off(2 * DAY_S, 0, true);
            assert!(!secrets.is_retry_due(3 * DAY_S) && !secrets.is_retry_due(8 * DAY_S));
        }
    }

    #[test]
    fn alternating_settings_do_not_exhaust_the_rate_limit() {
        let mut secrets = Secrets::default();
        let may_order = ["a", "b", "a", "b"].map(|name| {
            let wanted = Request {
                domains: [name.to_owned()].into(),
                ..Request::default()
            };
            let may_order = secrets.adopt(&wanted, 1);
            secrets.complete(String::new(), 1, 100);
            may_order
        });
        assert_eq!(may_order, [true, true, true, false]);
    }

    /// The CA rejects every order with `dead`, and does not say why.
    #[test]
    fn a_lapsed_name_is_tried_daily_and_never_delays_a_renewal() {
        let mut secrets = Secrets::default();
        secrets.request.domains = ["dead", "good"].map(String::from).into();
        secrets.omitted.insert("dead".to_owned());
        secrets.complete(String::new(), 0, 90 * DAY_S);
        let mut failures = 0;
        let mut renewed_days = vec![0];
        for now_s in (0..400 * DAY_S).step_by(600) {
            let is_old = now_s >= (renewed_days[renewed_days.len() - 1] + 60) * DAY_S;
            if secrets.is_paused(now_s) || !(is_old || secrets.is_retry_due(now_s)) {
                continue;
            }
            secrets.choose_names(now_s);
            if secrets.ordered().domains.contains("dead") {
                failures += 1;
                secrets.back_off(now_s, 0, true);
            } else {
                renewed_days.push(now_s / DAY_S);
                secrets.complete(String::new(), now_s, 90 * DAY_S);
            }
        }
        assert_eq!(renewed_days, [0, 60, 120, 180, 240, 300, 360]);
        assert!((380..420).contains(&failures), "{failures}");
    }

    #[test]
    fn the_only_name_does_not_reach_the_limit_of_failures_and_retry_after_is_obeyed() {
        let mut secrets = Secrets::default();
        let end_s = (0..500).fold(0, |now_s, _| secrets.back_off(now_s, 0, true));
        assert!(end_s > 400 * DAY_S);
        assert_eq!(
            secrets.back_off(end_s, 0, false),
            end_s + 3_600,
            "the CA is unreachable"
        );
        secrets.back_off(end_s, 3 * DAY_S, true);
        let is_paused = [0, 3 * DAY_S - 1, 3 * DAY_S].map(|it| secrets.is_paused(end_s + it));
        assert_eq!(is_paused, [true, true, false]);
        assert!(!secrets.is_paused(0), "a wrong clock has set it");
    }

    #[test]
    fn the_pause_doubles_up_to_an_hour() {
        let mut secrets = Secrets::default();
        let minutes = [(); 8].map(|()| secrets.back_off(0, 0, true) / 60);
        assert_eq!(minutes, [1, 2, 4, 8, 16, 32, 60, 60]);
    }
}
