//! Loopback network benchmarks: round-trip latency, and the cost of sending cached file data to a reader.

use super::directory::ScratchFile;
use super::quantiles;
use crate::io::disk::shared_file::send_span;
use crate::io::{FileSpan, IoError, IoResult, SharedFile};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// How file data is sent to a client (decision 0044).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendMethod {
    Sendfile,
    /// Read into a reused buffer and sent from there.
    Buffer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendMeasurement {
    pub size: u64,
    pub elapsed: Duration,
    /// CPU time of the sending thread.
    pub cpu: Duration,
}

const FILE_SIZE: usize = 16 << 20;
const CHUNK_SIZE: usize = 1 << 20;

/// Repeatedly sends a temporary file to a thread that discards the data.
///
/// # Errors
/// Fails if the file or socket cannot be created, or if sendfile is requested and the kernel does not report page cache
/// residency.
pub fn measure_send(directory: &Path, method: SendMethod, budget: Duration) -> IoResult<SendMeasurement> {
    let scratch = ScratchFile::create(directory)?;
    File::options().write(true).open(scratch.path())?.write_all_at(&vec![7; FILE_SIZE], 0)?;
    let (mut sender, receiver) = connection()?;
    let reader = thread::spawn(move || discard(receiver));
    let shared = SharedFile::open(scratch.path())?;
    let file = File::open(scratch.path())?;
    // Unlink the file, so nothing is left behind if the process is killed.
    drop(scratch);
    let mut memory = vec![0; CHUNK_SIZE];
    let (begin, cpu_before) = (Instant::now(), thread_cpu());
    let mut size = 0;
    while size == 0 || begin.elapsed() < budget {
        let position = size % FILE_SIZE as u64;
        match method {
            SendMethod::Sendfile => send_whole(&sender, FileSpan { file: shared.number(), position, size: CHUNK_SIZE })?,
            SendMethod::Buffer => {
                file.read_exact_at(&mut memory, position)?;
                sender.write_all(&memory)?;
            }
        }
        size += CHUNK_SIZE as u64;
    }
    let (elapsed, cpu) = (begin.elapsed(), thread_cpu().saturating_sub(cpu_before));
    drop(sender);
    let _ = reader.join();
    Ok(SendMeasurement { size, elapsed, cpu })
}

fn connection() -> IoResult<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let one = TcpStream::connect(listener.local_addr()?)?;
    let (other, _) = listener.accept()?;
    one.set_nodelay(true)?;
    other.set_nodelay(true)?;
    Ok((one, other))
}

fn discard(mut receiver: TcpStream) {
    let mut memory = vec![0; CHUNK_SIZE];
    while receiver.read(&mut memory).is_ok_and(|size| size > 0) {}
}

fn send_whole(socket: &TcpStream, span: FileSpan) -> IoResult<()> {
    let mut sent = 0;
    while sent < span.size {
        let (count, ended) = send_span(socket.as_raw_fd(), span.from(sent), &mut 0);
        ended?;
        if count == 0 {
            return Err(IoError::SHORT_WRITE);
        }
        sent += count;
    }
    Ok(())
}

fn thread_cpu() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a writable timespec.
    unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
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
    fn both_send_methods_transfer_data_and_terminate() {
        let directory = std::env::temp_dir();
        for method in [SendMethod::Sendfile, SendMethod::Buffer] {
            let measurement = measure_send(&directory, method, Duration::from_millis(20)).unwrap();
            assert!(measurement.size >= CHUNK_SIZE as u64 && measurement.cpu > Duration::ZERO, "{method:?}: {measurement:?}");
        }
        let RoundTrip { p50, p99 } = measure_round_trip(Duration::from_millis(5)).unwrap();
        assert!(Duration::ZERO < p50 && p50 <= p99);
    }
}
