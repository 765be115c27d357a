//! Follows a CA file for the connections that are open.

use crate::tls::reload::file_reloader::FileReloader;
use crate::tls::{Error, files};
use parking_lot::Mutex;
use rustls::pki_types::UnixTime;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use x509::{Certificate, Date, Purpose, TrustedRoots};

#[derive(Debug)]
pub(super) struct TrustedCas {
    pub(super) path: PathBuf,
    /// The role of the other side.
    purpose: Purpose,
    /// No CAs while the file is damaged.
    file: FileReloader<TrustedRoots>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The content at the last look.
    seen: Weak<TrustedRoots>,
    /// Whether that content is new, and has not been enforced.
    is_pending: bool,
    /// `None` until the file changes.
    enforced: Option<Arc<TrustedRoots>>,
}

impl TrustedCas {
    /// Takes the present file to be the one with which handshakes are verified.
    pub(super) fn open(path: &Path, purpose: Purpose) -> Result<TrustedCas, Error> {
        let file = FileReloader::new(vec![path.to_owned()], || Ok(TrustedRoots::default()))?;
        let state = State {
            seen: Arc::downgrade(&file.last()),
            ..State::default()
        };
        Ok(TrustedCas {
            path: path.to_owned(),
            purpose,
            file,
            state: Mutex::new(state),
        })
    }

    /// Looks at the file, and returns whether there are new CAs to enforce. A half-written file can be valid, so its content
    /// only counts when the next look finds it unchanged.
    pub(super) fn update(&self) -> bool {
        let Ok(roots) = self.current() else {
            return false;
        };
        let mut state = self.state.lock();
        if !state.seen.ptr_eq(&Arc::downgrade(&roots)) {
            (state.seen, state.is_pending) = (Arc::downgrade(&roots), !roots.certificates().is_empty());
            return false;
        }
        if state.is_pending {
            state.enforced = Some(roots);
        }
        std::mem::take(&mut state.is_pending)
    }

    /// Returns whether the file has changed, so that a chain which was valid at the time of its handshake no longer is.
    pub(super) fn distrusts(&self, chain: impl FnOnce() -> Vec<Certificate>, handshake: Date) -> bool {
        let Some(roots) = self.state.lock().enforced.clone() else {
            return false;
        };
        let chain = chain();
        let Some((leaf, intermediates)) = chain.split_first() else {
            return false;
        };
        // A connection outlives the expiry of its certificate, and a renewed CA can be younger than the connection.
        let is_unknown = [now(), handshake].into_iter().all(|time| {
            roots
                .verify_tolerantly(leaf, intermediates, self.purpose, time)
                .is_err()
        });
        // A handshake accepts a new CA at once, before the file with it is enforced.
        is_unknown && self.current().is_ok_and(|current| Arc::ptr_eq(&current, &roots))
    }

    fn current(&self) -> Result<Arc<TrustedRoots>, Error> {
        self.file
            .current(|_| match files::trusted_roots(Some(&self.path)) {
                // Only this error can pass without a change of the file.
                Err(error @ Error::Read { .. }) => Err(error),
                result => Ok(result.unwrap_or_default()),
            })
    }
}

pub(super) fn now() -> Date {
    Date(i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX))
}
