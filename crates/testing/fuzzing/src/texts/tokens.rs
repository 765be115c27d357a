//! Tokens from clients, and key files for signing tokens.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use ring::hmac;
use state_machine::auth::{AuthSnapshot, Tokens};
use std::sync::LazyLock;
use std::time::Duration;

struct Fixture {
    simple: Tokens,
    signed: Tokens,
}

/// Signing key of the tokens in the seeds, which are therefore valid and parsed completely.
const SECRET: &str = "a secret of thirty-two bytes or more";

static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let ttl = Duration::from_secs(300);
    let dir = crate::scratch::directory();
    let secret = dir.path().join("secret");
    std::fs::write(&secret, SECRET).expect("a temporary file can be written");
    let signed = format!("jwt,sign-method=HS256,priv-key={},ttl=10m", secret.display());
    Fixture {
        simple: Tokens::open("simple", ttl).expect("simple tokens"),
        signed: Tokens::open(&signed, ttl).expect("signed tokens"),
    }
});

/// Identifies the user of a token or reads a key file. The first byte selects a token, the claims of a validly signed
/// one, a key file or an option.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, body)) = data.split_first() else {
        return false;
    };
    match kind % 8 {
        0 => key_file(body),
        1 => option(body),
        2..5 => is_valid(&signed(body)),
        _ => token(body),
    }
}

fn key_file(body: &[u8]) -> bool {
    let path = crate::scratch::file("key", body);
    let mut accepted = false;
    for method in ["RS256", "PS512", "ES256", "ES384", "EdDSA", "HS256"] {
        for part in ["pub-key", "priv-key"] {
            let option = format!("jwt,sign-method={method},{part}={}", path.display());
            if let Ok(tokens) = Tokens::open(&option, Duration::ZERO) {
                accepted = true;
                let _ = tokens.sign(&AuthSnapshot::default(), "somebody", 1);
            }
        }
    }
    accepted
}

fn option(body: &[u8]) -> bool {
    // No paths, because the decoder would open any file that the input names.
    std::str::from_utf8(body)
        .is_ok_and(|option| !option.contains('/') && Tokens::open(option, Duration::ZERO).is_ok())
}

fn token(body: &[u8]) -> bool {
    let Ok(token) = std::str::from_utf8(body) else {
        return false;
    };
    let identified = FIXTURE
        .simple
        .identify(&AuthSnapshot::default(), token, Duration::ZERO, 0);
    assert!(identified.is_err(), "token {token:?} was never issued");
    FIXTURE.simple.required_index(token).is_some() | is_valid(token)
}

fn is_valid(token: &str) -> bool {
    FIXTURE
        .signed
        .identify(&AuthSnapshot::default(), token, Duration::ZERO, 1)
        .is_ok()
}

/// Returns a signed token with these claims.
pub(crate) fn signed(claims: &[u8]) -> String {
    let message = format!(
        "{}.{}",
        BASE64.encode(r#"{"alg":"HS256","typ":"JWT"}"#),
        BASE64.encode(claims)
    );
    let signature = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()),
        message.as_bytes(),
    );
    format!("{message}.{}", BASE64.encode(signature))
}
