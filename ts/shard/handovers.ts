// A handover moves a partition between two running shards of one node. The old shard takes the step `release`. The new one takes
// `adopt`, after which the partition serves again, and `await-checkpoint`, which waits until its own checkpoint, the durable list
// of its partitions' state, includes the partition. The old shard can then `forget` it, and the new one takes `end`. The Rust
// store does the work (native/src/storage/handover.rs), and this file turns each step into a promise.

import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import { failed, ok } from '@millrace/common/result';
import { type PartitionName, partitionIdKey, type TopicId } from '@millrace/protocol/ids';
import type { HostedPartition } from '../model/assignment.js';
import type { HandoverCall, HandoverResult } from '../model/shard-moves.js';
import type { LogStore } from '../native/log.js';
import type { AssignmentHandler } from './assignment-handler.js';
import type { RequestIds } from './request-ids.js';

/** Why a step has failed. */
interface StepFailure {
  readonly code: string;
  readonly message: string;
}

export interface HandoversPorts {
  readonly store: LogStore;
  readonly clock: Clock;
  readonly requestIds: RequestIds;
  readonly assignments: Pick<AssignmentHandler, 'handleOf' | 'released' | 'adopted'>;
  readonly wake: () => void;
}

const pollIntervalMs = 2;
/**
 * A release waits this long for another operation or for compaction to finish with the partition. The partition does not serve
 * meanwhile.
 */
const busyWaitMaxMs = 2000;
const busyRetryMs = 20;
const wentOffline: StepFailure = { code: 'offline', message: 'the shard went offline' };

/** Takes this shard's steps in the moves of partitions between shards. ts/cluster/publisher/shard-mover.ts orders them. */
export class Handovers {
  readonly #ports: HandoversPorts;
  /**
   * Steps in flight, by request id. The wait for an adopted partition's first checkpoint is listed by `partitionIdKey` instead.
   */
  readonly #pending = new Map<number | string, (failure: StepFailure | undefined) => void>();
  readonly #checkpoints = new Map<string, Promise<StepFailure | undefined>>();

  constructor(ports: HandoversPorts) {
    this.#ports = ports;
  }

  async serve(call: HandoverCall): Promise<HandoverResult> {
    if (call.step === 'adopt') return this.#adopt(call.partition, call.copiedFrom);
    const { handovers } = this.#ports.store;
    const { step, partition: name } = call;
    if (step === 'release') return resultOf(await this.#release(name));
    if (step === 'forget') return resultOf(await this.#request((requestId) => handovers.forget(requestId, name)));
    if (step === 'end') return resultOf(handovers.end(name));
    const checkpoint = this.#checkpoints.get(partitionIdKey(name));
    this.#checkpoints.delete(partitionIdKey(name));
    return resultOf(await checkpoint);
  }

  /** Returns false if the request id does not belong to a move. */
  ended(requestId: number | string, failure?: StepFailure): boolean {
    this.#pending.get(requestId)?.(failure);
    return this.#pending.delete(requestId);
  }

  tick(): void {
    if (this.#pending.size === 0) return;
    for (const { requestId, topicId, partition = 0, hasFailed } of this.#ports.store.handovers.takeSteps())
      this.ended(requestId ?? partitionIdKey({ topicId: topicId as TopicId, partition }), hasFailed ? wentOffline : undefined);
  }

  deadlineMs(): number {
    return this.#pending.size === 0 ? Number.POSITIVE_INFINITY : this.#ports.clock.monotonicMs() + pollIntervalMs;
  }

  async #release(name: PartitionName): Promise<StepFailure | undefined> {
    const { store, clock, assignments } = this.#ports;
    const handle = assignments.handleOf(name);
    if (handle === undefined) return { code: 'unknown-partition', message: 'the replica has not been created' };
    const deadlineMs = clock.monotonicMs() + busyWaitMaxMs;
    for (;;) {
      const failure = await this.#request((requestId) => store.startOperation(handle, requestId, 'release'));
      if (failure === undefined) assignments.released(name);
      if (failure?.code !== 'busy' || clock.monotonicMs() >= deadlineMs) return failure;
      await sleep(clock, busyRetryMs);
    }
  }

  async #adopt(hosted: HostedPartition, copiedFrom: number | undefined): Promise<HandoverResult> {
    const { store, assignments } = this.#ports;
    const key = partitionIdKey(hosted);
    const checkpoint = new Promise<StepFailure | undefined>((resolve) => this.#pending.set(key, resolve));
    let handle = -1;
    const failure = await this.#request((requestId) => {
      const adopted = store.handovers.adopt(requestId, hosted, copiedFrom);
      if (adopted.ok) handle = adopted.value;
      return adopted.ok ? undefined : adopted.error;
    });
    // The partition can be missing even after a success. If the node is stopping, the store finishes the adoption and is closed
    // before this line runs.
    const state = failure === undefined ? store.partition(handle) : undefined;
    if (state === undefined) {
      this.#pending.delete(key);
      return resultOf(failure ?? wentOffline);
    }
    this.#checkpoints.set(key, checkpoint);
    return ok(assignments.adopted(state, hosted));
  }

  #request(start: (requestId: number) => StepFailure | undefined): Promise<StepFailure | undefined> {
    return new Promise((resolve) => {
      const requestId = this.#ports.requestIds.next();
      this.#pending.set(requestId, resolve);
      const failure = start(requestId);
      if (failure !== undefined) this.ended(requestId, failure);
      this.#ports.wake();
    });
  }
}

function resultOf(failure: StepFailure | undefined): HandoverResult {
  if (failure === undefined) return ok(undefined);
  return failed({ error: failure.code === wentOffline.code ? 'storage-failed' : 'internal', message: failure.message });
}
