//! The socket load generator. Many subscribers and the publishers share one process, so that both ends of a delivery use one
//! clock. bench/load/generator.ts starts it and sends one command per line, and it responds with lines of JSON.

mod centrifugo;
mod commands;
mod connection;
mod delivery;
mod millrace;
mod nats;
mod options;
pub mod poll;
mod pool;
pub mod protobuf;
mod publication;
mod socket;
pub mod websocket;

use commands::{Command, Commands};
use options::Options;
use pool::ClientPool;

/// Runs the load generator until its input ends.
///
/// # Errors
/// Returns a message if the options are invalid or the server misbehaves.
pub fn run(args: &[String]) -> Result<(), String> {
    let options = Options::parse(args)?;
    let mut clients = ClientPool::open(&options)?;
    println!("{{\"ready\":true}}");
    let commands = Commands::listen();
    loop {
        match commands.next() {
            Some(Command::Deliver(pace)) => clients.deliver(pace)?.print(),
            Some(Command::End) => return Ok(()),
            None => clients.idle()?,
        }
    }
}
