//! Passwords imported from GoYin, which stored the MD5 of the password and a global salt.
//!
//! The state contains only an argon2id hash of that MD5, and the salts that GoYin may have used:
//!
//! ```text
//! goyin:SALT,SALT:$argon2id$v=19$…      the salts in base64
//! ```
//!
//! A stolen copy is therefore as hard to crack as any other hash. The next login replaces it with a regular hash.
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use md5::{Digest as _, Md5};

const MARK: &str = "goyin:";

/// Returns what the state stores. `hash` is the PHC string of an old MD5, and one of `salts` is in that MD5.
pub(crate) fn stored_form(salts: &[String], hash: &str) -> String {
    let salts: Vec<_> = salts
        .iter()
        .map(|salt| URL_SAFE_NO_PAD.encode(salt))
        .collect();
    format!("{MARK}{}:{hash}", salts.join(","))
}

/// Returns the MD5s that `password` may have had, and the PHC string of the right one. `None` for other hashes.
pub(super) fn candidates<'a>(password: &str, stored: &'a str) -> Option<(Vec<String>, &'a str)> {
    let (salts, hash) = stored.strip_prefix(MARK)?.split_once(':')?;
    let digests = salts.split(',').map(|salt| {
        let salt = URL_SAFE_NO_PAD.decode(salt).ok()?;
        Some(digest(password, &salt))
    });
    Some((digests.collect::<Option<_>>()?, hash))
}

/// Returns the MD5 of both in lower-case hex, as GoYin stored it.
pub(crate) fn digest(password: &str, salt: &[u8]) -> String {
    let digest = Md5::new_with_prefix(password).chain_update(salt).finalize();
    hex::encode(digest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_digest_is_found_with_any_of_the_salts() {
        // printf 'geheimsalt' | md5sum
        let old = "175cd1449e0790e6d6760a8b9d9073fa";
        let salts = ["newer:salt,".to_owned(), "salt".to_owned()];
        let stored = stored_form(&salts, "$argon2id$x");
        let (digests, hash) = candidates("geheim", &stored).unwrap();
        assert_eq!((digests.len(), hash), (2, "$argon2id$x"));
        assert_eq!(digests[1], old);
        assert_ne!(digests[0], old);
        assert_eq!(candidates("geheim", "$argon2id$x"), None);
        assert_eq!(candidates("geheim", "goyin:%:$argon2id$x"), None);
    }
}
