//! Checks of the other side's certificate beyond chain verification.

use crate::{TlsError, TlsOptions, load, messages, reload::Reloading, x509::Certificate};
use rustls::{Error, pki_types::CertificateDer};
use std::{collections::HashSet, fmt, mem, pin::Pin, sync::Arc};
use tokio::sync::watch;

/// Allowed names and revocations.
pub(crate) struct Rules {
    common_names: Vec<String>,
    hostnames: Vec<String>,
    /// Serial numbers. They reload on their own, so that a problem with another file does not hold back a
    /// revocation.
    revoked: Option<Reloading<Serials>>,
    /// The list as open connections know it.
    announced: watch::Sender<Arc<Serials>>,
}

/// Resolves when a connection's certificate is revoked.
pub type Revocation = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

type Serials = HashSet<Vec<u8>>;

/// etcd's message for a name that is not allowed.
const NOT_ALLOWED: &str = "client certificate authentication failed";

impl Rules {
    /// # Errors
    /// When the revocation list cannot be read.
    pub(crate) fn load(options: &TlsOptions) -> Result<Rules, TlsError> {
        let revoked = options.crl_file.clone();
        let revoked =
            revoked.map(|path| Reloading::new(vec![path.clone()], Box::new(move || load::revoked(&path))));
        Ok(Rules {
            common_names: options.allowed_cns.clone(),
            hostnames: options.allowed_hostnames.clone(),
            revoked: revoked.transpose()?,
            announced: watch::Sender::default(),
        })
    }

    pub(crate) fn has_revocation_list(&self) -> bool {
        self.revoked.is_some()
    }

    /// Publishes the list if it has changed. An unreadable list ends no connection.
    pub(crate) fn announce_revocations(&self) {
        if let Some(Ok(current)) = self.revoked.as_ref().map(Reloading::current) {
            self.announced.send_if_modified(|known| !Arc::ptr_eq(&mem::replace(known, current), known));
        }
    }

    /// Resolves when a certificate of `chain`, which has just passed [`Rules::check`], is announced as revoked.
    pub(crate) fn revocation_of(&self, chain: &[CertificateDer<'_>]) -> Option<Revocation> {
        self.revoked.as_ref()?;
        // An older list may have a certificate that is valid again.
        self.announce_revocations();
        let mut announced = self.announced.subscribe();
        let serials: Vec<_> =
            chain.iter().flat_map(|der| Certificate::parse(der)).map(|it| it.serial).collect();
        Some(Box::pin(async move {
            if announced.wait_for(|list| serials.iter().any(|serial| list.contains(serial))).await.is_err() {
                std::future::pending().await
            }
        }))
    }

    /// # Errors
    /// When the leaf has none of the allowed names, which count only if it `is_verified`, or a presented
    /// certificate is revoked. Also while the revocation list is unreadable, as in etcd: the former list may
    /// lack a revocation.
    pub(crate) fn check(
        &self,
        leaf: &Certificate,
        intermediates: &[Certificate],
        is_verified: bool,
    ) -> Result<(), Error> {
        let has_common_name = is_verified && self.common_names.contains(&leaf.common_name);
        let has_hostname =
            is_verified && self.hostnames.iter().any(|host| leaf.verify_hostname(host).is_ok());
        if !((self.common_names.is_empty() || has_common_name) && (self.hostnames.is_empty() || has_hostname))
        {
            return Err(messages::refusal(NOT_ALLOWED));
        }
        let Some(revoked) = &self.revoked else { return Ok(()) };
        let revoked =
            revoked.current().map_err(|error| messages::refusal(format!("revocation list: {error}")))?;
        match [leaf].into_iter().chain(intermediates).find(|one| revoked.contains(&one.serial)) {
            Some(Certificate { serial, .. }) => {
                let serial: String = serial.iter().map(|byte| format!("{byte:02x}")).collect();
                Err(messages::refusal(format!("transport: certificate serial {serial} revoked")))
            }
            None => Ok(()),
        }
    }
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rules").finish_non_exhaustive()
    }
}
