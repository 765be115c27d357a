//! Password hashing. These functions deliberately take some 50 ms: run them on a bounded pool of blocking threads.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use model::Rejection;

/// Default bcrypt cost, also used if the configured one is invalid.
pub const COST_DEFAULT: u32 = 10;

/// Valid bcrypt costs; each step doubles the time.
pub(crate) const COSTS: std::ops::RangeInclusive<u32> = 4..=31;

/// Maximum password length in bytes; bcrypt ignores the rest.
const LEN_MAX: usize = 72;

/// Returns a hash of the given cost that no known password matches.
pub(crate) fn dummy_hash(cost: u32) -> Bytes {
    format!("$2b${cost:02}$N0b0dyN0b0dyN0b0dyN0beWb9WpPu9lYjXfXf5k0dQqFQK3mF0l4u").into()
}

/// Returns the cost of a stored hash; `None` if it is invalid or empty.
pub(crate) fn cost(hash: &Bytes) -> Option<u32> {
    let cost = std::str::from_utf8(hash).ok()?.split('$').nth(2)?.parse().ok()?;
    COSTS.contains(&cost).then_some(cost)
}

/// Hashes a password for the field `hashed_password` of a command (base64 of the bcrypt hash). The plain password must
/// never be written to the log. Rejects more than 72 bytes. An invalid cost becomes [`COST_DEFAULT`].
pub fn hash(password: &str, cost: u32) -> Result<String, Rejection> {
    if password.len() > LEN_MAX {
        return Err(Rejection::PasswordTooLong);
    }
    let cost = if COSTS.contains(&cost) { cost } else { COST_DEFAULT };
    // Fails only if the system returns no random bytes.
    let hash = bcrypt::hash(password, cost).map_err(|_| Rejection::AuthFailed)?;
    Ok(STANDARD.encode(hash))
}

/// Returns whether a password matches a stored hash; false for an invalid hash.
pub fn verify(password: &str, hash: &Bytes) -> bool {
    let Ok(hash) = std::str::from_utf8(hash) else {
        return false;
    };
    let verified = bcrypt::verify(password, hash).unwrap_or(false);
    // bcrypt ignores everything after its limit.
    verified && password.len() <= LEN_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(password: &str) -> Bytes {
        STANDARD.decode(hash(password, 4).unwrap()).unwrap().into()
    }

    #[test]
    fn a_password_matches_only_its_own_hash() {
        let hash = stored("correct horse");
        assert!(verify("correct horse", &hash));
        assert!(!verify("correct horse ", &hash) && !verify("", &hash));
        assert!(verify("", &stored("")));
        for invalid in ["", "x", "$2b$", "$2b$99$", "$2b$04$short"] {
            assert!(!verify("", &Bytes::from(invalid)), "{invalid}");
        }
        assert!(!verify("\u{ff}", &Bytes::from_static(&[0xff])));
    }

    #[test]
    fn hashes_created_by_go_are_accepted() {
        // golang.org/x/crypto/bcrypt, its own test vector.
        let hash = Bytes::from_static(b"$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga");
        assert!(verify("allmine", &hash) && !verify("allmin", &hash));
    }

    #[test]
    fn passwords_longer_than_bcrypts_limit_are_rejected() {
        let longest = "x".repeat(72);
        let hash_of_longest = stored(&longest);
        assert!(verify(&longest, &hash_of_longest));
        assert!(!verify(&"x".repeat(73), &hash_of_longest));
        assert_eq!(hash(&"x".repeat(73), 4), Err(Rejection::PasswordTooLong));
    }

    #[test]
    fn dummy_hashes_are_valid_and_have_the_given_cost() {
        for wanted in [4, 10] {
            let hash = dummy_hash(wanted);
            assert_eq!(cost(&hash), Some(wanted));
            assert!(!verify("nobody", &hash));
            assert!(bcrypt::verify("nobody", std::str::from_utf8(&hash).unwrap()).is_ok());
        }
        assert_eq!(cost(&stored("x")), Some(4));
        assert_eq!(cost(&Bytes::new()), None);
    }
}
