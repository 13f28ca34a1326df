//! Keeps the details of rejected connections, failed TLS handshakes and malformed input for the node's log messages. The events
//! that the connection layer sends to JavaScript carry only numbers, so JavaScript fetches the text from here when it logs one.

use super::event::ConnectionNumber;
use std::collections::VecDeque;
use std::net::IpAddr;

/// The most samples of malformed input, and the most failed handshakes, that are kept until they are taken.
const SAMPLES_MAX: usize = 64;
/// The most bytes in one sample.
const SAMPLE_SIZE_MAX: usize = 32;

/// The details that JavaScript has not taken yet. Both lists are bounded, because any peer can add to them.
#[derive(Default)]
pub struct Diagnostics {
    /// The address of the last connection that was rejected because of a limit.
    pub last_rejected: Option<IpAddr>,
    malformed_samples: VecDeque<(ConnectionNumber, String)>,
    handshake_failures: VecDeque<(IpAddr, String)>,
}

impl Diagnostics {
    /// Keeps the first bytes of a connection's malformed input in printable form, dropping the oldest sample if necessary.
    pub fn add_malformed_sample(&mut self, number: ConnectionNumber, bytes: &[u8]) {
        if self.malformed_samples.len() == SAMPLES_MAX {
            self.malformed_samples.pop_front();
        }
        self.malformed_samples.push_back((number, bytes[..bytes.len().min(SAMPLE_SIZE_MAX)].escape_ascii().to_string()));
    }

    pub fn add_handshake_failure(&mut self, address: IpAddr, reason: String) {
        if self.handshake_failures.len() < SAMPLES_MAX {
            self.handshake_failures.push_back((address, reason));
        }
    }

    pub fn take_handshake_failure(&mut self) -> Option<(IpAddr, String)> {
        self.handshake_failures.pop_front()
    }

    pub fn take_malformed_sample(&mut self, number: ConnectionNumber) -> Option<String> {
        let index = self.malformed_samples.iter().position(|(broken, _)| *broken == number)?;
        self.malformed_samples.remove(index).map(|(_, text)| text)
    }
}
