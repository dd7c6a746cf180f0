//! Codes for recovery, password reset, email verification and invitations.
//!
//! A code is 80 random bits in Crockford's base 32, such as `7K3M-Q9ZD-04XW-HB2R`. That is too many to guess,
//! even offline, so the state stores a plain SHA-256.
use api_common::runtime;
use api_common::runtime::Random;
use model::account::CodeHash;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};

use crate::notify::mail;
use crate::notify::mail::MailKind;

const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
/// The number of recovery codes in a set.
const RECOVERY_CODES: usize = 8;

/// Returns a new code.
pub fn generate(random: &dyn Random) -> String {
    let symbols =
        runtime::random::<16>(random).map(|byte| char::from(ALPHABET[usize::from(byte % 32)]));
    let groups: Vec<String> = symbols.chunks(4).map(String::from_iter).collect();
    groups.join("-")
}

/// Returns a new set of recovery codes.
pub(crate) fn recovery_set(random: &dyn Random) -> Vec<String> {
    (0..RECOVERY_CODES).map(|_| generate(random)).collect()
}

/// Returns the hash of a code as a person typed it: case, width, separators and the letters that look like
/// 0 and 1 do not matter.
#[must_use]
pub fn hash(code: &str) -> CodeHash {
    // Normalizing a long text is expensive, and no code is this long.
    let folded = model::account::user::fold_name(&code.chars().take(100).collect::<String>());
    let symbols = folded.chars().filter(|symbol| symbol.is_alphanumeric());
    let canonical: String = symbols
        .map(|symbol| match symbol {
            'o' => '0',
            'i' | 'l' => '1',
            other => other,
        })
        .collect();
    CodeHash(Sha256::digest(canonical).into())
}

/// Returns the URL at which the web app resets the password of `name` with `code`.
#[must_use]
pub fn reset_link(public_url: &str, name: &str, code: &str) -> String {
    mail::link(public_url, MailKind::ResetPassword, name, code)
}

/// Returns the URL at which the web app signs up with the invitation `code`.
#[must_use]
pub fn invitation_link(public_url: &str, code: &str) -> String {
    let base = public_url.trim_end_matches('/');
    format!("{base}/#/signup?invite={code}")
}

/// Like [`invitation_link`], for an invitation that offers to follow `inviter`. The app only displays that name.
pub(crate) fn follow_link(public_url: &str, code: &str, inviter: &str) -> String {
    let name = utf8_percent_encode(inviter, NON_ALPHANUMERIC);
    let link = invitation_link(public_url, code);
    format!("{link}&follow=1&inviter={name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_survives_retyping() {
        let code = hash("7K3M-Q9ZD-04XW-HB1R");
        for typed in [
            "7k3m q9zd o4xw hblr\n",
            "7K3MQ9ZD04XWHBIR",
            "７Ｋ３Ｍ—Q9ZD–04XW-HB1R",
        ] {
            assert_eq!(hash(typed), code, "{typed}");
        }
        assert_ne!(hash("7K3M-Q9ZD-04XW-HB1S"), code);
    }
}
