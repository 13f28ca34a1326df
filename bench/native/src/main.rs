//! The native load generator. The scenarios in bench/scenarios start it with one of the commands in `main`.

mod arrivals;
mod clients;
mod json;
mod latencies;
mod visitors;

use std::io::Read;
use std::process::ExitCode;

const USAGE: &str = "usage: millrace-bench clients|visitors|keep-cores-awake [ARGUMENTS]";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    raise_descriptor_limit();
    let outcome = match arguments.split_first().map(|(command, args)| (command.as_str(), args)) {
        Some(("clients", args)) => clients::run(args),
        Some(("visitors", args)) => visitors::run(args),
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
    for core in 0..std::thread::available_parallelism().map_or(1, usize::from) {
        std::thread::spawn(move || spin_on(core));
    }
    std::io::stdin().read_to_end(&mut Vec::new()).map(drop).map_err(|error| error.to_string())
}

/// If the core is outside this process's cpuset, the scheduler places the thread instead.
#[allow(unsafe_code)]
fn spin_on(core: usize) {
    // SAFETY: cpu_set_t is a plain bit set. Both calls affect only this thread, and their arguments outlive them.
    unsafe {
        let mut cores: libc::cpu_set_t = std::mem::zeroed();
        libc::CPU_SET(core, &mut cores);
        libc::sched_setaffinity(0, size_of_val(&cores), &raw const cores);
        // At normal priority, the thread would take CPU time from the work that it is meant to help.
        if libc::sched_setscheduler(0, libc::SCHED_IDLE, &libc::sched_param { sched_priority: 0 }) != 0 {
            return;
        }
    }
    loop {
        std::hint::spin_loop();
    }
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
