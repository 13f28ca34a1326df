import { assert } from '@millrace/common/assert';
import type { Result } from '@millrace/common/result';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '../../ts/native/codec.js';
import type { Failure } from '../../ts/native/failure.js';
import {
  type Ack,
  DataDirectory,
  type DataDirectoryOptions,
  type FileRead,
  type LogEvents,
  LogStore,
  type Rejection,
  type StoreFailure,
  type TimestampMatch,
} from '../../ts/native/log.js';
import { initialiseRing } from '../../ts/native/ring.js';
import { allocateRing, ringBytes } from '../../ts/rpc/ring/memory.js';
import { RingWriter } from '../../ts/rpc/ring/writer.js';
import { ensureTopic } from './catalog.mjs';
import { lead } from './roles.mjs';

/** Records every store event. */
export class EventRecorder implements LogEvents {
  readonly acks: Ack[] = [];
  readonly rejections: Rejection[] = [];
  readonly completed: number[] = [];
  readonly failures: StoreFailure[] = [];
  readonly reads: Result<FileRead, StoreFailure>[] = [];
  readonly finds: [requestId: number, Result<TimestampMatch | undefined, StoreFailure>][] = [];
  readonly offlineEvents: string[] = [];

  appended(ack: Ack) {
    this.acks.push(ack);
  }

  rejected(rejection: Rejection) {
    this.rejections.push(rejection);
  }

  done(_partition: number, requestId: number) {
    this.completed.push(requestId);
  }

  operationFailed(_partition: number, _requestId: number, failure: StoreFailure) {
    this.failures.push(failure);
  }

  read(_partition: number, _requestId: number, result: Result<FileRead, StoreFailure>) {
    this.reads.push(result);
  }

  found(_partition: number, requestId: number, result: Result<TimestampMatch | undefined, StoreFailure>) {
    this.finds.push([requestId, result]);
  }

  offline(by: string, reason: string) {
    this.offlineEvents.push(`${by}: ${reason}`);
  }
}

export function opened<T>(result: Result<T, Failure>): T {
  assert(result.ok, result.ok ? '' : `${result.error.code}: ${result.error.message}`);
  return result.value;
}

export const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() };

export function openDirectory(data: string, options: Partial<DataDirectoryOptions> = {}): DataDirectory {
  return opened(DataDirectory.open({ data, shards: 1, journalSize: 8 << 20, batchSizeMax: 1 << 20, clock, ...options }));
}

/** Opens a directory with one shard and one partition, and its store. The partition has no role. */
export function openLogWithoutRole(data: string) {
  const directory = openDirectory(data);
  const store = opened(LogStore.open(directory.id, 0, clock));
  const topic = ensureTopic(directory, 't', 1, { batchSizeMax: 1 << 20 });
  const events = new EventRecorder();
  const known = store.binding.partitions()[0]?.handle;
  const handle = known ?? opened(store.createPartitions(0, [{ topic: topic.id, index: 0, config: topic.settings }]))[0] ?? -1;
  return { directory, store, topic, events, handle };
}

/** Like `openLogWithoutRole`, but the store leads the partition. */
export function openLog(data: string) {
  const log = openLogWithoutRole(data);
  assert(lead(log.store, log.handle) === undefined, 'the store leads the partition');
  return log;
}

/**
 * Ticks until the condition holds and returns the number of native calls made. It has no timeout of its own, so a hang ends
 * at the test's time limit.
 */
export function tickUntil(store: LogStore, events: EventRecorder, condition: () => boolean): number {
  let calls = 0;
  while (!condition()) {
    store.tick(events);
    calls++;
    if (condition()) break;
    store.wait(events);
    calls++;
  }
  return calls;
}

export function batchOf(values: readonly string[], timestamp = 1_000): Uint8Array {
  const plan = new BatchPlan(values.map((value) => ({ timestamp, key: null, value: Buffer.from(value) })));
  const bytes = new Uint8Array(plan.size);
  plan.write(bytes, crc32c);
  return bytes;
}

/** Attaches a ring from which the store reads batches in its ticks. */
export function attachRing(store: LogStore, capacity = 1 << 20): RingWriter {
  const memory = allocateRing(initialiseRing, { capacity });
  assert(opened(store.attachRing(ringBytes(memory))) === 0, 'this is the first ring of the store');
  return new RingWriter(memory, { ring: () => undefined });
}

export function publish(writer: RingWriter, handle: number, requestId: number, batch: Uint8Array): void {
  const claim = writer.claim(batch.length);
  assert(claim >= 0, 'the ring has free space');
  writer.data.set(batch, claim);
  writer.publish(claim, handle, 0, requestId);
}
