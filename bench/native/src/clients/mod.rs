//! The socket load generator. Many subscribers and the publishers share one process, so that both ends of a delivery use one
//! clock. bench/load/generator.ts starts it and sends one command per line, and it responds with lines of JSON.

mod batcher;
mod centrifugo;
mod commands;
mod connection;
mod delivery;
mod fleet;
mod kafka;
mod millrace;
mod nats;
mod options;
mod poll;
mod protobuf;
mod publication;
mod redis;
mod socket;
mod websocket;
mod writer;

use commands::{Command, Commands};
use fleet::ClientPool;
use options::Options;

pub const COMMAND: &str = "clients";
pub const KAFKA_COMMAND: &str = "kafka-clients";
pub const KAFKA_READER_COMMAND: &str = "kafka-reader";
pub const WRITER_COMMAND: &str = "open-loop-writer";

/// Runs the load generator until its input ends.
///
/// # Errors
/// Returns a message if the options are invalid or the server misbehaves.
pub fn run(args: &[String]) -> Result<(), String> {
    let options = Options::parse(args)?;
    let mut fleet = ClientPool::open(&options)?;
    println!("{{\"ready\":true}}");
    let commands = Commands::listen();
    if options.is_stalled {
        commands.wait_for_end();
        return Ok(());
    }
    loop {
        match commands.next() {
            Some(Command::Deliver(pace)) => fleet.deliver(pace)?.print(),
            Some(Command::Produce { count, window }) => fleet.produce(count, window)?.print(),
            Some(Command::Read(size)) => fleet.read(size)?.print(),
            Some(Command::End) => return Ok(()),
            None => fleet.idle()?,
        }
    }
}

/// Runs a Kafka producer and consumer on one partition.
///
/// # Errors
/// Returns a message if the arguments are invalid or a request fails.
pub fn run_kafka(args: &[String]) -> Result<(), String> {
    kafka::run(args)
}

/// Runs a Kafka consumer that only reads and does no processing.
///
/// # Errors
/// Returns a message if the arguments are invalid or a fetch fails.
pub fn run_kafka_reader(args: &[String]) -> Result<(), String> {
    kafka::reader::run(args)
}

/// Runs the baseline for synced deliveries: a bare writer that gets the same arrival schedule.
///
/// # Errors
/// Returns a message if the arguments are invalid.
pub fn run_writer(args: &[String]) -> Result<(), String> {
    writer::run(args)
}
