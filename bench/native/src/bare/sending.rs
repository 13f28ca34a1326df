//! Ways to send the bytes of a file to a socket, using bare system calls.
#![allow(unsafe_code)]

use crate::system;
use io_uring::types::Fd;
use io_uring::{opcode, squeue::Flags, IoUring};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

pub const COMMAND: &str = "discard";
pub const REQUESTING_COMMAND: &str = "ask";
/// Roughly the time that a consumer needs to process 8 MiB of records.
const PROCESSING_TIME: Duration = Duration::from_millis(8);
/// The largest pipe size allowed for an unprivileged process.
const PIPE_SIZE: usize = 1 << 20;

/// A child process that reads from the other end of a connection.
pub struct Reader {
    process: Child,
    /// CPU time of the children that had exited before this one started.
    before: Duration,
}

impl Reader {
    /// Starts a reader that discards everything until the end of the stream.
    #[must_use]
    pub fn discarding() -> (Self, TcpStream) {
        Self::start(COMMAND, None, None)
    }

    /// Starts a reader that requests responses of this size one at a time and processes each, until the connection closes.
    /// The sender inherits the congestion control `control` from the listener, or uses the system default if it is `None`.
    #[must_use]
    pub fn requesting(response_size: usize, control: Option<&str>) -> (Self, TcpStream) {
        Self::start(REQUESTING_COMMAND, Some(response_size), control)
    }

    fn start(command: &str, response_size: Option<usize>, control: Option<&str>) -> (Self, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        if let Some(name) = control {
            system::choose_congestion_control(&listener, name);
        }
        let address = listener.local_addr().expect("bound").to_string();
        let program = std::env::current_exe().expect("cannot determine the path of this program");
        let process = Command::new(program)
            .arg(command)
            .arg(address)
            .args(response_size.map(|size| size.to_string()))
            .spawn()
            .expect("failed to start the reader");
        let (socket, _) = listener.accept().expect("failed to accept the reader's connection");
        socket.set_nodelay(true).expect("a socket's option");
        (Self { process, before: system::exited_children_time() }, socket)
    }

    /// Waits for the reader to exit and returns its CPU seconds. Close the connection first.
    #[must_use]
    pub fn finish(mut self) -> f64 {
        assert!(self.process.wait().expect("a child").success(), "the reader failed");
        (system::exited_children_time() - self.before).as_secs_f64()
    }
}

/// Entry point of the discarding reader process.
pub fn discard(args: &[String]) -> Result<(), String> {
    let address = args.first().ok_or("discard requires an address")?;
    let mut stream = TcpStream::connect(address).map_err(|error| error.to_string())?;
    let mut buffer = vec![0; 256 << 10];
    while stream.read(&mut buffer).map_err(|error| error.to_string())? > 0 {}
    Ok(())
}

/// Entry point of the requesting reader process.
pub fn request_loop(args: &[String]) -> Result<(), String> {
    let [address, size] = args else { return Err("ask requires an address and a size".to_owned()) };
    let size: usize = size.parse().map_err(|_| "the size must be a number".to_owned())?;
    let mut stream = TcpStream::connect(address).map_err(|error| error.to_string())?;
    let mut buffer = vec![0; 1 << 20];
    while stream.write_all(&[1]).is_ok() {
        let mut remaining = size;
        while remaining > 0 {
            match stream.read(&mut buffer[..remaining.min(1 << 20)]) {
                // The sender has sent everything and closed the connection.
                Ok(0) | Err(_) => return Ok(()),
                Ok(count) => remaining -= count,
            }
        }
        let start = Instant::now();
        while start.elapsed() < PROCESSING_TIME {
            std::hint::spin_loop();
        }
    }
    Ok(())
}

/// Sends with `MSG_MORE`, so that the data that follows shares packets with these bytes.
pub fn send_before_more(socket: &TcpStream, bytes: &[u8]) {
    // SAFETY: `bytes` is readable and is used only during the call.
    let sent = unsafe { libc::send(socket.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), libc::MSG_MORE) };
    assert_eq!(sent, bytes.len() as isize, "short write on a blocking socket");
}

pub fn send(mut socket: &TcpStream, bytes: &[u8]) {
    socket.write_all(bytes).expect("failed to send to the reader");
}

/// Sends a file range with sendfile. The socket is blocking, so this returns when everything was sent.
pub fn sendfile(socket: &TcpStream, file: &File, position: u64, size: usize) {
    let mut at = position as i64;
    let end = at + size as i64;
    while at < end {
        // SAFETY: both descriptors are open, and `at` is a valid offset variable that the call advances.
        let count = unsafe { libc::sendfile(socket.as_raw_fd(), file.as_raw_fd(), &raw mut at, (end - at) as usize) };
        assert!(count > 0, "sendfile: {}", std::io::Error::last_os_error());
    }
}

/// Splices file ─► pipe ─► socket, with both steps on io_uring.
pub struct Splice {
    ring: IoUring,
    into: OwnedFd,
    out: OwnedFd,
}

impl Splice {
    /// # Panics
    /// If the machine does not permit io_uring or pipes of this size.
    #[must_use]
    pub fn new() -> Self {
        let mut ends = [0; 2];
        // SAFETY: the call fills `ends` with two new descriptors, which nothing else owns.
        let (out, into) = unsafe {
            assert_eq!(libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC), 0, "pipe");
            assert!(libc::fcntl(ends[1], libc::F_SETPIPE_SZ, PIPE_SIZE) > 0, "F_SETPIPE_SZ");
            (OwnedFd::from_raw_fd(ends[0]), OwnedFd::from_raw_fd(ends[1]))
        };
        let mut builder = IoUring::builder();
        builder.setup_single_issuer().setup_defer_taskrun();
        Self { ring: builder.build(8).expect("io_uring"), into, out }
    }

    pub fn send(&mut self, socket: &TcpStream, file: &File, position: u64, size: usize) {
        let mut sent = 0;
        while sent < size {
            let wanted = (size - sent).min(PIPE_SIZE);
            let (into, out) = (Fd(self.into.as_raw_fd()), Fd(self.out.as_raw_fd()));
            let at = (position + sent as u64) as i64;
            let fill = opcode::Splice::new(Fd(file.as_raw_fd()), at, into, -1, wanted as u32).build().flags(Flags::IO_LINK);
            let drain = opcode::Splice::new(out, -1, Fd(socket.as_raw_fd()), -1, wanted as u32).build();
            let [_, drained] = self.run([fill.user_data(0), drain.user_data(1)]);
            let mut remaining = wanted - drained;
            while remaining > 0 {
                let rest = opcode::Splice::new(out, -1, Fd(socket.as_raw_fd()), -1, remaining as u32).build().user_data(1);
                remaining -= self.run([opcode::Nop::new().build().user_data(0), rest])[1];
            }
            sent += wanted;
        }
    }

    fn run(&mut self, entries: [io_uring::squeue::Entry; 2]) -> [usize; 2] {
        // SAFETY: the entries refer only to open descriptors and contain no pointers.
        unsafe { self.ring.submission().push_multiple(&entries).expect("the submission queue is full") };
        self.ring.submit_and_wait(2).expect("submitted");
        let mut results = [0; 2];
        for completion in self.ring.completion() {
            let result = completion.result();
            // A short first splice cancels the linked second one, which the caller then retries.
            assert!(result >= 0 || result == -libc::ECANCELED, "splice: {}", std::io::Error::from_raw_os_error(-result));
            results[completion.user_data() as usize] = result.max(0) as usize;
        }
        results
    }
}
