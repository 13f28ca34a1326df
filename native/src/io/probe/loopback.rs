//! Measures the round-trip latency of a loopback connection.

use super::quantiles;
use crate::io::IoResult;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

fn connection() -> IoResult<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let one = TcpStream::connect(listener.local_addr()?)?;
    let (other, _) = listener.accept()?;
    one.set_nodelay(true)?;
    other.set_nodelay(true)?;
    Ok((one, other))
}

/// Round-trip latency of a small message between two threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundTrip {
    pub p50: Duration,
    pub p99: Duration,
}

/// Pause between round trips. Both threads go to sleep, as they do with occasional requests, so the result mostly measures
/// wake-up latency.
const PAUSE: Duration = Duration::from_millis(1);

/// # Errors
/// Fails if the sockets cannot be created.
pub fn measure_round_trip(budget: Duration) -> IoResult<RoundTrip> {
    let (mut client, mut server) = connection()?;
    let echo = thread::spawn(move || {
        let mut message = [0; 64];
        while server.read_exact(&mut message).is_ok() && server.write_all(&message).is_ok() {}
    });
    let (begin, mut samples) = (Instant::now(), Vec::new());
    while samples.is_empty() || begin.elapsed() < budget {
        thread::sleep(PAUSE);
        let before = Instant::now();
        client.write_all(&[1; 64])?;
        client.read_exact(&mut [0; 64])?;
        samples.push(before.elapsed());
    }
    drop(client);
    let _ = echo.join();
    let (p50, p99) = quantiles(&mut samples);
    Ok(RoundTrip { p50, p99 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_trip_takes_time_and_the_measurement_terminates() {
        let RoundTrip { p50, p99 } = measure_round_trip(Duration::from_millis(5)).unwrap();
        assert!(Duration::ZERO < p50 && p50 <= p99);
    }
}
