//! Records many scenarios and checks many crash images of each.

use super::binary::Binary;
use super::omit_sync::OmittedSync;
use super::scenario::Scenario;
use super::trial::{CrashPoint, Trial};
use super::watchdog::Watchdog;
use crate::io::disk::sim::Random;
use std::path::{Path, PathBuf};
use std::time::Instant;

/// Maximum number of images to try before a scenario with an omitted sync must have shown data loss.
const UNSAFE_IMAGES_MAX: usize = 300;

/// Records a scenario's trace in a separate process. The arguments are the seed, the data directory, the trace path and the
/// sync to omit.
pub type RecordScenario = Box<dyn Fn(u64, &Path, &Path, Option<OmittedSync>) -> Result<(), String>>;

pub struct Campaign {
    pub record_scenario: RecordScenario,
    /// Directory in which scenarios run. It must be on a real disk that supports O_DIRECT.
    pub scenarios: PathBuf,
    /// Directory in which images are written and opened.
    pub images: PathBuf,
    pub images_per_scenario: usize,
    pub images_max: u64,
    pub deadline: Instant,
    pub binary: Option<Binary>,
    pub watchdog: Watchdog,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub scenarios: u64,
    pub records: u64,
    pub acks: u64,
    /// Writes that used direct I/O, if the scenario disk supports it.
    pub direct_io_writes: u64,
    pub images: u64,
    pub failed: u64,
}

impl Campaign {
    #[must_use]
    pub fn is_over(&self, stats: &Stats) -> bool {
        stats.images >= self.images_max || Instant::now() >= self.deadline
    }

    /// Records one scenario and checks its images. Failures are printed to stdout and their files are kept.
    pub fn run_seed(&self, seed: u64, stats: &mut Stats) {
        let directory = self.scenarios.join(format!("story-{seed}"));
        stats.scenarios += 1;
        let failed = stats.failed;
        if let Err(violation) =
            self.record(seed, &directory, None).and_then(|scenario| self.try_images(&scenario, seed, &directory, stats))
        {
            stats.failed += 1;
            println!("seed {seed}: {violation}");
        }
        if stats.failed == failed {
            let _ = std::fs::remove_dir_all(&directory);
        }
    }

    fn record(&self, seed: u64, directory: &Path, omitted_sync: Option<OmittedSync>) -> Result<Scenario, String> {
        self.watchdog.start(format!("seed {seed}, recording the scenario"));
        let _ = std::fs::remove_dir_all(directory);
        let (data, trace) = (directory.join("data"), directory.join("trace"));
        std::fs::create_dir_all(&data).map_err(|error| format!("{}: {error}", data.display()))?;
        (self.record_scenario)(seed, &data, &trace, omitted_sync)?;
        Scenario::load(&trace, &data)
    }

    fn try_images(&self, scenario: &Scenario, seed: u64, directory: &Path, stats: &mut Stats) -> Result<(), String> {
        stats.records += scenario.records.len() as u64;
        stats.acks += scenario.acks.len() as u64;
        stats.direct_io_writes += scenario.direct_io_writes();
        let image = self.images.join("image");
        let trial = Trial { scenario, directory: &image, binary: self.binary.as_ref(), watchdog: &self.watchdog };
        let crash_points = crash_points(scenario, self.images_per_scenario, seed);
        trial.run(&crash_points, |crash_point, outcome| {
            stats.images += 1;
            if let Err(violation) = outcome {
                stats.failed += 1;
                report_failure(&trial, crash_point, &violation, seed, directory);
            }
            !self.is_over(stats)
        })
    }

    /// Records the scenario with one kind of sync omitted and returns the first data loss that its images show.
    ///
    /// # Errors
    /// No image shows data loss, or the scenario could not be recorded.
    pub fn find_loss(&self, seed: u64, omitted_sync: OmittedSync) -> Result<String, String> {
        let directory = self.scenarios.join(format!("without-{}", omitted_sync.name()));
        let scenario = self.record(seed, &directory, Some(omitted_sync))?;
        let image = self.images.join("image");
        let trial = Trial { scenario: &scenario, directory: &image, binary: None, watchdog: &self.watchdog };
        let (mut found, mut count) = (None, 0);
        trial.run(&crash_points(&scenario, UNSAFE_IMAGES_MAX, seed), |crash_point, outcome| {
            count += 1;
            found = outcome
                .err()
                .map(|violation| format!("image {count}, power loss after {} records: {violation}", crash_point.point));
            found.is_none()
        })?;
        let _ = std::fs::remove_dir_all(&directory);
        found.ok_or_else(|| format!("{count} images of a scenario without {} showed no data loss", omitted_sync.name()))
    }
}

pub fn crash_points(scenario: &Scenario, count: usize, seed: u64) -> Vec<CrashPoint> {
    let mut random = Random::new(!seed);
    let points = scenario.points(count, &mut random);
    points.into_iter().map(|point| CrashPoint { point, seed: random.number() }).collect()
}

fn report_failure(trial: &Trial, crash_point: CrashPoint, violation: &str, seed: u64, directory: &Path) {
    let CrashPoint { point, seed: image_seed } = crash_point;
    println!("seed {seed}, {crash_point} of {} records: {violation}", trial.scenario.records.len());
    let kept = directory.join(format!("image-{point}-{image_seed}"));
    match trial.save_image(crash_point, &kept) {
        Ok(()) => println!("  image saved in {}", kept.display()),
        Err(error) => println!("  could not save the image: {error}"),
    }
    let (trace, data) = (directory.join("trace"), trial.scenario.data.display());
    println!("  to reproduce: --trace {} --data {data} --point {point} --seed {image_seed}", trace.display());
}
