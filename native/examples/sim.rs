//! Runs the simulated crash campaign: `cargo run --release --no-default-features --example sim -- [--seed S] [--runs N]
//! [--seconds N] [--target crashes]`. Each seed is a scenario of several node runs that end in power losses and kills. A
//! violated guarantee prints its seed, which reproduces the scenario exactly. The last line of output is `N run, N failed`.

use millrace_native::testing::sim::campaign::{Stats, run_seed};
use std::process::ExitCode;
use std::time::{Duration, Instant};

struct Options {
    seed: u64,
    runs: u64,
    duration: Duration,
}

fn main() -> ExitCode {
    let options = match parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(message) => {
            eprintln!(
                "sim: {message}\nusage: sim [--seed S] [--runs N] [--seconds N] [--target crashes]\nexample: sim --seed 1 --runs 1"
            );
            return ExitCode::from(2);
        }
    };
    let failed = run(&options);
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn run(options: &Options) -> u64 {
    let start = Instant::now();
    let mut total = Stats::default();
    let (mut run, mut failed) = (0, 0);
    let mut last_report = start;
    while run < options.runs && start.elapsed() < options.duration {
        let seed = options.seed + run;
        match std::panic::catch_unwind(|| run_seed(seed)) {
            Ok(Ok(stats)) => {
                total.runs += stats.runs;
                total.crashes_in_recovery += stats.crashes_in_recovery;
                total.acknowledged += stats.acknowledged;
                total.moves += stats.moves;
                total.direct_io_writes += stats.direct_io_writes;
                total.direct_appends += stats.direct_appends;
                total.read_ahead_jobs += stats.read_ahead_jobs;
                total.swaps += stats.swaps;
                total.drive_moves += stats.drive_moves;
            }
            Ok(Err(violation)) => {
                failed += 1;
                println!("seed {seed}: {violation}");
            }
            Err(_) => {
                failed += 1;
                println!("seed {seed}: panicked");
            }
        }
        run += 1;
        if last_report.elapsed() > Duration::from_secs(10) {
            last_report = Instant::now();
            println!("{run} seeds, {failed} failed, {:.0} s", start.elapsed().as_secs_f64());
        }
    }
    println!(
        "{} node runs, {} crashes during recovery, {} acknowledged batches, {} moves, {} direct I/O writes, {} of them direct appends, \
         {} read-ahead jobs, {} swaps, {} moves between drives, {:.1} s",
        total.runs,
        total.crashes_in_recovery,
        total.acknowledged,
        total.moves,
        total.direct_io_writes,
        total.direct_appends,
        total.read_ahead_jobs,
        total.swaps,
        total.drive_moves,
        start.elapsed().as_secs_f64()
    );
    println!("{run} run, {failed} failed");
    failed
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options { seed: 1, runs: u64::MAX, duration: Duration::from_secs(30) };
    while let Some(flag) = args.next() {
        let value = args.next().ok_or(format!("{flag} needs a value"))?;
        let number = || value.parse::<u64>().map_err(|_| format!("{flag} needs a number, got {value}"));
        match flag.as_str() {
            "--seed" => options.seed = number()?,
            "--runs" => options.runs = number()?,
            "--seconds" => options.duration = Duration::from_secs(number()?),
            "--target" if value == "crashes" => {}
            _ => return Err(format!("unknown option {flag} {value}")),
        }
    }
    Ok(options)
}
