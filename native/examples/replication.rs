//! Runs the simulated cluster campaign: `cargo run --release --no-default-features --features testing --example replication --
//! [--seed S] [--runs N] [--seconds N] [--verbose]`. A violated guarantee prints its seed, which reproduces the run exactly;
//! `--verbose` shows its steps. The last line of output is `N run, N failed`.

use millrace_native::testing::cluster::campaign::run_seed;
use millrace_native::testing::cluster::stats::Stats;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// One seed in this many runs twice, to check that nothing but the seed determines a run.
const REPLAY_EVERY: u64 = 50;

struct Options {
    seed: u64,
    runs: u64,
    duration: Duration,
    is_verbose: bool,
}

fn main() -> ExitCode {
    match parse(std::env::args().skip(1)) {
        Ok(options) => ExitCode::from(u8::from(run(&options) > 0)),
        Err(message) => {
            eprintln!("replication: {message}\nusage: replication [--seed S] [--runs N] [--seconds N] [--verbose]");
            ExitCode::from(2)
        }
    }
}

/// Returns the number of failed seeds.
fn run(options: &Options) -> u64 {
    let (start, mut last_report) = (Instant::now(), Instant::now());
    let (mut total, mut run, mut failed) = (Stats::default(), 0, 0);
    while run < options.runs && start.elapsed() < options.duration {
        let seed = options.seed + run;
        match std::panic::catch_unwind(|| check_seed(seed, options.is_verbose)).unwrap_or_else(|_| Err("panicked".to_owned())) {
            Ok(stats) => total.merge(&stats),
            Err(violation) => {
                failed += 1;
                println!("seed {seed}: {violation}");
            }
        }
        run += 1;
        if last_report.elapsed() > Duration::from_secs(10) {
            last_report = Instant::now();
            println!("{run} seeds, {failed} failed, {:.0} s", start.elapsed().as_secs_f64());
        }
    }
    println!("{total}{:.1} s\n{run} run, {failed} failed", start.elapsed().as_secs_f64());
    failed
}

fn check_seed(seed: u64, is_verbose: bool) -> Result<Stats, String> {
    let stats = run_seed(seed, is_verbose)?;
    if seed.is_multiple_of(REPLAY_EVERY) && run_seed(seed, false)? != stats {
        return Err("a second run of the seed had a different trace".to_owned());
    }
    Ok(stats)
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options { seed: 1, runs: u64::MAX, duration: Duration::from_secs(30), is_verbose: false };
    while let Some(flag) = args.next() {
        let mut number = || args.next().and_then(|value| value.parse::<u64>().ok()).ok_or(format!("{flag} needs a number"));
        match flag.as_str() {
            "--seed" => options.seed = number()?,
            "--runs" => options.runs = number()?,
            "--seconds" => options.duration = Duration::from_secs(number()?),
            "--verbose" => options.is_verbose = true,
            _ => return Err(format!("unknown option {flag}")),
        }
    }
    Ok(options)
}
