//! A rustls configuration that follows its files. Common to servers and clients.

use super::file_reloader::FileReloader;
use crate::tls::expiry::{self, CertificateInUse, CertificateSource};
use crate::tls::verify::VerifyPolicy;
use crate::tls::verify::crl::Crl;
use crate::tls::{Error, KeyPairPaths, Options, Revocations, files};
use rustls::sign::CertifiedKey;
use std::path::PathBuf;
use std::sync::Arc;
use x509::{Purpose, TrustedRoots};

/// The files that one side uses.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) pair: Option<KeyPairPaths>,
    /// Whether this side verifies the other.
    pub(crate) verifies: bool,
    /// `None` for the system's CAs.
    pub(crate) trusted_ca: Option<PathBuf>,
}

/// The content of [`Sources`].
pub(crate) struct Material {
    pub(crate) key: Option<Arc<CertifiedKey>>,
    /// `None` if this side does not verify the other.
    pub(crate) roots: Option<TrustedRoots>,
    pub(crate) policy: VerifyPolicy,
}

type Build<C> = Box<dyn Fn(Material) -> Result<C, Error> + Send + Sync>;

/// A configuration of type `C` that is built again when its files change.
pub(crate) struct ReloadingConfig<C> {
    loader: Loader<C>,
    loaded: FileReloader<Loaded<C>>,
}

struct Loader<C> {
    sources: Sources,
    policy: VerifyPolicy,
    build: Build<C>,
}

struct Loaded<C> {
    config: Arc<C>,
    /// Whether this side verifies the other, but has no CA for it.
    lacks_roots: bool,
    certificates: Vec<CertificateInUse>,
}

impl<C: Send + Sync + 'static> ReloadingConfig<C> {
    /// Loads all files, and adds their certificates to [`crate::tls::certificates_in_use`].
    pub(crate) fn new(
        options: &Options,
        sources: Sources,
        build: Build<C>,
    ) -> Result<Arc<ReloadingConfig<C>>, Error> {
        let pair = sources
            .pair
            .iter()
            .flat_map(|pair| [&pair.certificate, &pair.key]);
        let watched = pair.chain(&sources.trusted_ca).cloned().collect();
        let policy = VerifyPolicy {
            allowed: options.allowed.clone(),
            crl: options.crl.as_deref().map(|path| Arc::new(Crl::open(path))),
        };
        let loader = Loader {
            sources,
            policy,
            build,
        };
        let loaded = FileReloader::new(watched, || loader.load())?;
        let config = Arc::new(ReloadingConfig { loader, loaded });
        expiry::register(&config);
        Ok(config)
    }

    /// Returns the configuration for the current files, or the last valid one if they cannot be loaded.
    pub(crate) fn current(&self) -> Arc<C> {
        let loaded = self.reload().unwrap_or_else(|error| {
            tracing::warn!(
                error = error.to_string(),
                "failed to reload certificate files; continuing with the previous ones"
            );
            self.loaded.last()
        });
        Arc::clone(&loaded.config)
    }

    /// Starts to follow the files that can end open connections. `purpose` is the role of the other side.
    pub(crate) fn watch_revocations(&self, purpose: Purpose) -> Result<Revocations, Error> {
        let Loader { sources, policy, .. } = &self.loader;
        if !sources.verifies {
            return Ok(Revocations::default());
        }
        Revocations::watch(policy.crl.clone(), sources.trusted_ca.as_deref(), purpose)
    }

    /// Returns an error if every certificate of the other side is rejected for lack of a CA.
    pub(crate) fn check_roots(&self) -> Result<(), Error> {
        match self.loaded.last().lacks_roots {
            true => Err(self.no_roots()),
            false => Ok(()),
        }
    }

    fn no_roots(&self) -> Error {
        let path = self.loader.sources.trusted_ca.as_deref();
        path.map_or(Error::NoRootCertificates, files::no_roots)
    }

    fn reload(&self) -> Result<Arc<Loaded<C>>, Error> {
        self.loaded.current(|previous| match self.loader.load()? {
            // The file is probably being written.
            next if next.lacks_roots && !previous.lacks_roots => Err(self.no_roots()),
            next => Ok(next),
        })
    }
}

impl<C> Loader<C> {
    fn load(&self) -> Result<Loaded<C>, Error> {
        let Sources {
            pair,
            verifies,
            trusted_ca,
        } = &self.sources;
        let key = pair.as_ref().map(files::certified_key).transpose()?;
        let roots = verifies
            .then(|| files::trusted_roots(trusted_ca.as_deref()))
            .transpose()?;
        let mut certificates = Vec::new();
        if let (Some(pair), Some(key)) = (pair, &key) {
            let parsed = key
                .cert
                .iter()
                .filter_map(|der| x509::Certificate::from_der_tolerantly(der).ok());
            certificates.extend(expiry::describe(&pair.certificate, &parsed.collect::<Vec<_>>()));
        }
        if let (Some(path), Some(roots)) = (trusted_ca, &roots) {
            certificates.extend(expiry::describe(path, roots.certificates()));
        }
        let lacks_roots = roots
            .as_ref()
            .is_some_and(|roots| roots.certificates().is_empty());
        let policy = self.policy.clone();
        Ok(Loaded {
            config: Arc::new((self.build)(Material { key, roots, policy })?),
            lacks_roots,
            certificates,
        })
    }
}

impl<C: Send + Sync + 'static> CertificateSource for ReloadingConfig<C> {
    fn certificates(&self) -> Vec<CertificateInUse> {
        let loaded = self.reload().unwrap_or_else(|_| self.loaded.last());
        loaded.certificates.clone()
    }
}

impl<C> std::fmt::Debug for ReloadingConfig<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.loader.sources.fmt(f)
    }
}
