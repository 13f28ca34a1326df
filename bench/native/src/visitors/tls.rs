//! A TLS client that makes Chromium's offer, and does none of the expensive arithmetic.
//!
//! It lists X25519MLKEM768, X25519, P-256 and P-384, and sends key shares for the first two. The server does the same work as for
//! a browser, whichever group it chooses. The client's private keys are trivial, so it can read the shared secret off the server's
//! key share, and it checks no certificate or signature. **These connections are not secure.**

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring::{self, cipher_suite};
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, SharedSecret, SupportedKxGroup};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, NamedGroup, PeerMisbehaved, SignatureScheme};
use std::sync::{Arc, LazyLock};

#[must_use]
#[expect(deprecated, reason = "the groups of ring are replaced")]
pub fn browser_config() -> Arc<ClientConfig> {
    let provider = CryptoProvider {
        cipher_suites: vec![
            cipher_suite::TLS13_AES_128_GCM_SHA256,
            cipher_suite::TLS13_AES_256_GCM_SHA384,
            cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ],
        kx_groups: GROUPS.iter().map(|group| group as &dyn SupportedKxGroup).collect(),
        ..ring::default_provider()
    };
    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("the provider has suites for TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(TrustAll))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    // All visitors share this configuration, and one must not resume another's session.
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

/// A group whose public key is its generator, so that the private key is 1 and the shared secret is the server's public key.
#[derive(Debug)]
struct Group {
    name: NamedGroup,
    share: Vec<u8>,
}

const X25519_SIZE: usize = 32;
const ML_KEM_KEY_SIZE: usize = 1184;
const ML_KEM_CIPHERTEXT_SIZE: usize = 1088;

static GROUPS: LazyLock<[Group; 4]> = LazyLock::new(|| {
    let x25519 = [&[9][..], &[0; X25519_SIZE - 1]].concat();
    let p256 = "046b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296\
                4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5";
    let p384 = "04aa87ca22be8b05378eb1c71ef320ad746e1d3b628ba79b9859f741e082542a385502f25dbf55296c3a545e3872760ab7\
                3617de4a96262c6f5d9e98bf9292dc29f8f41dbd289a147ce9da3113b5f0b8c00a60b1ce1d7e819d7a431d7c90ea0e5f";
    [
        Group { name: NamedGroup::X25519MLKEM768, share: [&[0; ML_KEM_KEY_SIZE][..], &x25519].concat() },
        Group { name: NamedGroup::X25519, share: x25519 },
        Group { name: NamedGroup::secp256r1, share: from_hex(p256) },
        Group { name: NamedGroup::secp384r1, share: from_hex(p384) },
    ]
});

fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).expect("hexadecimal digits")).collect()
}

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        Ok(Box::new(Self { name: self.name, share: self.share.clone() }))
    }

    fn name(&self) -> NamedGroup {
        self.name
    }
}

impl ActiveKeyExchange for Group {
    fn complete(self: Box<Self>, theirs: &[u8]) -> Result<SharedSecret, Error> {
        match self.name {
            NamedGroup::X25519MLKEM768 if theirs.len() == ML_KEM_CIPHERTEXT_SIZE + X25519_SIZE => {
                let (ciphertext, x25519) = theirs.split_at(ML_KEM_CIPHERTEXT_SIZE);
                Ok([&decapsulate(ciphertext), x25519].concat().into())
            }
            NamedGroup::X25519 => Ok(theirs.into()),
            // The secret is the point's x coordinate.
            _ if theirs.len() == self.share.len() => Ok(theirs[1..=theirs.len() / 2].into()),
            _ => Err(PeerMisbehaved::InvalidKeyShare.into()),
        }
    }

    fn hybrid_component(&self) -> Option<(NamedGroup, &[u8])> {
        (self.name == NamedGroup::X25519MLKEM768).then(|| (NamedGroup::X25519, &self.share[ML_KEM_KEY_SIZE..]))
    }

    fn complete_hybrid_component(self: Box<Self>, theirs: &[u8]) -> Result<SharedSecret, Error> {
        Ok(theirs.into())
    }

    fn pub_key(&self) -> &[u8] {
        &self.share
    }

    fn group(&self) -> NamedGroup {
        self.name
    }
}

/// ML-KEM-768 (FIPS 203) for the key that is all zeros. The ciphertext's last 256 coefficients, of four bits each, are then the
/// bits of the server's message plus a little noise: about 8 for a one, and about 0 for a zero.
fn decapsulate(ciphertext: &[u8]) -> [u8; 32] {
    static KEY_HASH: LazyLock<[u8; 32]> = LazyLock::new(|| sha3(&[0; ML_KEM_KEY_SIZE]));
    let mut message = [0; 32];
    for (index, pair) in ciphertext[ML_KEM_CIPHERTEXT_SIZE - 128..].iter().enumerate() {
        let bits = u8::from((4..12).contains(&(pair & 15))) | u8::from((4..12).contains(&(pair >> 4))) << 1;
        message[index / 4] |= bits << (index % 4 * 2);
    }
    *sha3::<64>(&[message, *KEY_HASH].concat()).first_chunk().expect("32 of 64 bytes")
}

/// SHA-3 (FIPS 202) with a digest of `SIZE` bytes, which ring lacks.
fn sha3<const SIZE: usize>(input: &[u8]) -> [u8; SIZE] {
    let rate = 200 - 2 * SIZE;
    let mut padded = [input, &[6]].concat();
    padded.resize(padded.len().next_multiple_of(rate), 0);
    *padded.last_mut().expect("at least one block") |= 0x80;
    let mut state = [0; 25];
    for block in padded.chunks(rate) {
        for (lane, bytes) in state.iter_mut().zip(block.as_chunks().0) {
            *lane ^= u64::from_le_bytes(*bytes);
        }
        keccak(&mut state);
    }
    std::array::from_fn(|index| state[index / 8].to_le_bytes()[index % 8])
}

fn keccak(state: &mut [u64; 25]) {
    let mut shift_register = 1u8;
    for _ in 0..24 {
        let parities: [u64; 5] = std::array::from_fn(|x| (0..5).fold(0, |parity, y| parity ^ state[x + 5 * y]));
        for (index, lane) in state.iter_mut().enumerate() {
            *lane ^= parities[(index + 4) % 5] ^ parities[(index + 1) % 5].rotate_left(1);
        }
        let (mut x, mut y, mut moving) = (1, 0, state[1]);
        for step in 1..=24 {
            (x, y) = (y, (2 * x + 3 * y) % 5);
            moving = std::mem::replace(&mut state[x + 5 * y], moving.rotate_left(step * (step + 1) / 2));
        }
        for row in state.as_chunks_mut::<5>().0 {
            *row = std::array::from_fn(|x| row[x] ^ (!row[(x + 1) % 5] & row[(x + 2) % 5]));
        }
        for bit in 0..7 {
            state[0] ^= u64::from(shift_register & 1) << ((1 << bit) - 1);
            shift_register = (shift_register << 1) ^ ((shift_register >> 7) * 0x71);
        }
    }
}

#[derive(Debug)]
struct TrustAll;

impl ServerCertVerifier for TrustAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256, SignatureScheme::RSA_PSS_SHA256, SignatureScheme::ECDSA_NISTP384_SHA384]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sha3_matches_the_published_digests() {
        assert_eq!(sha3::<32>(b"")[..8], from_hex("a7ffc6f8bf1ed766"));
        assert_eq!(sha3::<32>(&[0xa3; 200])[..8], from_hex("79f38adec5c20307"));
        assert_eq!(sha3::<64>(b"abc")[..8], from_hex("b751850b1a57168a"));
    }

    #[test]
    fn a_real_peer_derives_the_same_secret_on_each_curve() {
        for theirs in ring::ALL_KX_GROUPS {
            let ours = GROUPS.iter().find(|group| group.name == theirs.name()).unwrap().start().unwrap();
            let completed = theirs.start_and_complete(ours.pub_key()).unwrap();
            assert_eq!(ours.complete(&completed.pub_key).unwrap().secret_bytes(), completed.secret.secret_bytes());
        }
    }
}
