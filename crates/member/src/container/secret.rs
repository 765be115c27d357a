//! Values from files and Kubernetes Secrets, without what editors and shells add to them.

/// Decodes UTF-8, or the UTF-16 that PowerShell writes. Removes a byte order mark and surrounding white space.
pub(super) fn value(bytes: &[u8]) -> Result<String, String> {
    let text = document::text(bytes).map_err(|_| "the value is not text; save it as UTF-8")?;
    Ok(text.trim().to_owned())
}

/// Returns the first line, which is all that `quoratectl user add` stores.
pub(super) fn password(bytes: &[u8]) -> Result<String, String> {
    match value(bytes)?.lines().next() {
        Some(line) => Ok(line.trim_end().to_owned()),
        None => Err("the password is blank".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_file_has_the_same_password() {
        for text in ["ä $b", "ä $b\n", "ä $b \r\n\r\n", "\n  ä $b", "ä $b \nmore"] {
            let marked = format!("\u{feff}{text}");
            for bytes in [
                text.as_bytes().to_vec(),
                marked.as_bytes().to_vec(),
                marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            ] {
                assert_eq!(password(&bytes).unwrap(), "ä $b", "{bytes:?}");
            }
        }
    }

    /// Fault: root gets an empty password, or one that nobody has chosen.
    #[test]
    fn a_blank_or_binary_password_is_rejected() {
        for bytes in [
            &b""[..],
            b" \r\n",
            b"\xef\xbb\xbf",
            b"a\0b\0",
            b"\xe4",
            b"\xff\xfea\0b",
        ] {
            assert!(password(bytes).is_err(), "{bytes:?}");
        }
    }
}
