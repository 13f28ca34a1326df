//! Backs `log dump` and `log verify`: reports what recovery would leave of a data directory, without modifying it.
//!
//! ```text
//!   JavaScript                          dedicated thread
//!   inspectLog ───────────────────────► scans everything; the Io and its borrowers never leave this thread
//!   isRunning, readSize, cancel ◄─────► Watch
//!   findings, nextBatches ◄──────────── InspectionReport, sent once
//!   batchBytes ───────────────────────► reads one batch and responds
//! ```

use super::borrowed_array::BorrowedArray;
use super::data_directory::{io_choice, open_traced};
use super::event_abi::exact;
use super::failure::{BindingFailure, FailureCode};
use super::{guarded, guarded_result};
use crate::io::{CancellableIo, ProgressHandle};
use crate::storage::inspect::{Finding, InspectedBatch, Inspection, VerifyOutcome, inspect, inspect_segment};
use crate::storage::topics::was_initialized;
use crate::storage::types::{PartitionId, TopicId};
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread::JoinHandle;

/// Numbers per batch: index into `topics`, partition, base offset, last offset, leader epoch, CRC32C, segment, position, size,
/// 1 for a control batch, and the segment's generation.
const BATCH_WORDS: usize = 11;

#[napi(object)]
pub struct BindingInspectOptions {
    /// A data directory, or one segment file in it.
    pub path: String,
    pub is_segment: bool,
    #[napi(ts_type = "'auto' | 'uring' | 'fallback'")]
    pub io: String,
}

#[napi(object, js_name = "Finding")]
#[derive(Clone)]
pub struct BindingFinding {
    #[napi(ts_type = "'torn-tail' | 'torn-write' | 'torn-metadata' | 'corrupt-batch' | 'corrupt' | 'damaged-copy' | 'unknown'")]
    pub kind: String,
    pub message: String,
    /// The topic name. Empty if the finding is not about one partition.
    pub topic: String,
    pub partition: u32,
}

#[napi(object)]
#[derive(Clone)]
pub struct BindingTopicName {
    /// The topic id as 32 hexadecimal digits.
    pub id: String,
    pub name: String,
}

type Outcome<T> = Result<T, BindingFailure>;

/// The result that the inspection thread sends when its scan ends, in the form that JavaScript receives.
struct InspectionReport {
    outcome: VerifyOutcome,
    findings: Vec<BindingFinding>,
    topic_ids: Vec<TopicId>,
    topics: Vec<BindingTopicName>,
    batches: Vec<InspectedBatch>,
}

/// A request for the bytes of one batch, served after the scan has ended.
struct BatchRequest {
    batch: InspectedBatch,
    reply: Sender<Outcome<Vec<u8>>>,
}

/// A running or finished inspection.
#[napi]
pub struct BindingInspection {
    watch: ProgressHandle,
    ended: Receiver<Outcome<InspectionReport>>,
    report: Option<Outcome<InspectionReport>>,
    requests: Option<Sender<BatchRequest>>,
    thread: Option<JoinHandle<()>>,
    next: usize,
}

impl Drop for BindingInspection {
    fn drop(&mut self) {
        self.shut_down();
    }
}

/// Starts an inspection. It ends with a failure if another process owns the directory.
#[napi]
pub fn inspect_log(options: BindingInspectOptions) -> BindingInspection {
    guarded(|| {
        let watch = ProgressHandle::default();
        let (report, ended) = channel();
        let (requests, incoming) = channel();
        let watched = watch.clone();
        let thread = std::thread::spawn(move || guarded(|| run_inspection(&options, &watched, &report, &incoming)));
        BindingInspection { watch, ended, report: None, requests: Some(requests), thread: Some(thread), next: 0 }
    })
}

/// Body of the inspection thread. A closed channel means that the caller has gone, so the thread just returns.
fn run_inspection(
    options: &BindingInspectOptions,
    watch: &ProgressHandle,
    report: &Sender<Outcome<InspectionReport>>,
    incoming: &Receiver<BatchRequest>,
) {
    let opened = io_choice(&options.io).and_then(|choice| open_traced(choice, None, |_| ()));
    let mut io = match opened {
        Ok((io, _)) => CancellableIo::new(io, watch.clone()),
        Err(failure) => return drop(report.send(Err(failure))),
    };
    let path = Path::new(&options.path);
    // Recovery would treat an uninitialized directory as a valid empty log.
    if !options.is_segment && matches!(was_initialized(&mut io, path), Ok(false)) {
        return drop(report.send(Err(BindingFailure::no_data(path))));
    }
    let inspected = if options.is_segment { inspect_segment(&mut io, path) } else { inspect(&mut io, path) };
    let mut inspection = match inspected {
        // A read that was cancelled may have been mistaken for corruption, so discard the result.
        Ok(_) | Err(_) if watch.is_cancelled() => {
            return drop(report.send(Err(BindingFailure::new(FailureCode::Cancelled, "the inspection was cancelled"))));
        }
        Ok(inspection) => inspection,
        Err(error) => return drop(report.send(Err(error.into()))),
    };
    let summary = build_report(&mut inspection);
    if report.send(Ok(summary)).is_err() {
        return;
    }
    for BatchRequest { batch, reply } in incoming {
        let _ = reply.send(inspection.bytes(&batch).map_err(BindingFailure::from));
    }
}

fn build_report(inspection: &mut Inspection<'_>) -> InspectionReport {
    let topic_ids = topic_ids(inspection);
    InspectionReport {
        outcome: inspection.outcome(),
        findings: inspection.findings.iter().map(|finding| describe(inspection, finding)).collect(),
        topics: topic_ids.iter().map(|id| BindingTopicName { id: id.to_string(), name: name_of(inspection, id) }).collect(),
        topic_ids,
        batches: inspection.take_batches(),
    }
}

fn topic_ids(inspection: &Inspection<'_>) -> Vec<TopicId> {
    let mut ids: Vec<TopicId> = inspection.batches().map(|batch| batch.partition.topic).collect();
    ids.dedup();
    ids.sort_unstable();
    ids.dedup();
    ids
}

fn describe(inspection: &Inspection<'_>, finding: &Finding) -> BindingFinding {
    let (kind, partition, message) = describe_finding(finding);
    BindingFinding {
        kind: kind.to_owned(),
        message,
        topic: partition.map_or_else(String::new, |partition| name_of(inspection, &partition.topic)),
        partition: partition.map_or(0, |partition| partition.index),
    }
}

/// The topic's name, or its id if the catalogue has no name for it.
fn name_of(inspection: &Inspection<'_>, id: &TopicId) -> String {
    inspection.name_of(id).map_or_else(|| id.to_string(), str::to_owned)
}

#[napi]
impl BindingInspection {
    fn shut_down(&mut self) {
        self.watch.cancel();
        self.requests = None;
        // The thread finishes its current operation and then releases the directory.
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }

    fn report(&self) -> &InspectionReport {
        let report = self.report.as_ref().expect("the inspection has ended");
        report.as_ref().unwrap_or_else(|failure| panic!("the inspection failed: {}", failure.message))
    }

    /// Returns false once the inspection has ended. `failure` then gives its result.
    #[napi]
    pub fn is_running(&mut self) -> bool {
        guarded(|| {
            if self.report.is_none() {
                self.report = match self.ended.try_recv() {
                    Ok(report) => Some(report),
                    Err(TryRecvError::Empty) => None,
                    Err(TryRecvError::Disconnected) => unreachable!("the thread sends a result before it exits"),
                };
            }
            self.report.is_none()
        })
    }

    /// Bytes scanned so far.
    #[napi]
    pub fn read_size(&self) -> f64 {
        guarded(|| exact(self.watch.read_size()))
    }

    /// Makes the inspection end with a failure as soon as its in-flight I/O completes.
    #[napi]
    pub fn cancel(&self) {
        guarded(|| self.watch.cancel());
    }

    /// The reason why the inspection failed, or `None` if its results can be queried.
    #[napi]
    pub fn failure(&self) -> Option<BindingFailure> {
        guarded(|| self.report.as_ref().expect("the inspection has ended").as_ref().err().cloned())
    }

    /// Releases the directory. No other method may be called afterwards.
    #[napi]
    pub fn close(&mut self) {
        guarded(|| self.shut_down());
    }

    /// The worst of the findings.
    #[napi(ts_return_type = "'clean' | 'torn-tail' | 'corrupt'")]
    pub fn outcome(&self) -> &'static str {
        guarded(|| match self.report().outcome {
            VerifyOutcome::Clean => "clean",
            VerifyOutcome::TornTail => "torn-tail",
            VerifyOutcome::Corrupt => "corrupt",
        })
    }

    #[napi]
    pub fn findings(&self) -> Vec<BindingFinding> {
        guarded(|| self.report().findings.clone())
    }

    /// The topics of all batches. `next_batches` refers to them by index.
    #[napi]
    pub fn topics(&self) -> Vec<BindingTopicName> {
        guarded(|| self.report().topics.clone())
    }

    /// Fills `words` with as many of the next batches as fit, ordered by partition and offset, and returns their count.
    #[napi]
    pub fn next_batches(&mut self, mut words: BorrowedArray) -> u32 {
        guarded(|| {
            let InspectionReport { batches, topic_ids, .. } = self.report();
            let mut count = 0;
            for (batch, target) in batches[self.next..].iter().zip(words.words().as_chunks_mut::<BATCH_WORDS>().0) {
                let topic = topic_ids.binary_search(&batch.partition.topic).expect("all topics were collected");
                target.copy_from_slice(&[
                    topic as f64,
                    f64::from(batch.partition.index),
                    exact(batch.base.0),
                    exact(batch.last.0),
                    f64::from(batch.leader_epoch),
                    f64::from(batch.crc),
                    exact(batch.segment.0),
                    exact(batch.position.0),
                    f64::from(batch.size),
                    f64::from(batch.is_control),
                    exact(batch.generation.0),
                ]);
                count += 1;
            }
            self.next += count;
            count as u32
        })
    }

    /// Returns a whole batch as stored, identified by its index in the order of `nextBatches`.
    #[napi]
    pub fn batch_bytes(&self, number: u32) -> Either<Uint8Array, BindingFailure> {
        guarded_result(|| {
            let batch = self.report().batches.get(number as usize);
            let batch =
                *batch.ok_or_else(|| BindingFailure::new(FailureCode::OutOfRange, format!("batch {number} does not exist")))?;
            let requests = self.requests.as_ref().ok_or_else(BindingFailure::closed)?;
            let (reply, response) = channel();
            requests.send(BatchRequest { batch, reply }).map_err(|_| BindingFailure::closed())?;
            Ok(response.recv().map_err(|_| BindingFailure::closed())??.into())
        })
    }
}

fn describe_finding(finding: &Finding) -> (&'static str, Option<PartitionId>, String) {
    match *finding {
        Finding::TornTail { partition, segment, position, size } => {
            let message = format!("segment {segment}: {size} bytes from position {position} would be truncated");
            ("torn-tail", Some(partition), message)
        }
        Finding::TornJournalWrite { shard, number, position } => {
            let message =
                format!("journal {shard}: write {number} at position {position} is incomplete and was never acknowledged");
            ("torn-write", None, message)
        }
        Finding::TornMetadata { size } => {
            ("torn-metadata", None, format!("the metadata journal ends in {size} bytes that were never acknowledged"))
        }
        Finding::CorruptBatch { partition, segment, position, offset } => {
            let message = format!("segment {segment}: the batch with offset {offset} at position {position} is damaged");
            ("corrupt-batch", Some(partition), message)
        }
        Finding::Corrupt { ref what } => ("corrupt", None, what.clone()),
        Finding::DamagedCopy { ref what } => {
            ("damaged-copy", None, format!("{what}: one of the two copies is damaged; the other is used"))
        }
        Finding::Unknown { ref name } => ("unknown", None, format!("{name} is not in the metadata and would be set aside")),
    }
}
