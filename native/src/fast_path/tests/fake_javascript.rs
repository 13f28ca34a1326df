//! A minimal stand-in for the JavaScript slow path. It serves the requests it is handed, one at a time.

use super::fixture::{Fixture, TOPIC};
use crate::io::AlignedBuffer;
use crate::protocol::kafka::{
    FetchPartitionResult, FetchRequest, ProducePartitionResult, ProduceRequest, api_of, write_fetch_response,
    write_produce_response,
};
use crate::storage::Event;
use crate::storage::log::partition::{Ack, AppendOrigin};
use crate::storage::types::{Acks, PartitionId, RequestId};

/// A batch's request id, and its acknowledgement once that has arrived.
type Appended = (u64, Option<Ack>);

#[derive(Default)]
pub struct FakeJavaScript {
    request_id: u64,
    in_flight: Option<(ProduceRequest, Vec<Appended>)>,
    pub responses_count: usize,
}

impl FakeJavaScript {
    /// Advances the processing of the oldest frame.
    pub fn run(&mut self, fixture: &mut Fixture) {
        for event in fixture.store_events.drain(..) {
            let Event::Appended { ack, .. } = event else { continue };
            for (request_id, known) in self.in_flight.iter_mut().flat_map(|(_, appends)| appends) {
                if *request_id == ack.request_id.0 {
                    *known = Some(ack);
                }
            }
        }
        let Some((_, _, frame)) = fixture.js_frames.front() else { return };
        let frame = frame.clone();
        let response = match api_of(&frame).expect("a request").0 {
            0 => self.produce(fixture, &frame),
            1 => Some(empty_fetch_response(fixture, &frame)),
            _ => Some(frame[4..8].to_vec()),
        };
        if let Some(response) = response {
            self.responses_count += 1;
            fixture.respond_from_js(&response);
        }
    }

    fn produce(&mut self, fixture: &mut Fixture, frame: &[u8]) -> Option<Vec<u8>> {
        if self.in_flight.is_none() {
            let mut request = ProduceRequest::default();
            assert!(request.read(frame));
            let batches: Vec<_> = request.partitions.iter().map(|one| (one.index, one.records.clone().unwrap())).collect();
            let appends = batches.into_iter().map(|(index, range)| {
                self.request_id += 1;
                let handle = fixture.store().handle(&PartitionId { topic: TOPIC, index: index as u32 }).expect("a partition");
                let mut buffer = AlignedBuffer::new(range.len());
                buffer.bytes_mut()[..range.len()].copy_from_slice(&frame[range.clone()]);
                // Batches already in the rings came first.
                fixture.store().read_all_rings();
                fixture.store().append(
                    handle,
                    RequestId(self.request_id),
                    buffer.io_slice(0, range.len()),
                    AppendOrigin::Leader,
                    Acks::All,
                );
                (self.request_id, None)
            });
            self.in_flight = Some((request, appends.collect()));
            return None;
        }
        let (request, appends) = self.in_flight.take_if(|(_, appends)| appends.iter().all(|(_, ack)| ack.is_some()))?;
        let stored = appends.iter().map(|(_, ack)| {
            let base_offset = ack.expect("known").base.signed();
            ProducePartitionResult { error_code: 0, base_offset, log_append_time_ms: -1, log_start: 0 }
        });
        let mut response = Vec::new();
        write_produce_response(&request, frame, &stored.collect::<Vec<_>>(), &mut response);
        Some(if request.acks == 0 { Vec::new() } else { response.split_off(4) })
    }
}

/// Builds a Fetch response without records. The client will fetch again.
fn empty_fetch_response(fixture: &mut Fixture, frame: &[u8]) -> Vec<u8> {
    let mut request = FetchRequest::default();
    assert!(request.read(frame));
    let partitions = request.partitions.iter().map(|partition| {
        let handle = fixture.store().handle(&PartitionId { topic: TOPIC, index: partition.index as u32 }).expect("a partition");
        let end = fixture.store().partition(handle).expect("live").local_durable_offset().signed();
        Some(FetchPartitionResult {
            error_code: 0,
            high_watermark: end,
            last_stable: end,
            log_start: 0,
            aborted: &[],
            records_size: 0,
        })
    });
    let (partitions, mut response): (Vec<_>, _) = (partitions.collect(), Vec::new());
    write_fetch_response(&request, frame, 0, &partitions, &mut response, &mut Vec::new());
    response.split_off(4)
}
