use super::binary::Binary;
use super::check::check_image;
use super::image::write_out;
use super::opening::{SeenBatches, inspect_batches, recover_batches};
use super::scenario::Scenario;
use super::watchdog::Watchdog;
use crate::io::IoChoice;
use crate::io::disk::sim::{Random, TraceDisk};
use std::fmt;
use std::path::Path;

/// One simulated power loss: its point in the trace, and a seed that selects one of the legal disk images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    pub point: usize,
    pub seed: u64,
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "power loss after {} records, image {}", self.point, self.seed)
    }
}

/// Checks the images of one scenario, one at a time in a single directory.
pub struct Trial<'a> {
    pub scenario: &'a Scenario,
    /// Directory in which images are written. Each replaces the previous one.
    pub directory: &'a Path,
    /// If set, each image is also opened with the installed command.
    pub binary: Option<&'a Binary>,
    pub watchdog: &'a Watchdog,
}

impl Trial<'_> {
    /// Replays the trace and simulates a power loss at each crash point, in ascending order. `outcome` receives each result
    /// and returns false to stop early.
    ///
    /// # Errors
    /// The trace is inconsistent.
    pub fn run(
        &self,
        crash_points: &[CrashPoint],
        mut outcome: impl FnMut(CrashPoint, Result<(), String>) -> bool,
    ) -> Result<(), String> {
        let mut disk = self.scenario.initial_disk();
        let mut applied = 0;
        for crash_point in crash_points {
            for record in &self.scenario.records[applied..crash_point.point] {
                disk.apply(record).map_err(|contradiction| contradiction.to_string())?;
            }
            applied = crash_point.point;
            self.watchdog.start(format!("{}, {crash_point}", self.scenario.data.display()));
            if !outcome(*crash_point, self.check(&disk, *crash_point)) {
                break;
            }
        }
        Ok(())
    }

    fn check(&self, disk: &TraceDisk, crash_point: CrashPoint) -> Result<(), String> {
        let image = disk.lose_power(crash_point.seed);
        let write =
            || write_out(&image, &self.scenario.data, self.directory).map_err(|error| format!("cannot write the image: {error}"));
        write()?;
        self.check_in_process(crash_point)?;
        if let Some(binary) = self.binary {
            write()?;
            binary.open_twice(self.directory, |seen| check_image(self.scenario, crash_point.point, seen))?;
        }
        Ok(())
    }

    /// Recovers the image twice, with a kill in between. Both results must match what the offline inspection predicted.
    fn check_in_process(&self, crash_point: CrashPoint) -> Result<(), String> {
        let mut random = Random::new(crash_point.seed);
        let mut choice = || if random.below(4) == 0 { IoChoice::Fallback } else { IoChoice::Auto };
        let predicted = inspect_batches(choice(), self.directory).map_err(|violation| format!("before recovery: {violation}"))?;
        let first = recover_batches(choice(), self.directory, crash_point.seed)
            .map_err(|violation| format!("first recovery: {violation}"))?;
        check_image(self.scenario, crash_point.point, &first)?;
        ensure_same(&predicted, &first, "the inspection predicted")?;
        let second = recover_batches(choice(), self.directory, !crash_point.seed)
            .map_err(|violation| format!("second recovery: {violation}"))?;
        ensure_same(&first, &second, "the first recovery returned")
    }

    /// Saves the unrecovered image for debugging.
    ///
    /// # Errors
    /// The trace is inconsistent, or the file system fails.
    pub fn save_image(&self, crash_point: CrashPoint, to: &Path) -> Result<(), String> {
        let mut disk = self.scenario.initial_disk();
        for record in &self.scenario.records[..crash_point.point] {
            disk.apply(record).map_err(|contradiction| contradiction.to_string())?;
        }
        write_out(&disk.lose_power(crash_point.seed), &self.scenario.data, to)
            .map_err(|error| format!("cannot write the image: {error}"))
    }
}

/// Compares two listings and describes their first difference in one line.
pub(super) fn ensure_same(one: &SeenBatches, other: &SeenBatches, what: &str) -> Result<(), String> {
    if one == other {
        return Ok(());
    }
    let keys = one.keys().chain(other.keys());
    for key in keys {
        let (one, other) = (one.get(key).map_or(&[][..], Vec::as_slice), other.get(key).map_or(&[][..], Vec::as_slice));
        let at = one.iter().zip(other).take_while(|(one, other)| one == other).count();
        if at < one.len().max(other.len()) {
            return Err(format!("{} {}: {what} {:?}, but then found {:?}", key.0, key.1, one.get(at), other.get(at)));
        }
    }
    unreachable!("unequal maps have a differing entry")
}
