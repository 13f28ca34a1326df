//! Test support: certificates that are generated once per process, a TLS client, and a tunnel for plaintext clients.

use super::credentials::provider;
use super::{ClientAuth, PemFiles, TlsCredentials, TlsSession, TlsVersions};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread;

pub static AUTHORITY: LazyLock<Authority> = LazyLock::new(Authority::generate);
static CREDENTIALS: LazyLock<Arc<TlsCredentials>> = LazyLock::new(|| Arc::new(AUTHORITY.issue("localhost").trusting(&AUTHORITY)));
static CLIENT_CONFIG: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add(AUTHORITY.0.der().clone()).expect("a valid certificate");
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    Arc::new(builder.expect("both versions").with_root_certificates(roots).with_no_client_auth())
});

/// Credentials for "localhost" that `TlsClient` trusts.
pub fn credentials() -> Arc<TlsCredentials> {
    Arc::clone(&CREDENTIALS)
}

pub fn server_session() -> TlsSession {
    CREDENTIALS.server_session(ClientAuth::None).expect("a session")
}

pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key.
pub struct Identity {
    pub der: Vec<u8>,
    pub certificate: String,
    pub key: String,
}

impl Authority {
    pub fn generate() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate"))
    }

    pub fn issue(&self, name: &str) -> Identity {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new([name.to_owned()]).expect("a name");
        let certificate = params.signed_by(&key, &self.0).expect("a certificate");
        Identity { der: certificate.der().to_vec(), certificate: certificate.pem(), key: key.serialize_pem() }
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }
}

impl Identity {
    pub fn files<'a>(&'a self, authorities: Option<&'a str>) -> PemFiles<'a> {
        PemFiles {
            certificates: self.certificate.as_bytes(),
            key: self.key.as_bytes(),
            authorities: authorities.map(str::as_bytes),
        }
    }

    pub fn trusting(&self, authority: &Authority) -> TlsCredentials {
        TlsCredentials::new(self.files(Some(&authority.pem())), TlsVersions::Tls12And13).expect("valid files")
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
        let tls = ClientConnection::new(Arc::clone(&CLIENT_CONFIG), name).expect("the TLS config is valid");
        Self { tls, has_ended: false }
    }

    /// Whether the handshake is complete on this side, and its last records have been taken.
    pub fn is_established(&self) -> bool {
        !self.tls.is_handshaking() && !self.tls.wants_write()
    }

    /// Runs the handshake on a blocking socket.
    pub fn connect(stream: &mut TcpStream) -> Self {
        let mut client = Self::new();
        client.tls.complete_io(stream).expect("a handshake");
        stream.write_all(&client.records()).expect("the server reads");
        client
    }

    /// Returns a record that asks the server to update its keys.
    pub fn seal_key_update(&mut self) -> Vec<u8> {
        self.tls.refresh_traffic_keys().expect("TLS 1.3");
        self.records()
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
    // After the handshake, only one thread creates records, so they are sent in order.
    let client = Arc::new(Mutex::new(TlsClient::connect(&mut upstream)));
    let mut chunk = vec![0; 32 << 10];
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
