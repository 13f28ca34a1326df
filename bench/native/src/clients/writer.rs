use super::commands::{Command, Commands};
use super::delivery::Delivery;
use crate::bare::open_loop::OpenLoopWriter;
use crate::node::store_config;
use std::path::Path;
use std::time::Instant;

/// Runs the bare open-loop writer under the load generator's command protocol.
///
/// # Errors
/// Returns a message if the arguments are invalid.
pub fn run(args: &[String]) -> Result<(), String> {
    let [directory, size] = args else { return Err("expected a directory and a batch size".to_owned()) };
    let batch = vec![7; size.parse().map_err(|_| format!("{size} is not a valid size"))?];
    let mut writer = OpenLoopWriter::new(Path::new(directory), store_config(64 << 20).journal.depth);
    println!("{{\"ready\":true}}");
    let commands = Commands::listen();
    while let Command::Deliver(pace) = commands.wait() {
        let mut delivery = Delivery::start(pace, 1);
        let start = Instant::now();
        writer.run(pace.arrivals(), &batch);
        delivery.wall = start.elapsed();
        delivery.latencies = std::mem::take(&mut writer.latencies).all;
        (delivery.published, delivery.delivered) = (delivery.expected, delivery.expected);
        delivery.print();
    }
    Ok(())
}
