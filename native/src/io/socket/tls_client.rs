//! The client side for `tls` tests: a TLS client, and a tunnel for plaintext clients. The server is authenticated by a raw
//! public key (RFC 7250) generated per process, so there is no certificate that could expire.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::sign::any_eddsa_type;
use rustls::crypto::{verify_tls13_signature_with_raw_key, CryptoProvider};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, Error, PeerIncompatible, ServerConfig, SignatureScheme};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread;

static CONFIGS: LazyLock<(Arc<ServerConfig>, Arc<ClientConfig>)> = LazyLock::new(configs);

pub fn server_config() -> Arc<ServerConfig> {
    Arc::clone(&CONFIGS.0)
}

#[expect(deprecated, reason = "test-only keys do not need post-quantum security")]
fn configs() -> (Arc<ServerConfig>, Arc<ClientConfig>) {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let secret = ring::signature::Ed25519KeyPair::generate_pkcs8(&ring::rand::SystemRandom::new()).expect("chance");
    let key = any_eddsa_type(&PrivatePkcs8KeyDer::from(secret.as_ref())).expect("the key was just generated");
    let public = CertificateDer::from(key.public_key().expect("the key has a public part").to_vec());
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let known = CertifiedKey::new(vec![public.clone()], key);
    let resolver = Arc::new(AlwaysResolvesServerRawPublicKeys::new(Arc::new(known)));
    let server = server.expect("TLS 1.3").with_no_client_auth().with_cert_resolver(resolver);
    let client = ClientConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let verifier = Arc::new(KnownKey { public, provider });
    let client = client.expect("TLS 1.3").dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    (Arc::new(server), Arc::new(client))
}

#[derive(Debug)]
struct KnownKey {
    public: CertificateDer<'static>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for KnownKey {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _status: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        assert_eq!(*presented, self.public);
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _shown: &CertificateDer<'_>,
        _signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::ServerDoesNotSupportTls12Or13.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        presented: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(presented.as_ref());
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

/// A TLS client without a transport: it converts plaintext to records and back.
pub struct TlsClient {
    tls: ClientConnection,
    /// The server has sent close_notify.
    pub has_ended: bool,
}

impl Default for TlsClient {
    fn default() -> Self {
        Self::new()
    }
}

impl TlsClient {
    pub fn new() -> Self {
        let name = ServerName::try_from("localhost").expect("a name");
        let tls = ClientConnection::new(Arc::clone(&CONFIGS.1), name).expect("the TLS config is valid");
        Self { tls, has_ended: false }
    }

    /// Whether the server's final handshake message (its session ticket) has arrived.
    pub fn is_established(&self) -> bool {
        self.tls.tls13_tickets_received() > 0
    }

    /// Takes the records that are ready to send.
    pub fn records(&mut self) -> Vec<u8> {
        let mut records = Vec::new();
        while self.tls.wants_write() {
            self.tls.write_tls(&mut records).expect("memory");
        }
        records
    }

    pub fn seal(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut records = Vec::new();
        for chunk in bytes.chunks(16 << 10) {
            self.tls.writer().write_all(chunk).expect("the buffer has space for a record");
            records.extend(self.records());
        }
        records
    }

    /// Returns the close_notify record.
    pub fn seal_end(&mut self) -> Vec<u8> {
        self.tls.send_close_notify();
        self.records()
    }

    pub fn open(&mut self, mut records: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        while !records.is_empty() && !self.has_ended {
            self.tls.read_tls(&mut records).expect("memory");
            let state = self.tls.process_new_packets().expect("the server's records are valid");
            let known = bytes.len();
            bytes.resize(known + state.plaintext_bytes_to_read(), 0);
            self.tls.reader().read_exact(&mut bytes[known..]).expect("the reported plaintext is available");
            self.has_ended = state.peer_has_closed();
        }
        bytes
    }
}

/// Starts a proxy that accepts plaintext connections and forwards them to `to` over TLS. Returns its address.
pub fn tunnel(to: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let address = listener.local_addr().expect("bound");
    thread::spawn(move || {
        for plain in listener.incoming() {
            let upstream = TcpStream::connect(to).expect("the server is listening");
            thread::spawn(move || relay(plain.expect("a client"), upstream));
        }
    });
    address
}

fn relay(mut plain: TcpStream, mut upstream: TcpStream) {
    let client = Arc::new(Mutex::new(TlsClient::new()));
    let mut chunk = vec![0; 32 << 10];
    // Finish the handshake first. After it, only one thread creates records, so they are sent in order.
    while !client.lock().expect("no panic").is_established() {
        let records = client.lock().expect("no panic").records();
        upstream.write_all(&records).expect("a server");
        let count = upstream.read(&mut chunk).expect("a server");
        assert!(count > 0, "the server closed the connection during the handshake");
        assert!(client.lock().expect("no panic").open(&chunk[..count]).is_empty(), "the server sent data before the client");
    }
    let (mut plain_in, mut upstream_out) = (plain.try_clone().expect("a socket"), upstream.try_clone().expect("a socket"));
    let sealing = Arc::clone(&client);
    thread::spawn(move || {
        let mut chunk = vec![0; 32 << 10];
        loop {
            let count = plain_in.read(&mut chunk).unwrap_or(0);
            let mut client = sealing.lock().expect("no panic");
            let records = if count == 0 { client.seal_end() } else { client.seal(&chunk[..count]) };
            drop(client);
            if upstream_out.write_all(&records).is_err() || count == 0 {
                return;
            }
        }
    });
    while !client.lock().expect("no panic").has_ended {
        let count = upstream.read(&mut chunk).unwrap_or(0);
        let bytes = client.lock().expect("no panic").open(&chunk[..count]);
        if count == 0 || plain.write_all(&bytes).is_err() {
            break;
        }
    }
    // Ignore errors: the client may already be gone.
    drop(plain.shutdown(Shutdown::Write));
}
