import { createMetricsBuffer } from '@millrace/common/metrics/buffer';
import type { TopicId } from '@millrace/protocol/ids';
import { coordinatorCounters, coordinatorMetrics } from '../../../../ts/coordinator/groups/metrics.js';
import { GroupRuntime } from '../../../../ts/coordinator/groups/runtime.js';
import { type CoordinatorSettings, coordinatorDefaults } from '../../../../ts/coordinator/groups/settings.js';
import type { GroupOperation, GroupOperations, JoinRequest } from '../../../../ts/model/groups/group-requests.js';
import { FakeGroupCluster } from '../../../support/fake-group-cluster.js';
import { ManualClock } from '../../../support/gateway/memory-cluster.js';
import { failOnInternalError } from '../../../support/internal-errors.js';
import { MemoryLog } from './memory-log.js';
import { expectOk, type PendingResponse } from './scenario.js';

export const newCounters = () => coordinatorCounters(createMetricsBuffer(coordinatorMetrics));

/** Runs pending microtasks without advancing time. */
export const flushMicrotasks = async () => {
  for (let count = 0; count < 5; count++) await undefined;
};

/** The coordinator of one partition, with an in-memory log and a manual clock. */
export class Harness {
  readonly log = new MemoryLog();
  readonly clock = new ManualClock();
  readonly cluster = new FakeGroupCluster();
  readonly problems: string[] = [];
  readonly notes: string[] = [];
  readonly settings: CoordinatorSettings;
  runtime: GroupRuntime;
  expectsExceptions = false;
  #seed = 0;

  constructor(settings: Partial<CoordinatorSettings> = {}, prepare: (log: MemoryLog) => void = () => undefined) {
    const group = { ...coordinatorDefaults.group, initialRebalanceDelayMs: 0 };
    this.settings = { ...coordinatorDefaults, group, ...settings };
    prepare(this.log);
    this.runtime = this.#start();
  }

  get groupsCount(): number {
    const ofAnyType = { groups: 0, members: 0 };
    this.runtime.addTo({ size: 0, classic: ofAnyType, consumer: ofAnyType, share: ofAnyType });
    return ofAnyType.groups;
  }

  restart(): void {
    this.runtime.close();
    this.runtime = this.#start();
  }

  #start(): GroupRuntime {
    const random = { bytes: (size: number) => new Uint8Array(size).fill(++this.#seed) };
    const { log, cluster, clock, settings } = this;
    const note = (fields: object, text: string) => void this.notes.push(`${JSON.stringify(fields)} ${text}`);
    const debug = { debug: note, info: note };
    const onProblem = (problem: string) => {
      if (!this.expectsExceptions) failOnInternalError(problem);
      this.problems.push(problem);
    };
    const options = { log, cluster, clock, random, settings, counters: newCounters(), onProblem, debug };
    return new GroupRuntime({ partition: 0, partitionsCount: 1, isReplicated: false, ...options });
  }

  send<V extends GroupOperation>(operation: V, request: GroupOperations[V]['request']): PendingResponse<V> {
    const pending: PendingResponse<V> = { response: undefined };
    this.runtime.send(operation, request, (response) => {
      if (pending.response !== undefined) throw new Error('received more than one response');
      pending.response = response;
    });
    return pending;
  }

  commit(groupId: string, offset: number, partition = 0, topic = 'orders', topicId?: TopicId): PendingResponse<'commit'> {
    const topics = [{ topic, topicId, partitions: [{ partition, offset, metadata: '' }] }];
    return this.send('commit', { groupId, memberId: '', generationId: -1, supportsGroupIdNotFound: true, topics });
  }

  fetch(groupId: string, topic = 'orders'): PendingResponse<'fetchOffsets'> {
    return this.send('fetchOffsets', { groupId, topics: [{ topic, partitions: [0] }] });
  }

  join(groupId: string, overrides: Partial<JoinRequest> = {}): PendingResponse<'join'> {
    return this.send('join', {
      groupId,
      memberId: '',
      clientId: 'c',
      clientHost: '/h',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 10_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
      requiresKnownMemberId: false,
      canSkipAssignment: true,
      ...overrides,
    });
  }
}

export async function loadedHarness(settings: Partial<CoordinatorSettings> = {}): Promise<Harness> {
  const harness = new Harness(settings);
  await flushMicrotasks();
  return harness;
}

export const offsetIn = (pending: PendingResponse<'fetchOffsets'>) =>
  expectOk(pending).topics[0]?.partitions[0]?.committed?.offset;
