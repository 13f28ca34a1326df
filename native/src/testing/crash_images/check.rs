//! Checks the durability guarantees against what readers see after a power loss.

use super::opening::{SeenBatch, SeenBatches};
use super::scenario::Scenario;

/// # Errors
/// A description of the violated guarantee.
pub fn check_image(scenario: &Scenario, point: usize, seen: &SeenBatches) -> Result<(), String> {
    for ((topic, partition), batches) in seen {
        check_order(batches).map_err(|violation| format!("{topic} {partition}: {violation}"))?;
    }
    let at = |topic: &str, partition: u32, base: u64| {
        let batches = seen.get(&(topic.to_owned(), partition))?;
        batches.binary_search_by_key(&base, |batch| batch.base).ok().map(|index| batches[index])
    };
    for ack in scenario.acks_before(point).filter(|ack| scenario.is_power_safe(&ack.topic)) {
        if at(&ack.topic, ack.partition, ack.base).is_none() {
            return Err(format!("lost: {ack}"));
        }
    }
    // A batch at an acknowledged offset must match its ack, even if the ack came later in the run than the power loss.
    for (_, ack) in &scenario.acks {
        match at(&ack.topic, ack.partition, ack.base) {
            Some(batch) if batch.last != ack.last || batch.crc != ack.crc => {
                return Err(format!("{ack} does not match the stored batch {batch:?}"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Checks that batches are contiguous from offset 0 and that leader epochs never decrease.
fn check_order(batches: &[SeenBatch]) -> Result<(), String> {
    let (mut next, mut epoch) = (0, i32::MIN);
    for batch in batches {
        if batch.base != next || batch.last < batch.base || batch.leader_epoch < epoch {
            return Err(format!("{batch:?} is out of order: expected offset {next} and a leader epoch of at least {epoch}"));
        }
        (next, epoch) = (batch.last + 1, batch.leader_epoch);
    }
    Ok(())
}
