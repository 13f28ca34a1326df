//! The key exchange groups of the node's TLS connections, chosen to save a round trip in the handshake (decision 0080).
//! `credentials.rs` installs `GROUPS` and `NotingResolver` in the rustls configuration.
//!
//! A TLS 1.3 client lists the groups that it supports, but sends a *key share*, its public key, for only one or two of them.
//!
//! rustls picks the strongest group that both sides support. If the client has sent no key share for it, that costs a
//! HelloRetryRequest and a round trip. There are two such cases:
//!
//! - Browsers send a share for the post-quantum group X25519MLKEM768, which the `ring` crypto library lacks. `Hybrid` composes it
//!   from ring's X25519 and the `ml-kem` crate, as draft-ietf-tls-ecdhe-mlkem specifies: in both key shares and in the secret,
//!   the ML-KEM part comes first.
//! - rustls ranks P-384 above X25519 and P-256, and most clients list it without sending a share. `P384IfPreferred` is therefore
//!   usable only if the client lists it before those two. A client that lists X25519 and then P-384 gets X25519. One that lists
//!   only P-384 still gets P-384.

use ml_kem::{Decapsulate, DecapsulationKey768, EncapsulationKey768, KeyExport, TryKeyInit};
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{ActiveKeyExchange, CompletedKeyExchange, SecureRandom, SharedSecret, SupportedKxGroup};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};
use std::cell::Cell;
use std::sync::{Arc, LazyLock};

pub(super) static GROUPS: [&dyn SupportedKxGroup; 4] = [&Hybrid, X25519, SECP256R1, &P384IfPreferred];

const X25519_SHARE_SIZE: usize = 32;
const INVALID_SHARE: Error = Error::PeerMisbehaved(PeerMisbehaved::InvalidKeyShare);

thread_local! {
    /// Whether the ClientHello that this thread is processing lists P-384 before X25519 and P-256. rustls does not show the hello
    /// to a group. It shows it only to the certificate resolver, which it calls just before it chooses the group.
    static PREFERS_P384: Cell<bool> = const { Cell::new(false) };
}

/// Wraps the resolver of the node's certificate, only to see each ClientHello and set `PREFERS_P384`.
#[derive(Debug)]
pub(super) struct NotingResolver(pub Arc<dyn ResolvesServerCert>);

impl ResolvesServerCert for NotingResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut listed = hello.named_groups().unwrap_or_default().iter();
        let first = listed.find(|name| GROUPS.iter().any(|group| group.name() == **name && group.name() != Hybrid.name()));
        PREFERS_P384.set(first == Some(&NamedGroup::secp384r1));
        self.0.resolve(hello)
    }
}

/// P-384, which declares itself unusable unless the current client prefers it.
#[derive(Debug)]
struct P384IfPreferred;

impl SupportedKxGroup for P384IfPreferred {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        SECP384R1.start()
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp384r1
    }

    fn usable_for_version(&self, _: ProtocolVersion) -> bool {
        PREFERS_P384.get()
    }
}

/// The group X25519MLKEM768.
#[derive(Debug)]
struct Hybrid;

impl SupportedKxGroup for Hybrid {
    /// Starts an exchange as the client: generates both key pairs, and the share to send.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let (key, x25519) = (DecapsulationKey768::from_seed(random()?.into()), X25519.start()?);
        let share = [&key.encapsulation_key().to_bytes()[..], x25519.pub_key()].concat();
        Ok(Box::new(Offer { key, x25519, share }))
    }

    /// Answers a client's share as the server: returns the server's share and the shared secret.
    fn start_and_complete(&self, client_share: &[u8]) -> Result<CompletedKeyExchange, Error> {
        let (key, x25519_share) = client_share.split_last_chunk::<X25519_SHARE_SIZE>().ok_or(INVALID_SHARE)?;
        let key = EncapsulationKey768::new_from_slice(key).map_err(|_| INVALID_SHARE)?;
        let x25519 = X25519.start_and_complete(x25519_share)?;
        let (ciphertext, secret) = key.encapsulate_deterministic(&random()?.into());
        Ok(CompletedKeyExchange {
            group: self.name(),
            pub_key: [&ciphertext[..], &x25519.pub_key].concat(),
            secret: [&secret[..], x25519.secret.secret_bytes()].concat().into(),
        })
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519MLKEM768
    }

    fn usable_for_version(&self, version: ProtocolVersion) -> bool {
        version == ProtocolVersion::TLSv1_3
    }
}

/// A client's private keys, and the share that it has sent.
struct Offer {
    key: DecapsulationKey768,
    x25519: Box<dyn ActiveKeyExchange>,
    share: Vec<u8>,
}

impl ActiveKeyExchange for Offer {
    fn complete(self: Box<Self>, server_share: &[u8]) -> Result<SharedSecret, Error> {
        let (ciphertext, x25519_share) = server_share.split_last_chunk::<X25519_SHARE_SIZE>().ok_or(INVALID_SHARE)?;
        let secret = self.key.decapsulate(ciphertext.try_into().map_err(|_| INVALID_SHARE)?);
        Ok([&secret[..], self.x25519.complete(x25519_share)?.secret_bytes()].concat().into())
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        Hybrid.name()
    }
}

fn random<const SIZE: usize>() -> Result<[u8; SIZE], Error> {
    static SOURCE: LazyLock<&dyn SecureRandom> = LazyLock::new(|| super::credentials::provider().secure_random);
    let mut bytes = [0; SIZE];
    SOURCE.fill(&mut bytes)?;
    Ok(bytes)
}
