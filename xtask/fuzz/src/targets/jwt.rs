//! JSON web tokens and their keys. The input has five parts, separated by line ends: the method, a token's
//! header and claims, and a key's PEM label and DER bytes. The keys in the corpus were made for it, and
//! protect nothing.

use crate::MemoryBound;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use oxetcd_auth::{Caller, Jwt, JwtOptions};
use ring::hmac;

/// The heap limit. Header and claims are parsed into trees.
pub const MEMORY: MemoryBound = MemoryBound { factor: 160, constant_kib: 512 };

const NOW_S: u64 = 1_900_000_000;

/// Runs the target; true if the input was accepted.
pub fn run(input: &[u8]) -> bool {
    MEMORY.check(input, parse)
}

fn parse(input: &[u8]) -> bool {
    let parts: Vec<_> = input.splitn(5, |byte| *byte == b'\n').collect();
    let [name, header, claims, label, der] = parts[..] else { return false };
    let Ok(method) = String::from_utf8_lossy(name).parse() else { return false };
    let key = pem::encode(&pem::Pem::new(String::from_utf8_lossy(label), der)).into_bytes();
    let with_keys =
        |public_key, private_key| Jwt::new(&JwtOptions { method, public_key, private_key, ttl_s: 60 });
    let Ok(jwt) = with_keys(None, Some(key.clone())).or_else(|_| with_keys(Some(key.clone()), None)) else {
        return false;
    };

    let signed = [header, claims].map(|part| BASE64.encode(part)).join(".");
    let verify = |signature: &[u8]| jwt.verify(&format!("{signed}.{}", BASE64.encode(signature)), NOW_S);
    assert_eq!(jwt.verify(&String::from_utf8_lossy(claims), NOW_S), None);
    // No signature, and wrong ones of each method's length.
    for len in [0, 32, 64, 96, 132, 256] {
        assert_eq!(verify(&input[..len.min(input.len())]), None, "a forged token is refused");
    }
    if let Ok(token) = jwt.sign("user", 7, NOW_S) {
        assert_eq!(jwt.verify(&token, NOW_S), Some(Caller::new("user", 7)));
    }
    // Only a token with a right signature has its JSON parsed.
    name != b"HS256"
        || verify(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), signed.as_bytes()).as_ref()).is_some()
}
