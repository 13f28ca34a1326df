//! Runs the crash-image tests on real disks: `cargo run --release --no-default-features --example images -- [OPTIONS]`
//!
//! ```text
//! --seed S --seconds N --images N   first seed and limits; each scenario has --per-scenario images
//! --on DIR                          where scenarios run; its disk must support O_DIRECT
//! --images-in DIR                   where images are opened; default: /dev/shm if O_DIRECT works there
//! --binary FILE                     the millrace command: it records the scenarios and also opens every image
//! --without journal-sync|segment-sync|directory-sync   run only this negative control; by default all three run first
//! --trace FILE --data DIR [--point P] [--buffered TOPIC]   use an existing trace; --seed then selects the image
//! ```
//! Failing images are saved and printed with the arguments that reproduce them. The last line of output is `N run, N
//! failed`.

use millrace_native::io::{AlignedBuffer, BLOCK_SIZE, Blocking, IoChoice, OpenMode, open_io};
use millrace_native::testing::crash_images::binary::Binary;
use millrace_native::testing::crash_images::campaign::{Campaign, RecordScenario, Stats, crash_points};
use millrace_native::testing::crash_images::omit_sync::OmittedSync;
use millrace_native::testing::crash_images::scenario::Scenario;
use millrace_native::testing::crash_images::trial::{CrashPoint, Trial};
use millrace_native::testing::crash_images::watchdog::Watchdog;
use millrace_native::testing::crash_images::workload;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

const USAGE: &str =
    "usage: images [--seed S] [--seconds N] [--images N] [--per-scenario N] [--on DIR] [--images-in DIR] [--binary FILE]
  [--without journal-sync|segment-sync|directory-sync] [--trace FILE --data DIR [--point P] [--buffered TOPIC]]
example: images --seed 1 --images 60";

/// The subcommand with which this program re-executes itself to record a scenario in a child process.
const RECORD_COMMAND: &str = "record";

struct Options {
    seed: u64,
    seconds: u64,
    images: u64,
    per_scenario: usize,
    on: PathBuf,
    images_in: Option<PathBuf>,
    binary: Option<PathBuf>,
    omitted_sync: Option<OmittedSync>,
    trace: Option<PathBuf>,
    data: PathBuf,
    point: Option<usize>,
    buffered: Vec<String>,
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.first().is_some_and(|word| word == RECORD_COMMAND) {
        return exit_code(record_scenario(&args[1..]));
    }
    let options = match parse(args.into_iter()) {
        Ok(options) => options,
        Err(message) => {
            eprintln!("images: {message}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    match run(&options) {
        Ok((run, failed)) => {
            println!("{run} run, {failed} failed");
            if run > 0 && failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(message) => exit_code(Err(message)),
    }
}

fn exit_code(outcome: Result<(), String>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("images: {message}");
            ExitCode::FAILURE
        }
    }
}

fn record_scenario(args: &[String]) -> Result<(), String> {
    let [seed, data, trace, rest @ ..] = args else { return Err("usage: record SEED DATA TRACE [WITHOUT]".into()) };
    let omitted_sync = rest.first().and_then(|name| OmittedSync::from_name(name));
    workload::run(seed.parse().map_err(|_| "the seed must be a number")?, Path::new(data), Path::new(trace), omitted_sync)
}

fn record_in_child(seed: u64, data: &Path, trace: &Path, omitted_sync: Option<OmittedSync>) -> Result<(), String> {
    let executable = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = Command::new(executable);
    command.arg(RECORD_COMMAND).arg(seed.to_string()).arg(data).arg(trace).args(omitted_sync.map(OmittedSync::name));
    let output = command.output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("the scenario process failed with {}: {}", output.status, String::from_utf8_lossy(&output.stderr)))
}

/// Starts a watchdog that fails the process if one step takes too long. The files are left in place for debugging.
fn start_watchdog() -> Watchdog {
    const STEP_MAX: Duration = Duration::from_secs(90);
    let watchdog = Watchdog::default();
    let watched = watchdog.clone();
    std::thread::spawn(move || {
        loop {
            std::thread::sleep(Duration::from_secs(1));
            if let Some(what) = watched.stuck(STEP_MAX) {
                println!("timed out: {what}\n1 run, 1 failed");
                std::process::exit(1);
            }
        }
    });
    watchdog
}

fn run(options: &Options) -> Result<(u64, u64), String> {
    let directory = options.on.join(format!("millrace-images-{}", std::process::id()));
    std::fs::create_dir_all(&directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let images = image_directory(options, &directory);
    std::fs::create_dir_all(&images).map_err(|error| format!("{}: {error}", images.display()))?;
    println!("scenarios in {}, images in {}", directory.display(), images.display());
    let outcome = match &options.trace {
        Some(trace) => run_trace(options, trace, &images),
        None => run_campaign(options, &directory, &images),
    };
    let _ = std::fs::remove_dir_all(&images);
    // This fails, leaving the directory, if it contains saved failures.
    let _ = std::fs::remove_dir(&directory);
    outcome
}

/// Prefers /dev/shm if it supports O_DIRECT. The location of an image affects only how fast it is checked.
fn image_directory(options: &Options, place: &Path) -> PathBuf {
    let memory = Path::new("/dev/shm");
    match &options.images_in {
        Some(directory) => directory.join(format!("millrace-images-{}", std::process::id())),
        None if supports_direct_io(memory) => memory.join(format!("millrace-images-{}", std::process::id())),
        None => place.join("images"),
    }
}

fn supports_direct_io(directory: &Path) -> bool {
    let path = directory.join(format!("millrace-direct-{}", std::process::id()));
    let Ok(mut opened) = open_io(IoChoice::Auto) else { return false };
    let mut io = Blocking::new(opened.io.as_mut());
    let buffer = AlignedBuffer::new(BLOCK_SIZE);
    let written = io.open(&path, OpenMode::Direct).and_then(|file| {
        let written = io.write_durably(file, 0, &[buffer.io_slice(0, BLOCK_SIZE)]);
        io.close(file).and(written)
    });
    let _ = std::fs::remove_file(&path);
    written.is_ok()
}

fn run_campaign(options: &Options, directory: &Path, images: &Path) -> Result<(u64, u64), String> {
    let start = Instant::now();
    let watchdog = start_watchdog();
    let campaign = |recorder: RecordScenario, binary| Campaign {
        record_scenario: recorder,
        scenarios: directory.to_owned(),
        images: images.to_owned(),
        images_per_scenario: options.per_scenario,
        images_max: options.images,
        deadline: start + Duration::from_secs(options.seconds),
        binary,
        watchdog: watchdog.clone(),
    };
    let (mut run, mut failed) = (0, 0);
    let controls = match (options.omitted_sync, &options.binary) {
        (Some(omitted_sync), _) => vec![omitted_sync],
        // The installed command cannot omit syncs.
        (None, Some(_)) => Vec::new(),
        (None, None) => OmittedSync::ALL.to_vec(),
    };
    for omitted_sync in controls {
        run += 1;
        match campaign(Box::new(record_in_child), None).find_loss(options.seed, omitted_sync) {
            Ok(found) => println!("without {}: data loss was detected as expected: {found}", omitted_sync.name()),
            Err(violation) => {
                failed += 1;
                println!("without {}, seed {}: {violation}", omitted_sync.name(), options.seed);
            }
        }
    }
    if options.omitted_sync.is_some() {
        return Ok((run, failed));
    }
    let recorder: RecordScenario = match options.binary.clone().map(Binary::new) {
        Some(binary) => Box::new(move |seed, data, trace, _| binary.append(seed, data, trace)),
        None => Box::new(record_in_child),
    };
    let stats = run_seeds(&campaign(recorder, options.binary.clone().map(Binary::new)), options.seed, start);
    Ok((run + stats.images, failed + stats.failed))
}

fn run_seeds(campaign: &Campaign, first: u64, start: Instant) -> Stats {
    let mut stats = Stats::default();
    let mut last_report = start;
    for seed in first.. {
        if campaign.is_over(&stats) {
            break;
        }
        campaign.run_seed(seed, &mut stats);
        if last_report.elapsed() > Duration::from_secs(10) {
            last_report = Instant::now();
            println!("seed {seed}: {} images, {} failed, {:.0} s", stats.images, stats.failed, start.elapsed().as_secs_f64());
        }
    }
    let Stats { scenarios, records, acks, direct_io_writes, images, .. } = stats;
    let seconds = start.elapsed().as_secs_f64();
    println!(
        "seeds {first} to {}: {scenarios} scenarios, {records} records, {acks} acks, {direct_io_writes} direct I/O writes, {images} images, {seconds:.1} s",
        first + scenarios.max(1) - 1
    );
    stats
}

fn run_trace(options: &Options, trace: &Path, images: &Path) -> Result<(u64, u64), String> {
    let mut scenario = Scenario::load(trace, &options.data)?;
    options.buffered.iter().for_each(|topic| scenario.mark_buffered(topic));
    println!("{} records, {} acks", scenario.records.len(), scenario.acks.len());
    let image = images.join("image");
    let binary = options.binary.clone().map(Binary::new);
    let trial = Trial { scenario: &scenario, directory: &image, binary: binary.as_ref(), watchdog: &start_watchdog() };
    let points = match options.point {
        Some(point) if point > scenario.records.len() => {
            return Err(format!("--point is out of range: the trace has {} records", scenario.records.len()));
        }
        Some(point) => vec![CrashPoint { point, seed: options.seed }],
        None => crash_points(&scenario, options.images.min(1000) as usize, options.seed),
    };
    let (mut run, mut failed) = (0, 0);
    let deadline = Instant::now() + Duration::from_secs(options.seconds);
    trial.run(&points, |crash_point, outcome| {
        run += 1;
        if let Err(violation) = outcome {
            failed += 1;
            println!("--point {} --seed {}: {violation}", crash_point.point, crash_point.seed);
        }
        Instant::now() < deadline
    })?;
    Ok((run, failed))
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        seed: 1,
        seconds: 60,
        images: u64::MAX,
        per_scenario: 40,
        on: std::env::temp_dir(),
        images_in: None,
        binary: None,
        omitted_sync: None,
        trace: None,
        data: PathBuf::new(),
        point: None,
        buffered: Vec::new(),
    };
    while let Some(flag) = args.next() {
        let value = args.next().ok_or(format!("{flag} needs a value"))?;
        let number = || value.parse::<u64>().map_err(|_| format!("{flag} needs a number, got {value}"));
        match flag.as_str() {
            "--seed" => options.seed = number()?,
            "--seconds" => options.seconds = number()?,
            "--images" => options.images = number()?,
            "--per-scenario" => options.per_scenario = number()? as usize,
            "--on" => options.on = value.into(),
            "--images-in" => options.images_in = Some(value.into()),
            "--binary" => options.binary = Some(value.into()),
            "--without" => {
                options.omitted_sync = Some(
                    OmittedSync::from_name(&value)
                        .ok_or(format!("{flag} {value} is invalid; expected journal-sync, segment-sync or directory-sync"))?,
                )
            }
            "--trace" => options.trace = Some(value.into()),
            "--data" => options.data = value.into(),
            "--point" => options.point = Some(number()? as usize),
            "--buffered" => options.buffered.push(value),
            "--target" if value == "images" => {}
            _ => return Err(format!("unknown option {flag} {value}")),
        }
    }
    if options.trace.is_some() && options.data.as_os_str().is_empty() {
        return Err("--trace needs --data, the data directory path used in the trace".into());
    }
    Ok(options)
}
