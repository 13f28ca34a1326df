//! The server's cost of sending segment file data to a client over loopback, for each method (DURABILITY.md rule 18): read
//! into a reused buffer, with and without checksumming each batch; the store's read path, including its checks and the copy
//! for another thread; sendfile; and splice on io_uring. Data comes from the page cache or from the device.

use crate::bare::sending::{self, Reader, Splice};
use crate::batches::batch_of;
use crate::cpu::{self, Usage, UsageSnapshot};
use crate::load::ClosedLoopProducer;
use crate::measurement::Measurement;
use crate::node::{log_config, partition_ids, store_config, Node};
use crate::plan::Plan;
use crate::runs::interleave;
use crate::scratch_dir::ScratchDir;
use crate::system;
use millrace_native::protocol::records::crc32c::crc32c;
use millrace_native::storage::log::segment::DataPaths;
use millrace_native::storage::types::{Durability, Offset, RequestId};
use millrace_native::storage::{Catalog, Event, ReadOutcome};
use std::fs::File;
use std::hint::black_box;
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::FileExt;
use std::time::Duration;

const BATCH_SIZE: usize = 64 << 10;
const SIZE: u64 = 1000 << 20;
const RUNS: usize = 7;
const VARIANTS: [(&str, Variant); 5] = [
    ("buffer", |sender, chunk_size| sender.send_buffered(chunk_size, false)),
    ("checked", |sender, chunk_size| sender.send_buffered(chunk_size, true)),
    ("store", Sender::send_as_stored),
    ("sendfile", Sender::send_files),
    ("splice", Sender::send_spliced),
];

type Variant = fn(&mut Sender, usize);

struct Sender {
    node: Node,
    handle: u32,
    file: File,
    size: u64,
    splice: Splice,
    buffer: Vec<u8>,
    socket: Option<TcpStream>,
}

pub fn run(plan: &Plan) {
    let dir = ScratchDir::new(&plan.directory, "store");
    let mut sender = Sender::open(&dir, if plan.is_quick { SIZE / 8 } else { SIZE });
    let cases = [("64 KiB", 64, false), ("256 KiB", 256, false), ("1 MiB", 1024, false), ("1 MiB from the device", 1024, true)];
    for (name, kib, is_cold) in cases {
        if plan.wants_case(name) {
            measure(plan, &mut sender, name, kib << 10, is_cold);
        }
    }
}

fn measure(plan: &Plan, sender: &mut Sender, case: &str, chunk_size: usize, is_cold: bool) {
    let count = if plan.is_quick { 2 } else { RUNS };
    let runs = interleave(VARIANTS.len(), count, |variant| sender.run_once(VARIANTS[variant].1, chunk_size, is_cold));
    let gigabytes = sender.size as f64 / 1e9;
    let mut measurement = Measurement::new("cold-send", case).number("load", cpu::load()).number("laps", count as f64);
    for ((name, _), own) in VARIANTS.iter().zip(&runs) {
        let ratios =
            |value: fn(&Usage) -> f64| own.iter().zip(&runs[1]).map(move |((own, _), (checked, _))| value(own) / value(checked));
        measurement = measurement
            .runs(&format!("{name}_mb_per_s"), own.iter().map(|(spent, _)| gigabytes * 1e3 / spent.wall))
            .runs(&format!("{name}_cpu_per_gb"), own.iter().map(|(spent, _)| spent.cpu() / gigabytes))
            .runs(&format!("{name}_user_per_gb"), own.iter().map(|(spent, _)| spent.user / gigabytes))
            .runs(&format!("{name}_reader_cpu_per_gb"), own.iter().map(|(_, reader)| reader / gigabytes))
            .runs(&format!("{name}_cpu_ratio"), ratios(Usage::cpu))
            .runs(&format!("{name}_wall_ratio"), ratios(|spent| spent.wall));
    }
    measurement.print();
}

impl Sender {
    fn open(dir: &ScratchDir, size: u64) -> Self {
        let batch: &'static [u8] = Vec::leak(batch_of(BATCH_SIZE));
        let mut node = Node::open(dir.path(), store_config(64 << 20), 4 << 20, &Catalog::default());
        let ids = partition_ids(1);
        let handles = node.create(&ids, log_config(Durability::Buffered));
        let handle = handles[0];
        let mut load = ClosedLoopProducer::new(node, handles, batch, 1 << 20);
        load.run(size, Duration::from_secs(60));
        let file = File::open(DataPaths::new(dir.path()).log(&ids[0], Offset(0))).expect("failed to open the segment");
        file.sync_data().expect("failed to sync the segment, so its pages cannot be dropped");
        // Leave out the last megabytes, which are still in the ring.
        let size = (file_size(&file) - (8 << 20)) >> 20 << 20;
        Self { node: load.node, handle, file, size, splice: Splice::new(), buffer: vec![0; 1 << 20], socket: None }
    }

    /// Performs one run. Returns the sender's usage and the reader's CPU seconds.
    fn run_once(&mut self, variant: Variant, chunk_size: usize, is_cold: bool) -> (Usage, f64) {
        if is_cold {
            system::drop_cached_pages(&self.file);
        } else {
            self.load_into_cache();
        }
        let (reader, socket) = Reader::discarding();
        self.socket = Some(socket);
        let snapshot = UsageSnapshot::now();
        variant(self, chunk_size);
        let spent = snapshot.usage_since();
        self.socket.take().expect("the socket was just used").shutdown(Shutdown::Write).expect("failed to shut down the socket");
        (spent, reader.finish())
    }

    fn load_into_cache(&mut self) {
        let mut position = 0;
        while position < self.size {
            position += self.file.read_at(&mut self.buffer, position).expect("failed to read the segment") as u64;
        }
    }

    fn chunk_positions(&self, chunk_size: usize) -> impl Iterator<Item = u64> {
        (0..self.size).step_by(chunk_size)
    }

    fn socket(&self) -> &TcpStream {
        self.socket.as_ref().expect("a run is in progress")
    }

    fn send_buffered(&mut self, chunk_size: usize, is_checked: bool) {
        for position in self.chunk_positions(chunk_size) {
            self.file.read_exact_at(&mut self.buffer[..chunk_size], position).expect("failed to read the segment");
            if is_checked {
                for batch in self.buffer[..chunk_size].chunks(BATCH_SIZE) {
                    black_box(crc32c(&batch[21..]));
                }
            }
            sending::send(self.socket(), &self.buffer[..chunk_size]);
        }
    }

    /// Reads as a shard does for a gateway: verify, then copy into a buffer owned by the response.
    fn send_as_stored(&mut self, chunk_size: usize) {
        let end = self.node.store.partition(self.handle).expect("the partition exists").local_durable_offset();
        let (mut sent, mut offset) = (0, Offset(0));
        while sent < self.size {
            let ReadOutcome::Pending = self.node.store.read(self.handle, RequestId(0), offset, end, chunk_size) else {
                panic!("expected a read from the segment, not from memory")
            };
            let bytes = loop {
                match self.node.step().pop() {
                    Some(Event::Read { result: Ok(bytes), .. }) => break bytes,
                    Some(other) => panic!("read: {other:?}"),
                    None => {}
                }
            };
            let response = bytes.bytes().to_vec();
            sending::send(self.socket(), &response);
            (sent, offset) = (sent + response.len() as u64, bytes.next);
        }
    }

    fn send_files(&mut self, chunk_size: usize) {
        for position in self.chunk_positions(chunk_size) {
            sending::sendfile(self.socket(), &self.file, position, chunk_size);
        }
    }

    fn send_spliced(&mut self, chunk_size: usize) {
        for position in self.chunk_positions(chunk_size) {
            self.splice.send(self.socket.as_ref().expect("a run is in progress"), &self.file, position, chunk_size);
        }
    }
}

fn file_size(file: &File) -> u64 {
    file.metadata().expect("failed to stat the segment").len()
}
