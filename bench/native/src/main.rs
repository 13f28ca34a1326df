//! The native benchmark program: runs one scenario and prints one JSON object per measurement. bench/runner.ts starts it.
//!
//! Every measurement is compared with a bare loop that makes only the system calls for the same bytes. The two alternate in
//! the same process on the same disk.

mod arguments;
mod arrivals;
mod bare;
mod batches;
mod clients;
mod cpu;
mod latencies;
mod load;
mod measurement;
mod node;
mod plan;
mod runs;
mod scenarios;
mod scratch_dir;
mod spinners;
mod system;
mod victim;

use arguments::parse;
use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments == [spinners::COMMAND] {
        spinners::spin();
        return ExitCode::SUCCESS;
    }
    if let Some((_, args)) = arguments.split_first().filter(|(first, _)| *first == victim::COMMAND) {
        return if victim::append(args) { ExitCode::SUCCESS } else { ExitCode::from(2) };
    }
    if let Some((first, args)) = arguments.split_first() {
        let run = [
            (clients::COMMAND, clients::run as fn(&[String]) -> _),
            (clients::KAFKA_COMMAND, clients::run_kafka),
            (clients::KAFKA_READER_COMMAND, clients::run_kafka_reader),
            (clients::WRITER_COMMAND, clients::run_writer),
            (bare::sending::COMMAND, bare::sending::discard),
            (bare::sending::REQUESTING_COMMAND, bare::sending::request_loop),
        ];
        if let Some((_, run)) = run.into_iter().find(|(name, _)| first == name) {
            system::raise_descriptor_limit();
            return exit_code(run(args));
        }
    }
    match parse(&arguments) {
        Ok((scenario, plan)) => {
            system::raise_descriptor_limit();
            scenario(&plan);
            ExitCode::SUCCESS
        }
        Err(message) => {
            eprintln!("{message}");
            ExitCode::from(2)
        }
    }
}

fn exit_code(outcome: Result<(), String>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("{message}");
            ExitCode::FAILURE
        }
    }
}
