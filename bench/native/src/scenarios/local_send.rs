//! How the congestion control of a loopback connection affects the sender's cost. A reader requests responses of eight
//! chunks one at a time and processes each, as Kafka consumers do. The sender uses sendfile from the page cache with no
//! broker, so this is also the lower bound for a broker's cost.

use crate::bare::sending::{self, Reader};
use crate::cpu::{self, Usage, UsageSnapshot};
use crate::measurement::Measurement;
use crate::plan::Plan;
use crate::runs::interleave;
use crate::system;
use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

/// The default amount that a consumer fetches from one partition.
const CHUNK_SIZE: usize = 1 << 20;
const CHUNKS: usize = 8;
/// Sent before each chunk, like the partition header of a fetch response.
const HEAD: [u8; 64] = [0; 64];
const FILE_SIZE: u64 = 1 << 30;
const RUNS: usize = 5;
/// The choice of native/src/io/socket/congestion.rs, and the system default.
const VARIANTS: [(&str, Option<&str>); 2] = [("local", Some("reno")), ("system", None)];

struct Run {
    spent: Usage,
    reader_cpu: f64,
    control: String,
}

pub fn run(plan: &Plan) {
    let size = if plan.is_quick { FILE_SIZE / 8 } else { FILE_SIZE };
    std::fs::create_dir_all(&plan.directory).expect("failed to create the directory");
    let path = Path::new(&plan.directory).join("sent");
    let file = file_of(&path, size);
    let count = if plan.is_quick { 2 } else { RUNS };
    let runs = interleave(VARIANTS.len(), count, |variant| run_once(&file, size, VARIANTS[variant].1));
    std::fs::remove_file(path).expect("failed to remove the scenario's file");
    print(&runs, size as f64 / 1e9);
}

fn print(runs: &[Vec<Run>], gigabytes: f64) {
    let [local, system] = runs else { panic!("expected exactly two variants") };
    let control = |runs: &[Run]| runs.first().map_or(String::new(), |run| run.control.clone());
    let mut measurement = Measurement::new("local-send", "8 MiB answers")
        .text("local_control", &control(local))
        .text("system_control", &control(system))
        .number("load", cpu::load())
        .number("laps", local.len() as f64);
    for ((name, _), runs) in VARIANTS.iter().zip(runs) {
        measurement = measurement
            .runs(&format!("{name}_cpu_per_gb"), runs.iter().map(|run| run.spent.cpu() / gigabytes))
            .runs(&format!("{name}_reader_cpu_per_gb"), runs.iter().map(|run| run.reader_cpu / gigabytes))
            .runs(&format!("{name}_mb_per_s"), runs.iter().map(|run| gigabytes * 1e3 / run.spent.wall));
    }
    let ratios = |value: fn(&Usage) -> f64| local.iter().zip(system).map(move |(a, b)| value(&a.spent) / value(&b.spent));
    measurement.runs("cpu_ratio", ratios(Usage::cpu)).runs("wall_ratio", ratios(|spent| spent.wall)).print();
}

fn file_of(path: &Path, size: u64) -> File {
    let mut file =
        File::options().read(true).write(true).create(true).truncate(true).open(path).expect("failed to create the file");
    let chunk = vec![7; CHUNK_SIZE];
    for _ in 0..size / CHUNK_SIZE as u64 {
        file.write_all(&chunk).expect("failed to write the file");
    }
    file.sync_data().expect("written");
    file
}

fn run_once(file: &File, size: u64, control: Option<&str>) -> Run {
    let (reader, socket) = Reader::requesting(CHUNKS * (HEAD.len() + CHUNK_SIZE), control);
    let control = system::congestion_control_of(&socket);
    let snapshot = UsageSnapshot::now();
    for position in (0..size).step_by(CHUNKS * CHUNK_SIZE) {
        respond(&socket, file, position);
    }
    let spent = snapshot.usage_since();
    drop(socket);
    Run { spent, reader_cpu: reader.finish(), control }
}

fn respond(mut socket: &TcpStream, file: &File, position: u64) {
    socket.read_exact(&mut [0]).expect("failed to read the reader's request");
    for chunk in 0..CHUNKS {
        sending::send_before_more(socket, &HEAD);
        sending::sendfile(socket, file, position + (chunk * CHUNK_SIZE) as u64, CHUNK_SIZE);
    }
}
