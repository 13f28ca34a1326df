//! The key exchange groups, chosen so that a client's first key share is accepted (decision 0080).
//!
//! rustls picks the strongest group that both sides support. If the client has sent no key share for it, that costs a
//! HelloRetryRequest and a round trip. There are two such cases:
//!
//! - Browsers send a share for X25519MLKEM768, which ring lacks. `Hybrid` composes it from ring's X25519 and the `ml-kem` crate,
//!   as draft-ietf-tls-ecdhe-mlkem specifies: in both key shares and in the secret, the ML-KEM part comes first.
//! - rustls ranks P-384 above X25519 and P-256, and most clients list it without sending a share. `P384IfPreferred` is therefore
//!   usable only if the client lists it before those two.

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
    /// Describes the ClientHello that this thread is processing. rustls shows it only to the certificate resolver, which it calls
    /// just before it chooses the group.
    static PREFERS_P384: Cell<bool> = const { Cell::new(false) };
}

/// Resolves to the node's certificate, and notes the client's preference.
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

#[derive(Debug)]
struct Hybrid;

impl SupportedKxGroup for Hybrid {
    /// The client's side.
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let (key, x25519) = (DecapsulationKey768::from_seed(random()?.into()), X25519.start()?);
        let share = [&key.encapsulation_key().to_bytes()[..], x25519.pub_key()].concat();
        Ok(Box::new(Offer { key, x25519, share }))
    }

    /// The server's side.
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
