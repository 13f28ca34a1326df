//! Exports the TLS credentials. The main thread loads and reloads them, and the data threads open them by id.

use super::registry::Registry;
use super::{guarded, guarded_result};
use crate::io::socket::tls::{PemFiles, TlsCredentials, TlsVersions};
use napi::bindgen_prelude::Either;
use napi_derive::napi;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

static CREDENTIALS: LazyLock<Registry<TlsCredentials>> = LazyLock::new(Registry::default);

/// The contents of the PEM files.
#[napi(object, js_name = "PemFiles")]
pub struct BindingPemFiles {
    pub certificates: String,
    pub key: String,
    pub authorities: Option<String>,
}

impl BindingPemFiles {
    fn borrowed(&self) -> PemFiles<'_> {
        let authorities = self.authorities.as_ref().map(String::as_bytes);
        PemFiles { certificates: self.certificates.as_bytes(), key: self.key.as_bytes(), authorities }
    }
}

#[napi]
pub struct BindingTlsCredentials {
    id: u32,
    credentials: Arc<TlsCredentials>,
}

#[napi]
impl BindingTlsCredentials {
    /// Identifies the credentials on every thread, for as long as this object exists.
    #[napi(getter)]
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Replaces the credentials for new connections on all threads. Returns an error message if the files are unusable, in
    /// which case nothing changes.
    #[napi]
    pub fn reload(&self, files: BindingPemFiles) -> Option<String> {
        guarded(|| self.credentials.reload(files.borrowed()).err())
    }

    /// Sets the time against which all threads check the dates of certificates. It advances by itself.
    #[napi]
    pub fn set_time(&self, wall_ms: f64) {
        guarded(|| self.credentials.set_time(Duration::from_millis(wall_ms as u64)));
    }
}

/// Returns an error message if the files are unusable.
#[napi]
pub fn create_tls_credentials(files: BindingPemFiles, allows_tls12: bool) -> Either<BindingTlsCredentials, String> {
    guarded_result(|| {
        let versions = if allows_tls12 { TlsVersions::Tls12And13 } else { TlsVersions::Tls13 };
        let credentials = Arc::new(TlsCredentials::new(files.borrowed(), versions)?);
        Ok(BindingTlsCredentials { id: CREDENTIALS.add(&credentials), credentials })
    })
}

/// The credentials with this id. `None` once all their holders are gone.
pub(super) fn credentials_of(id: u32) -> Option<Arc<TlsCredentials>> {
    CREDENTIALS.get(id)
}
