//! A node's certificate, private key and trusted certificate authorities. One `TlsCredentials` is shared by all threads.
//! A reload affects only the sessions that start after it.
//!
//! Sessions are never resumed, so every connection proves its certificate against the current authorities and the current
//! time.

use super::key_exchange::{GROUPS, NotingResolver};
use super::session::TlsSession;
use crate::io::lock;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ClientConnection, Error, RootCertStore, ServerConfig, ServerConnection, SupportedProtocolVersion};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Whether a server asks its clients for a certificate, like Kafka's `ssl.client.auth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    None,
    /// A client may connect without a certificate, but not with an invalid one.
    Requested,
    Required,
}

/// The contents of the PEM files.
#[derive(Clone, Copy)]
pub struct PemFiles<'a> {
    /// The node's certificate, followed by any intermediate certificates.
    pub certificates: &'a [u8],
    pub key: &'a [u8],
    /// The authorities that the other side's certificate must lead to.
    pub authorities: Option<&'a [u8]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersions {
    Tls12And13,
    Tls13,
}

pub struct TlsCredentials {
    versions: TlsVersions,
    clock: Arc<CertificateClock>,
    current: Mutex<Configs>,
}

/// The time against which the dates of certificates are checked: the last time that was set, advanced by the monotonic clock.
/// Until then it is the system clock.
#[derive(Debug, Default)]
struct CertificateClock(Mutex<Option<(Duration, Instant)>>);

impl TimeProvider for CertificateClock {
    fn current_time(&self) -> Option<UnixTime> {
        let set = *lock(&self.0);
        Some(set.map_or_else(UnixTime::now, |(since_epoch, at)| UnixTime::since_unix_epoch(since_epoch + at.elapsed())))
    }
}

struct Configs {
    server: Arc<ServerConfig>,
    /// `None` without authorities.
    verifying: Option<VerifyingConfigs>,
}

struct VerifyingConfigs {
    requesting_server: Arc<ServerConfig>,
    requiring_server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

const NO_AUTHORITIES: &str = "no certificate authority is configured";

impl TlsCredentials {
    /// Returns an error message if the files are unusable. The message never quotes them.
    pub fn new(files: PemFiles<'_>, versions: TlsVersions) -> Result<Self, String> {
        let clock = Arc::default();
        Ok(Self { versions, current: Mutex::new(Configs::new(files, versions, &clock)?), clock })
    }

    /// Makes later handshakes check certificates against this time instead of the system clock, which may be wrong.
    pub fn set_time(&self, since_epoch: Duration) {
        *lock(&self.clock.0) = Some((since_epoch, Instant::now()));
    }

    /// Replaces the credentials. After an error, the previous ones stay in use.
    pub fn reload(&self, files: PemFiles<'_>) -> Result<(), String> {
        let configs = Configs::new(files, self.versions, &self.clock)?;
        *lock(&self.current) = configs;
        Ok(())
    }

    /// Creates the server side of a connection. Fails if it must verify clients and there are no authorities.
    pub fn server_session(&self, client_auth: ClientAuth) -> Result<TlsSession, String> {
        let config = match (client_auth, &*lock(&self.current)) {
            (ClientAuth::None, Configs { server, .. }) => Arc::clone(server),
            (ClientAuth::Requested, Configs { verifying: Some(configs), .. }) => Arc::clone(&configs.requesting_server),
            (ClientAuth::Required, Configs { verifying: Some(configs), .. }) => Arc::clone(&configs.requiring_server),
            (_, Configs { verifying: None, .. }) => return Err(NO_AUTHORITIES.to_owned()),
        };
        Ok(TlsSession::new(ServerConnection::new(config).map_err(|error| error.to_string())?.into()))
    }

    /// Creates the client side of a connection. It presents this node's certificate, and accepts only a server whose
    /// certificate leads to the authorities and lists `server_name`, which is a host name or an IP address.
    pub fn client_session(&self, server_name: &str) -> Result<TlsSession, String> {
        let name = ServerName::try_from(server_name.to_owned()).map_err(|_| format!("{server_name} is not a valid host name"))?;
        let config = Arc::clone(&lock(&self.current).verifying.as_ref().ok_or(NO_AUTHORITIES)?.client);
        Ok(TlsSession::new(ClientConnection::new(config, name).map_err(|error| error.to_string())?.into()))
    }
}

impl Configs {
    fn new(files: PemFiles<'_>, versions: TlsVersions, clock: &Arc<CertificateClock>) -> Result<Self, String> {
        let provider = provider();
        let versions: &[&SupportedProtocolVersion] = match versions {
            TlsVersions::Tls12And13 => &[&rustls::version::TLS13, &rustls::version::TLS12],
            TlsVersions::Tls13 => &[&rustls::version::TLS13],
        };
        let identity = Arc::new(SingleCertAndKey::from(certified_key(files, &provider)?));
        let server_config = |verifier: Arc<dyn ClientCertVerifier>| {
            let builder =
                ServerConfig::builder_with_details(Arc::clone(&provider), clock.clone()).with_protocol_versions(versions);
            let builder = builder.expect("ring supports both versions").with_client_cert_verifier(verifier);
            let mut config = builder.with_cert_resolver(Arc::new(NotingResolver(identity.clone())));
            config.ignore_client_order = true;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            Arc::new(config)
        };
        let server = server_config(WebPkiClientVerifier::no_client_auth());
        let Some(authorities) = files.authorities else { return Ok(Self { server, verifying: None }) };
        let roots = Arc::new(root_store(authorities)?);
        let verifier = || WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let has_roots = "the store has at least one authority";
        let builder = ClientConfig::builder_with_details(Arc::clone(&provider), clock.clone()).with_protocol_versions(versions);
        let builder = builder.expect("ring supports both versions").with_root_certificates(Arc::clone(&roots));
        let mut client = builder.with_client_cert_resolver(identity.clone());
        client.resumption = Resumption::disabled();
        let verifying = VerifyingConfigs {
            requesting_server: server_config(verifier().allow_unauthenticated().build().expect(has_roots)),
            requiring_server: server_config(verifier().build().expect(has_roots)),
            client: Arc::new(client),
        };
        Ok(Self { server, verifying: Some(verifying) })
    }
}

/// Every suite is an AEAD with forward secrecy. AES-128 comes first because it costs the least CPU.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, so key_exchange.rs adds one")]
pub(super) fn provider() -> Arc<CryptoProvider> {
    use ring::cipher_suite as suite;
    let cipher_suites = vec![
        suite::TLS13_AES_128_GCM_SHA256,
        suite::TLS13_AES_256_GCM_SHA384,
        suite::TLS13_CHACHA20_POLY1305_SHA256,
        suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ];
    Arc::new(CryptoProvider { cipher_suites, kx_groups: GROUPS.to_vec(), ..ring::default_provider() })
}

fn certified_key(files: PemFiles<'_>, provider: &CryptoProvider) -> Result<CertifiedKey, String> {
    let chain = certificates_in(files.certificates, "the certificate file")?;
    let key = PrivateKeyDer::from_pem_slice(files.key).map_err(|error| match error {
        pem::Error::NoItemsFound => "the key file has no unencrypted private key in PEM format",
        _ => "the key file is not valid PEM, or its key is encrypted",
    })?;
    CertifiedKey::from_der(chain, key, provider).map_err(|error| match error {
        Error::InconsistentKeys(_) => "the private key does not belong to the first certificate".to_owned(),
        Error::InvalidCertificate(why) => format!("the first certificate is not a valid X.509 version 3 certificate: {why}"),
        _ => "the private key is not supported: use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits".to_owned(),
    })
}

fn root_store(authorities: &[u8]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates_in(authorities, "the CA file")? {
        roots.add(certificate).map_err(|error| format!("the CA file has an unusable certificate: {error}"))?;
    }
    Ok(roots)
}

/// Returns at least one certificate. Other PEM sections are skipped.
fn certificates_in(text: &[u8], file: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    match CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if certificates.is_empty() => Err(format!("{file} has no certificate in PEM format")),
        Ok(certificates) => Ok(certificates),
        Err(_) => Err(format!("{file} is not valid PEM")),
    }
}
