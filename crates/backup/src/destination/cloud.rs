//! Opens S3, GCS and Azure with the environment variables of the providers' tools.

use crate::destination::credentials::{CredentialsFile, is_word};
use crate::destination::https::Connector;
use crate::destination::reload::Reloading;
use crate::{Destination, Error, Result};
use async_trait::async_trait;
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::retry::{RetryContext, RetryFailure, RetryPolicy};
use object_store::{BackoffConfig, ObjectStore, ObjectStoreScheme, PutMultipartOptions, RetryConfig};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use url::Url;

/// Requests are repeated for this time. The caller then reports the error, or tries again by itself.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const PART_ATTEMPTS_MAX: usize = 8;

/// Set when S3 has rejected the header with the checksum. A process has one endpoint, which its variables name.
static REJECTS_CHECKSUMS: AtomicBool = AtomicBool::new(false);

/// Variables with a URL.
const URLS: &[&str] = &[
    "AWS_ENDPOINT",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL_STS",
    "AWS_METADATA_ENDPOINT",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_PROXY_URL",
    "AZURE_ENDPOINT",
    "AZURE_STORAGE_ENDPOINT",
    "AZURE_PROXY_URL",
    "GOOGLE_BASE_URL",
    "GOOGLE_PROXY_URL",
];
/// Variables that become part of a URL or a header. `object_store` panics at other characters than visible ASCII.
const WORDS: &[&str] = &[
    "AWS_ACCESS_KEY_ID",
    "AWS_DEFAULT_REGION",
    "AWS_REGION",
    "AWS_SESSION_TOKEN",
    "AWS_TOKEN",
    "AZURE_STORAGE_ACCOUNT_NAME",
];
/// Variables with a file that is read only when the storage is opened.
const FILES: &[&str] = &[
    "AWS_CA_BUNDLE",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
];

/// The environment variables of one provider.
#[derive(Debug)]
struct Variables(BTreeMap<String, String>);

impl Variables {
    fn from_env(url: &Url) -> Result<Variables> {
        let all = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        Variables::new(url, all)
    }

    /// Selects and checks the variables. An empty one counts as unset. Secrets from files often end with a newline.
    fn new(url: &Url, all: impl Iterator<Item = (String, String)>) -> Result<Variables> {
        let prefix = match url.scheme() {
            "gs" => "GOOGLE_",
            "az" => "AZURE_",
            _ => "AWS_",
        };
        let own = all
            .map(|(name, value)| (name, value.trim().to_owned()))
            .filter(|(name, value)| name.starts_with(prefix) && !value.is_empty());
        let variables = Variables(own.collect());
        // The messages omit the values, which can contain passwords.
        for (name, value) in &variables.0 {
            if URLS.contains(&&name[..]) && !is_http_url(value) {
                return Err(Error::Destination(format!(
                    "{url}: {name} is not a valid URL; expected http://HOST:PORT or https://HOST"
                )));
            }
            if WORDS.contains(&&name[..]) && !is_word(value) {
                return Err(Error::Destination(format!(
                    "{url}: {name} contains a space or a special character; correct the variable"
                )));
            }
        }
        Ok(variables)
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns the variables that are settings of a builder of `object_store`.
    fn settings<K: FromStr>(&self) -> impl Iterator<Item = (K, &String)> {
        let keys = self.0.iter();
        keys.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value)))
    }

    /// Returns the shared credentials file, if a variable selects it. Keys in variables take precedence, as in AWS's tools.
    fn credentials_file(&self) -> Option<CredentialsFile> {
        if self.get("AWS_ACCESS_KEY_ID").is_some() {
            return None;
        }
        let profile = self.get("AWS_PROFILE");
        let path = match self.get("AWS_SHARED_CREDENTIALS_FILE") {
            Some(path) => PathBuf::from(path),
            None => profile
                .and(std::env::home_dir())
                .map(|home| home.join(".aws/credentials"))
                .filter(|path| path.exists())?,
        };
        Some(CredentialsFile::new(path, profile.unwrap_or("default")))
    }
}

fn is_http_url(text: &str) -> bool {
    let has_scheme = ["http://", "https://"].iter().any(|scheme| {
        let rest = text.to_ascii_lowercase();
        rest.strip_prefix(scheme)
            .is_some_and(|rest| !rest.starts_with('/'))
    });
    has_scheme
        && is_word(text)
        && Url::parse(text).is_ok_and(|url| url.query().is_none() && url.fragment().is_none())
}

/// Checks the form of the variables. Reads no file and sends no request.
pub(crate) fn check(url: &Url) -> Result<()> {
    Variables::from_env(url).map(drop)
}

/// Opens cloud storage. Sends no request.
pub(crate) fn open(url: &Url) -> Result<Destination> {
    let (scheme, root) = ObjectStoreScheme::parse(url).map_err(object_store::Error::from)?;
    let variables = Variables::from_env(url)?;
    let files = FILES.iter().filter_map(|name| variables.get(name));
    let files = files.map(PathBuf::from).collect();
    let url = url.clone();
    let store = Reloading::new(files, move || build(&scheme, &url, &variables))?;
    Ok(Destination::reloading(store, root))
}

fn build(scheme: &ObjectStoreScheme, url: &Url, variables: &Variables) -> Result<Arc<dyn ObjectStore>> {
    let connector = Connector::new(variables.get("AWS_CA_BUNDLE").map(PathBuf::from))?;
    let retry = RetryConfig {
        backoff: BackoffConfig::default(),
        // The pauses begin at 100 ms, so that few retries would end long before the time is over.
        max_retries: 30,
        retry_timeout: RETRY_TIMEOUT,
    };
    Ok(match scheme {
        ObjectStoreScheme::AmazonS3 => Arc::new(
            s3(variables)
                .with_url(url.as_str())
                .with_allow_http(true)
                .with_retry(retry)
                .with_http_connector(connector)
                .build()?,
        ),
        ObjectStoreScheme::GoogleCloudStorage => Arc::new(
            variables
                .settings()
                .fold(GoogleCloudStorageBuilder::from_env(), |builder, (key, value)| {
                    builder.with_config(key, value)
                })
                .with_url(url.as_str())
                .with_retry(retry)
                .with_http_connector(connector)
                .build()?,
        ),
        ObjectStoreScheme::MicrosoftAzure => Arc::new(
            variables
                .settings()
                .fold(azure(), |builder, (key, value)| builder.with_config(key, value))
                .with_url(url.as_str())
                .with_allow_http(true)
                .with_retry(retry)
                .with_http_connector(connector)
                .build()?,
        ),
        _ => return Err(Error::Destination(format!("{url}: unknown kind of storage"))),
    })
}

/// Returns the options for the upload of a base snapshot.
pub(crate) fn upload_options() -> PutMultipartOptions {
    PutMultipartOptions::default().with_retry_policy(Arc::new(RepeatParts))
}

/// Repeats a part of a base snapshot after the retries of its request are used up.
#[derive(Debug)]
struct RepeatParts;

#[async_trait]
impl RetryPolicy for RepeatParts {
    async fn retry(&self, context: RetryContext) -> bool {
        let is_temporary = match context.failure {
            // S3 can report an error in a response with status 200.
            RetryFailure::Status(status) => !status.is_client_error() || matches!(status.as_u16(), 408 | 429),
            _ => true,
        };
        let is_repeated = is_temporary && context.attempt < PART_ATTEMPTS_MAX;
        if is_repeated {
            tokio::time::sleep(Duration::from_secs(context.attempt as u64)).await;
        }
        is_repeated
    }
}

/// Leaves checksums out when the storage is next opened, if an error shows that it does not know them.
pub(crate) fn adapt_to(error: &Error) {
    if rejects_checksums(&error.to_string()) && !REJECTS_CHECKSUMS.swap(true, Relaxed) {
        tracing::warn!("the backup destination rejects the checksums of uploads; continuing without them");
    }
}

/// The library has no public type for an HTTP status.
fn rejects_checksums(error: &str) -> bool {
    let error = error.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| error.contains(word));
    let names_header =
        has(&["x-amz-checksum", "x-amz-sdk-checksum"]) && !has(&["baddigest", "required", "missing"]);
    let is_upload = has(&["performing put", "performing post"]);
    has(&["s3 error"])
        && is_upload
        && (has(&["501 not implemented"]) || (has(&["400 bad request"]) && names_header))
}

fn s3(variables: &Variables) -> AmazonS3Builder {
    let mut builder = AmazonS3Builder::new();
    // Buckets with Object Lock reject uploads without a checksum. AWS's tools have the same default and variable.
    let checksums = variables.get("AWS_REQUEST_CHECKSUM_CALCULATION");
    if !checksums.is_some_and(|when| when.eq_ignore_ascii_case("when_required"))
        && !REJECTS_CHECKSUMS.load(Relaxed)
    {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    for (key, value) in variables.settings() {
        builder = builder.with_config(key, value);
    }
    match variables.credentials_file() {
        Some(file) => builder.with_credentials(Arc::new(file)),
        None => builder,
    }
}

fn azure() -> MicrosoftAzureBuilder {
    match std::env::var("IDENTITY_ENDPOINT") {
        Ok(endpoint) => MicrosoftAzureBuilder::new().with_msi_endpoint(endpoint),
        Err(_) => MicrosoftAzureBuilder::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(url: &str, name: &str, value: &str) -> Result<Variables> {
        let all = [(name.to_owned(), value.to_owned())];
        Variables::new(&url.parse().unwrap(), all.into_iter())
    }

    /// Fault: the first request panics, and the uploader is gone.
    #[test]
    fn bad_variables_are_rejected_by_name() {
        for value in [
            "127.0.0.1:9000",
            "localhost:9000",
            "ftp://localhost",
            "http://",
            "http:/localhost",
            "http:///localhost",
            "http://local host",
            "http://localhost:99999",
            "http://localhost/?a",
            "\"http://localhost\"",
        ] {
            for (url, name) in [
                ("s3://b", "AWS_ENDPOINT_URL"),
                ("s3://b", "AWS_ENDPOINT_URL_S3"),
                ("gs://b", "GOOGLE_BASE_URL"),
                ("az://b", "AZURE_STORAGE_ENDPOINT"),
            ] {
                let error = variables(url, name, value).unwrap_err().to_string();
                assert!(error.contains(name), "{value}: {error}");
            }
        }
        assert!(variables("s3://b", "AWS_REGION", "eu west").is_err());
        assert!(variables("s3://b", "AWS_SESSION_TOKEN", "a\nb").is_err());
    }

    #[test]
    fn uploads_have_a_checksum_unless_it_is_turned_off() {
        let checksum = |when| {
            let variables = variables("s3://b", "AWS_REQUEST_CHECKSUM_CALCULATION", when).unwrap();
            s3(&variables).get_config_value(&object_store::aws::AmazonS3ConfigKey::Checksum)
        };
        assert_eq!(checksum("").as_deref(), Some("sha256"));
        assert_eq!(checksum("WHEN_REQUIRED"), None);
    }

    #[test]
    fn ordinary_variants_of_variables_are_accepted() {
        let name = "AWS_ENDPOINT_URL";
        let read = |value| variables("s3://b", name, value).unwrap();
        assert_eq!(read("").get(name), None);
        assert_eq!(read("http://[::1]:9000/\n").get(name), Some("http://[::1]:9000/"));
        assert!(variables("gs://b", name, "of another provider").is_ok());
    }

    /// Fault: one damaged upload turns the checksums off, or storage without them never gets a backup.
    #[test]
    fn only_a_rejection_of_the_header_turns_checksums_off() {
        for (method, response, expected) in [
            (
                "PUT",
                "400 Bad Request: Unsupported header 'x-amz-checksum-sha256'",
                true,
            ),
            ("POST", "501 Not Implemented: <Code>NotImplemented</Code>", true),
            (
                "PUT",
                "400 Bad Request: <Code>BadDigest</Code> x-amz-checksum-sha256",
                false,
            ),
            (
                "PUT",
                "400 Bad Request: x-amz-checksum- HTTP header is required",
                false,
            ),
            ("GET", "501 Not Implemented", false),
            ("PUT", "503 Service Unavailable", false),
        ] {
            let error = format!(
                "Generic S3 error: Error performing {method} http://127.0.0.1/b/a in 1ms - {response}"
            );
            assert_eq!(rejects_checksums(&error), expected, "{error}");
        }
    }
}
