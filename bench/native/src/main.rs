//! The native load generator. The scenarios in bench/scenarios start it with one of the commands in `main`.

mod arrivals;
mod clients;
mod json;
mod latencies;

use millrace_native::io::probe::Spinners;
use std::io::Read;
use std::process::ExitCode;

const USAGE: &str = "usage: millrace-bench clients|keep-cores-awake [ARGUMENTS]";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    raise_descriptor_limit();
    let outcome = match arguments.split_first().map(|(command, args)| (command.as_str(), args)) {
        Some(("clients", args)) => clients::run(args),
        Some(("keep-cores-awake", [])) => keep_cores_awake(),
        _ => Err(USAGE.to_owned()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("{message}");
            ExitCode::FAILURE
        }
    }
}

/// Runs one `SCHED_IDLE` thread per core until stdin closes. This is a separate process, so that no server is charged for
/// its CPU time.
fn keep_cores_awake() -> Result<(), String> {
    let _spinners = Spinners::start();
    std::io::stdin().read_to_end(&mut Vec::new()).map(drop).map_err(|error| error.to_string())
}

/// Raises the descriptor limit to its hard maximum, because the clients open thousands of connections.
#[allow(unsafe_code)]
fn raise_descriptor_limit() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a valid struct that the first call fills and the second reads.
    unsafe {
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit);
        limit.rlim_cur = limit.rlim_max;
        libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
    }
}
