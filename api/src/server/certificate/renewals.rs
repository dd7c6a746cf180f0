//! Tests which renewed chains are accepted, and the warnings about the others.
use std::sync::LazyLock;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, KeyPair, KeyUsagePurpose, NameConstraints,
    date_time_ymd,
};
use rustls::RootCertStore;

use super::tests::{Files, NOW};
use super::*;

type Authority = CertifiedIssuer<'static, KeyPair>;
type Change = fn(&mut CertificateParams);
/// The texts of the certificate file and of the key file.
type Pair = (String, String);

const NAMES: [&str; 3] = ["yin.example", "www.yin.example", "192.0.2.1"];
const SAME: Change = |_| {};

/// The only root that the machine trusts in these tests.
static PUBLIC: LazyLock<Authority> = LazyLock::new(|| authority("Public", None, SAME));

fn roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add(PUBLIC.der().clone()).unwrap();
    roots
}

fn params(subject: &str, names: &[&str]) -> CertificateParams {
    let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut params = CertificateParams::new(names).unwrap();
    params.distinguished_name.push(DnType::CommonName, subject);
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = date_time_ymd(2100, 1, 1);
    params.use_authority_key_identifier_extension = true;
    params
}

fn authority(name: &str, issuer: Option<&Authority>, change: Change) -> Authority {
    let mut params = params(name, &[]);
    let key = KeyPair::generate().unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    change(&mut params);
    match issuer {
        Some(issuer) => CertifiedIssuer::signed_by(params, key, issuer).unwrap(),
        None => CertifiedIssuer::self_signed(params, key).unwrap(),
    }
}

/// Returns a server's certificate from `issuer`, followed by `rest`.
fn issue(names: &[&str], issuer: &Authority, rest: &[&Authority], change: Change) -> Pair {
    let mut params = params("server", names);
    let key = KeyPair::generate().unwrap();
    change(&mut params);
    let leaf = params.signed_by(&key, issuer).unwrap().pem();
    let rest: String = rest.iter().map(|it| it.pem()).collect();
    (leaf + &rest, key.serialize_pem())
}

fn under(issuer: &Authority) -> Pair {
    issue(&NAMES, issuer, &[issuer], SAME)
}

fn start(pair: &Pair) -> (Files, UsedCertificate) {
    let files = Files::new();
    files.write(&pair.0, &pair.1);
    let used = UsedCertificate::open_with(&files.settings, roots);
    (files, used.unwrap().unwrap())
}

/// Starts with `former` and installs `new` at the time `now`. Returns whether it is taken, and the warnings.
fn renew(former: &Pair, new: &Pair, now: Duration) -> (bool, String) {
    let (files, used) = start(former);
    let before = used.used.load().digest;
    files.write(&new.0, &new.1);
    let seen = used.look(None, now);
    used.look(Some(&seen), now).unwrap();
    (
        used.used.load().digest != before,
        used.warnings_at(now).concat(),
    )
}

fn assert_all_rejected(former: &Pair, cases: &[(Pair, &str)]) {
    let wrong = cases.iter().filter_map(|(new, expected)| {
        let (is_taken, warnings) = renew(former, new, NOW);
        let is_right = !is_taken && warnings.contains(expected);
        (!is_right).then(|| format!("{expected}: taken {is_taken}, warnings {warnings:?}"))
    });
    assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_renewal_for_other_names_or_purposes_is_rejected() {
    let middle = authority("Middle", Some(&PUBLIC), SAME);
    let named = |names: &[&str]| issue(names, &middle, &[&middle], SAME);
    let changed = |change: Change| issue(&NAMES, &middle, &[&middle], change);
    let for_clients: Change =
        |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let cases = [
        (named(&["mail.example"]), "not valid for yin.example, www"),
        (named(&["mail.example"]), "restart"),
        (named(&NAMES[..2]), "not valid for 192.0.2.1,"),
        (
            named(&["*.yin.example", NAMES[2]]),
            "not valid for yin.example,",
        ),
        (named(&[]), "subjectAltName"),
        (changed(for_clients), "serverAuth"),
        (
            changed(|it| it.key_usages = vec![KeyUsagePurpose::CrlSign]),
            "digitalSignature",
        ),
        (
            changed(|it| it.not_before = date_time_ymd(2099, 1, 1)),
            "not valid yet",
        ),
        (
            changed(|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)),
            "chain is not valid",
        ),
    ];
    assert_all_rejected(&under(&middle), &cases);
}

#[test]
fn a_renewal_with_a_broken_chain_or_from_another_authority_is_rejected() {
    let private = authority("Private", None, SAME);
    for root in [&*PUBLIC, &private] {
        let below = |name, change| authority(name, Some(root), change);
        let middle = below("Middle", SAME);
        let namesake = below("Middle", SAME);
        let lower = authority("Lower", Some(&middle), SAME);
        let expired = below("Old", |it| it.not_after = date_time_ymd(2021, 1, 1));
        let no_authority = below("Server", |it| it.is_ca = IsCa::ExplicitNoCa);
        let constrained = below("Narrow", |it| {
            it.name_constraints = Some(NameConstraints {
                permitted_subtrees: vec![GeneralSubtree::DnsName("other.example".to_owned())],
                excluded_subtrees: Vec::new(),
            });
        });
        let from = |root, name| under(&authority(name, Some(&authority(root, None, SAME)), SAME));
        let key = KeyPair::generate().unwrap();
        let self_signed = params("server", &NAMES).self_signed(&key).unwrap();
        let mut cut = under(&middle);
        cut.0.truncate(cut.0.len() - 100);
        let cases = [
            (issue(&NAMES, &middle, &[], SAME), "missing intermediate"),
            (under(&lower), "missing intermediate"),
            (issue(&NAMES, &lower, &[&middle, &lower], SAME), "in order"),
            (
                issue(&NAMES, &middle, &[&namesake], SAME),
                "is not signed by certificate 2",
            ),
            (under(&expired), "certificate 2 (\"CN=Old\") has expired"),
            (under(&no_authority), "may not sign"),
            (under(&constrained), "chain is not valid"),
            (from("Other", "Middle"), "ends at \"CN=Other\""),
            (from("Private", "Middle"), "not the previous authority"),
            (from("Test", "(STAGING) Ersatz"), "staging"),
            ((self_signed.pem(), key.serialize_pem()), "self-signed"),
            (cut, "incomplete"),
        ];
        assert_all_rejected(&under(&middle), &cases);
        assert_all_rejected(&issue(&NAMES, &middle, &[&middle, root], SAME), &cases);
    }
}

#[test]
fn usual_renewals_are_accepted_without_a_warning() {
    let root = authority("Private", None, SAME);
    let [middle, next] = ["Middle", "Next"].map(|name| authority(name, Some(&root), SAME));
    let more = ["YIN.example", "*.yin.example", "192.0.2.1", "new.example"];
    let with_root = issue(&NAMES, &middle, &[&middle, &root], SAME);
    let cases = [
        (under(&middle), under(&middle)),
        (under(&middle), under(&next)),
        (under(&middle), issue(&more, &middle, &[&middle], SAME)),
        (under(&middle), with_root.clone()),
        (with_root, under(&next)),
        (under(&middle), under(&authority("R3", Some(&PUBLIC), SAME))),
        (
            issue(&NAMES, &root, &[], SAME),
            issue(&NAMES, &root, &[], SAME),
        ),
        // The operator adds the intermediate certificate that was missing.
        (issue(&NAMES, &middle, &[], SAME), under(&middle)),
    ];
    for (number, (former, new)) in cases.iter().enumerate() {
        assert_eq!(renew(former, new, NOW), (true, String::new()), "{number}");
    }
}

#[test]
fn a_doubtful_renewal_replaces_an_expired_certificate_with_a_warning() {
    let middle = authority("Middle", Some(&PUBLIC), SAME);
    let ending: Change = |it| it.not_after = date_time_ymd(2030, 1, 1);
    let former = issue(&NAMES, &middle, &[&middle], ending);
    let fewer = issue(&NAMES[..1], &middle, &[&middle], SAME);
    let (is_taken, warnings) = renew(&former, &fewer, NOW + 3_650 * DAY);
    assert!(
        is_taken && warnings.contains("www.yin.example"),
        "{warnings}"
    );
}

#[test]
fn a_start_warns_of_defects_and_of_the_first_expiry_in_the_chain() {
    let middle = authority("Middle", Some(&PUBLIC), |it| {
        it.not_after = date_time_ymd(2090, 1, 1);
    });
    let links_to_issuer: Change = |it| {
        let access = b"\x30\x16\x30\x14\x06\x08\x2b\x06\x01\x05\x05\x07\x30\x02\x86\x08http://a";
        let id = [1, 3, 6, 1, 5, 5, 7, 1, 1];
        it.custom_extensions = vec![CustomExtension::from_oid_content(&id, access.to_vec())];
    };
    let disordered = || issue(&NAMES, &middle, &[&PUBLIC, &middle], SAME);
    for (pair, expected) in [
        (
            issue(&NAMES, &middle, &[], links_to_issuer),
            "fullchain.pem",
        ),
        (issue(&[], &middle, &[&middle], SAME), "subjectAltName"),
        (disordered(), "in order"),
    ] {
        let warnings = start(&pair).1.warnings_at(NOW).concat();
        assert!(warnings.contains(expected), "{expected}: {warnings}");
    }
    // A defect that clients have tolerated so far does not block renewals.
    let (is_taken, warnings) = renew(&disordered(), &disordered(), NOW);
    assert!(is_taken && warnings.contains("in order"), "{warnings}");

    let (_files, used) = start(&under(&middle));
    let ends = used.used.load().ends();
    assert_eq!(
        i64::try_from(ends.as_secs()),
        Ok(date_time_ymd(2090, 1, 1).unix_timestamp())
    );
    let warnings = used.warnings_at(ends - 2 * DAY).concat();
    assert!(
        warnings.contains("Middle\") expires in 2 days"),
        "{warnings}"
    );
}
