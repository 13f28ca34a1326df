//! Tests over the simulator, each named after the promise that it would see broken.

mod anomalies;
mod appends;
mod around;
mod awaited;
pub(crate) mod bed;
mod beside_readers;
mod controls;
mod corruption;
mod deposits;
mod duplicates;
mod every_crash;
mod expiry;
mod faults;
mod fences;
mod full_disk;
mod journal;
mod journal_places;
mod leading;
mod lending;
mod moves;
mod out_of_files;
mod reads;
pub(crate) mod real_files;
mod scouting;
mod sealed;
mod searches;
mod tails;
mod whole_blocks;

use super::campaign::run_seed;

#[test]
fn a_few_seeds_keep_every_promise() {
    let (mut writes_around, mut deposits, mut errands) = (0, 0, 0);
    for seed in 0..60 {
        match run_seed(seed) {
            Ok(tally) => {
                writes_around += tally.writes_around;
                deposits += tally.deposits;
                errands += tally.errands;
            }
            Err(broken) => panic!("seed {seed}: {broken}"),
        }
    }
    assert!(writes_around > 50, "{writes_around} segment writes went around the page cache");
    assert!(deposits > 150, "{deposits} of commits");
    assert!(errands > 100, "{errands} errands of scouts");
}
