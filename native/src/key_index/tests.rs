//! test/e2e/cluster/key-index.test.ts has the cases that need a node. It and test/e2e/node/link-key-index.test.ts count what
//! reads cost.

use crate::testing::sim::compaction::{Scenario, run_with_crashes};
use crate::testing::sim::key_reads::KeyReads;
use std::ops::Range;

fn run_seeds(seeds: Range<u64>) {
    let (mut selected_count, mut scanned_count, mut unfinished_count) = (0, 0, 0);
    for seed in seeds {
        let mut scenario = Scenario::new(seed);
        scenario.key_reads = Some(KeyReads::new(seed));
        let reads = run_with_crashes(scenario).unwrap_or_else(|violation| panic!("seed {seed}: {violation}")).key_reads.unwrap();
        (selected_count, scanned_count) = (selected_count + reads.selected_count, scanned_count + reads.scanned_count);
        unfinished_count += reads.unfinished_count;
    }
    assert!(unfinished_count > 100, "only {unfinished_count} selects ended in the middle of a pass");
    assert!(selected_count > 2 * scanned_count, "the index served {selected_count} records, and left {scanned_count} to scans");
}

#[test]
fn reads_agree_with_a_scan_across_crashes_truncation_compaction_aborts_and_damage() {
    run_seeds(0..20);
}

mod long {
    #[test]
    fn reads_agree_with_a_scan_for_many_seeds() {
        super::run_seeds(20..400);
    }
}
