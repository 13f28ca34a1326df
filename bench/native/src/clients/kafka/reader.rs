//! Reads all partitions of a topic from the beginning, one fetch at a time, and inspects only batch headers. It is as fast
//! as a single-threaded client can be, and works with any broker.

use super::batches::end_of;
use super::frames::{self, FetchPosition};
use crate::clients::commands::{Command, Commands};
use crate::clients::delivery::Delivery;
use crate::clients::socket::error_message;
use crate::latencies::Latencies;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// # Errors
/// Returns a message if the arguments are invalid or a fetch fails.
pub fn run(arguments: &[String]) -> Result<(), String> {
    let [port, topic, partitions] = arguments else { return Err("expected a port, a topic and a partition count".to_owned()) };
    let port: u16 = port.parse().map_err(|_| format!("{port} is not a valid port"))?;
    let partitions: i32 = partitions.parse().map_err(|_| format!("{partitions} is not a valid partition count"))?;
    let mut socket = TcpStream::connect(("127.0.0.1", port)).map_err(error_message)?;
    socket.set_nodelay(true).map_err(error_message)?;
    socket.set_read_timeout(Some(RESPONSE_TIMEOUT)).map_err(error_message)?;
    println!("{{\"ready\":true}}");
    let commands = Commands::listen();
    while let Command::Read(size) = commands.wait() {
        read(&mut socket, topic, partitions, size)?.print();
    }
    Ok(())
}

fn read(socket: &mut TcpStream, topic: &str, partitions: i32, size: u64) -> Result<Delivery, String> {
    let start = Instant::now();
    let mut positions: Vec<FetchPosition> = (0..partitions).map(|partition| (partition, 0)).collect();
    let mut received = 0;
    let mut latencies = Latencies::default();
    let mut frame = Vec::new();
    while received < size {
        let requested_at = Instant::now();
        socket.write_all(&frames::fetch(1, topic, &positions)).map_err(error_message)?;
        read_frame(socket, &mut frame)?;
        latencies.record(Instant::now(), requested_at.elapsed());
        let fetched = frames::read_fetched(&frame)?;
        let ends = fetched.iter().filter_map(|(partition, batches)| Some((*partition, end_of(batches)?)));
        let ends: BTreeMap<i32, (usize, i64)> = ends.collect();
        if ends.is_empty() {
            return Err(format!("no more data after {received} bytes"));
        }
        received += ends.values().map(|(size, _)| *size as u64).sum::<u64>();
        advance(&mut positions, &ends);
    }
    Ok(Delivery::of_reading(size, received, latencies, start.elapsed()))
}

/// Moves the partitions that returned data to the end of the list, as Kafka's consumer does. Otherwise the first ones would
/// fill every response.
fn advance(positions: &mut Vec<FetchPosition>, ends: &BTreeMap<i32, (usize, i64)>) {
    positions.retain(|(partition, _)| !ends.contains_key(partition));
    positions.extend(ends.iter().map(|(partition, (_, next))| (*partition, *next)));
}

/// Reads one frame, without its length prefix.
fn read_frame(socket: &mut TcpStream, frame: &mut Vec<u8>) -> Result<(), String> {
    let mut size = [0; 4];
    socket.read_exact(&mut size).map_err(error_message)?;
    frame.resize(u32::from_be_bytes(size) as usize, 0);
    socket.read_exact(frame).map_err(error_message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_that_returned_data_move_to_the_end() {
        let mut positions = vec![(0, 0), (1, 0), (2, 7)];
        advance(&mut positions, &BTreeMap::from([(0, (100, 5)), (1, (50, 3))]));
        assert_eq!(positions, [(2, 7), (0, 5), (1, 3)]);
    }
}
