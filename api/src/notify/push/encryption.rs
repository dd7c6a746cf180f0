//! Encrypts a push message for one device (RFC 8291), as a single record of the `aes128gcm` coding (RFC 8188).
use model::social::push::Subscription;
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::agreement::{self, ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey};
use ring::error::Unspecified;
use ring::hmac::{self, HMAC_SHA256};
use ring::rand::{self, SystemRandom};

/// The size of a body that every push service must accept.
const RECORD_BYTES: u32 = 4_096;
/// The rest of such a body is the header, the delimiter and the tag.
const TEXT_BYTES_MAX: usize = 3_993;

/// Returns the request body. Fails if the text is too long or the device's key is not valid.
pub(super) fn encrypt(device: &Subscription, text: &[u8]) -> Result<Vec<u8>, Unspecified> {
    let random = SystemRandom::new();
    let private = EphemeralPrivateKey::generate(&ECDH_P256, &random)?;
    let public = private.compute_public_key()?;
    let salt = rand::generate(&random)?;
    let peer = UnparsedPublicKey::new(&ECDH_P256, &device.public_key);
    agreement::agree_ephemeral(private, &peer, |shared| {
        seal(device, shared, public.as_ref(), salt.expose(), text)
    })?
}

fn seal(
    device: &Subscription,
    shared: &[u8],
    own_key: &[u8],
    salt: [u8; 16],
    text: &[u8],
) -> Result<Vec<u8>, Unspecified> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Unspecified);
    }
    let info = [b"WebPush: info\0", &device.public_key[..], own_key].concat();
    let secret = hkdf(&device.auth_secret, shared, &info);
    let key = hkdf(&salt, secret.as_ref(), b"Content-Encoding: aes128gcm\0");
    let nonce = hkdf(&salt, secret.as_ref(), b"Content-Encoding: nonce\0");
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &key.as_ref()[..16])?);
    let nonce = Nonce::try_assume_unique_for_key(&nonce.as_ref()[..12])?;
    // 2 marks the last record, and 65 is the length of the key.
    let mut record = [text, &[2]].concat();
    key.seal_in_place_append_tag(nonce, Aad::empty(), &mut record)?;
    let size = RECORD_BYTES.to_be_bytes();
    Ok([&salt[..], &size, &[65], own_key, &record].concat())
}

/// Returns the first 32 bytes of HKDF-SHA-256.
fn hkdf(salt: &[u8], secret: &[u8], info: &[u8]) -> hmac::Tag {
    let sign = |key: &[u8], data: &[u8]| hmac::sign(&hmac::Key::new(HMAC_SHA256, key), data);
    sign(sign(salt, secret).as_ref(), &[info, &[1]].concat())
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn the_example_of_rfc_8291_is_reproduced() {
        let [device_key, auth, shared, body] = [
            "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4",
            "BTBZMqHH6r4Tts7J_aSIgg",
            "kyrL1jIIOHEzg3sM2ZWRHDRB62YACZhhSlknJ672kSs",
            "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK\
             6PBru3jl7A_yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN",
        ]
        .map(|text| URL_SAFE_NO_PAD.decode(text).unwrap());
        let device = Subscription {
            public_key: device_key,
            auth_secret: auth.try_into().unwrap(),
            ..Subscription::default()
        };
        let text = b"When I grow up, I want to be a watermelon";
        let salt = body[..16].try_into().unwrap();
        let own_key = &body[21..86];
        assert_eq!(seal(&device, &shared, own_key, salt, text).unwrap(), body);
        assert_eq!(encrypt(&device, &[0; TEXT_BYTES_MAX]).unwrap().len(), 4_096);
        assert!(encrypt(&device, &[0; TEXT_BYTES_MAX + 1]).is_err());
    }
}
