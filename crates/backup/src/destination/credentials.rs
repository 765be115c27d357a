//! AWS's shared credentials file, which `object_store` cannot read.

use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use parking_lot::Mutex;
use std::path::PathBuf;
use std::sync::Arc;

/// One profile of the file. Each request reads it again, so that keys can change during a long upload.
#[derive(Debug)]
pub(crate) struct CredentialsFile {
    path: PathBuf,
    profile: String,
    /// Used while the file is missing or incomplete, as in the middle of its replacement.
    last: Mutex<Option<Arc<AwsCredential>>>,
}

impl CredentialsFile {
    pub(crate) fn new(path: PathBuf, profile: &str) -> CredentialsFile {
        CredentialsFile {
            path,
            profile: profile.to_owned(),
            last: Mutex::default(),
        }
    }
}

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let text = tokio::fs::read_to_string(&self.path).await;
        let read = text
            .map_err(|error| error.to_string())
            .and_then(|text| parse(&text, &self.profile));
        let mut last = self.last.lock();
        match read {
            Ok(credential) => Ok(last.insert(Arc::new(credential)).clone()),
            Err(reason) => last.clone().ok_or_else(|| object_store::Error::Generic {
                store: "S3",
                source: format!("credentials file {}: {reason}", self.path.display()).into(),
            }),
        }
    }
}

/// Returns whether a text can be part of a URL or a header.
pub(crate) fn is_word(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte);
    text.bytes().all(is_allowed)
}

fn parse(text: &str, profile: &str) -> Result<AwsCredential, String> {
    let (mut key_id, mut secret_key, mut token) = (None, None, None);
    let mut is_selected = false;
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_selected = section.trim() == profile;
        } else if is_selected && let Some((name, value)) = line.split_once('=') {
            let field = match &name.trim().to_ascii_lowercase()[..] {
                "aws_access_key_id" => &mut key_id,
                "aws_secret_access_key" => &mut secret_key,
                "aws_session_token" => &mut token,
                _ => continue,
            };
            // A comment can follow the value.
            *field = value.split_whitespace().next().map(str::to_owned);
        }
    }
    if !key_id.iter().chain(&token).all(|value| is_word(value)) {
        return Err(format!(
            "profile [{profile}] has a value with quotes or special characters"
        ));
    }
    let missing = |name: &str| format!("profile [{profile}] does not set {name}");
    Ok(AwsCredential {
        key_id: key_id.ok_or_else(|| missing("aws_access_key_id"))?,
        secret_key: secret_key.ok_or_else(|| missing("aws_secret_access_key"))?,
        token,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variants_of_the_file_have_the_same_keys() {
        for text in [
            "[b]\naws_access_key_id=id\naws_secret_access_key=se=cret",
            "\u{feff}[ b ] # x\r\n AWS_ACCESS_KEY_ID = id ; x\r\n#aws_access_key_id=old\r\naws_secret_access_key = se=cret\r\n",
            "[a]\naws_session_token=t\n[b]\naws_access_key_id=id\naws_secret_access_key=se=cret\n[c]\naws_access_key_id=c",
        ] {
            let found = parse(text, "b").unwrap();
            let found = (&found.key_id[..], &found.secret_key[..], found.token);
            assert_eq!(found, ("id", "se=cret", None), "{text}");
        }
    }

    /// Fault: rotated keys need a restart, or a file that is being replaced fails a request.
    #[tokio::test]
    async fn the_newest_complete_file_counts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials");
        let file = CredentialsFile::new(path.clone(), "default");
        let error = file.get_credential().await.unwrap_err().to_string();
        assert!(error.contains(path.to_str().unwrap()), "{error}");
        for (text, expected) in [
            ("[default]\naws_access_key_id=1\naws_secret_access_key=s", "1"),
            ("[default]\naws_access_key_id=2", "1"),
            ("[default]\naws_access_key_id=2\naws_secret_access_key=s", "2"),
        ] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(file.get_credential().await.unwrap().key_id, expected);
        }
    }
}
