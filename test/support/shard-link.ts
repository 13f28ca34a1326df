import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { onTestFinished } from 'vitest';
import { systemClock } from '../../ts/broker/clock.js';
import { planMemory } from '../../ts/broker/config/memory.js';
import { startShard } from '../../ts/broker/shard-subsystem.js';
import { openGatewayLinks } from '../../ts/broker/threads/gateway-links.js';
import { portsOf } from '../../ts/broker/threads/threads.js';
import { TickLoop } from '../../ts/broker/threads/tick-loop.js';
import { wire } from '../../ts/broker/threads/wiring.js';
import { coordinatorDefaults } from '../../ts/coordinator/groups/settings.js';
import type { ShardAssignment } from '../../ts/model/assignment.js';
import type { Appended, AppendSubmitStatus, ShardPort } from '../../ts/model/ports.js';
import type { PartitionRole } from '../../ts/model/replication.js';
import { watchDoorbell } from '../../ts/native/wakeup.js';
import { ensureTopic } from './catalog.mjs';
import { newDirectory } from './directory.js';
import { FakeGroupCluster } from './fake-group-cluster.js';
import { openDirectory } from './store.js';

export const settings = {
  durability: 'fsync',
  batchSizeMax: 8 << 20,
  segmentSizeMax: 64 << 20,
  segmentAgeMaxMs: 1e9,
  indexInterval: 4096,
  isLogAppendTime: false,
  validatesRecords: true,
  retentionMs: -1,
  retentionSize: -1,
} as const;

/** Enough for two of the 7 MiB batches used here, but not for three. */
export const largeReadSizeMax = 15 << 20;

/** Starts one gateway's link to one shard, on this thread and over the real log. It is closed after the test. */
export async function startLink(memory = 64 << 20, gatewaysCount = 1) {
  const clock = systemClock();
  const data = await newDirectory();
  const directory = openDirectory(data, { batchSizeMax: 8 << 20 });
  const topic = ensureTopic(directory, 't', 2, settings);
  const plan = planMemory(memory, gatewaysCount, 1);
  const { threads, doorbells } = wire(1, plan);
  const [thread, doorbell] = [threads[0], doorbells[0]];
  if (thread === undefined || doorbell === undefined) throw new Error('no thread');
  const duty = new TickLoop(clock, () => undefined);
  const bell = watchDoorbell(doorbell, () => duty.wake());
  const options = {
    directory: directory.id,
    clock,
    loop: duty,
    doorbell: doorbell.id,
    onOffline: () => undefined,
    onNoSpace: () => undefined,
    coordinators: coordinatorDefaults,
    cluster: new FakeGroupCluster(),
    onGroupsProblem: () => undefined,
    log: { debug: () => undefined, info: () => undefined, error: () => undefined },
  };
  const subsystem = startShard(thread.shard, options);
  const port = openGatewayLinks(thread.gateway, {
    clock,
    loop: duty,
    doorbell: doorbell.id,
    largeSizeMax: 16 << 20,
    largeReadSizeMax,
    hold: () => undefined,
    onRecall: () => undefined,
  })[0];
  if (port === undefined) throw new Error('no link');
  onTestFinished(() => {
    duty.stop();
    bell.close();
    subsystem.close();
    directory.close();
    for (const port of portsOf(thread)) port.close();
  });
  const assignment: ShardAssignment = {
    shard: 0,
    host: [0, 1].map((partition) => ({ topicId: topic.id as TopicId, partition, settings })),
    remove: [],
  };
  /** Gives partition 0 and 1 this role. By default this node is their only replica. */
  const setRole = (change: Partial<PartitionRole> = {}) => {
    const alone = { leader: 1, leaderShard: 0, leaderEpoch: 1, partitionEpoch: 0, replicas: [1], isr: [1], minInSyncReplicas: 1 };
    const roles = assignment.host.map(({ topicId, partition }) => ({
      topicId,
      partition,
      ...alone,
      elr: [],
      lastKnownElr: [],
      uncleanEpoch: -1,
      ...change,
    }));
    subsystem.applyRoles({ shard: 0, clusterId: 'c', nodeId: 1, nodes: [], roles });
  };
  setRole();
  const handles = await new Promise<readonly number[]>((resolve) => {
    subsystem.shard.assignments.assign(assignment, (results) => {
      resolve(results.map((entry) => ('handle' in entry ? entry.handle : -1)));
    });
    duty.wakeSoon();
  });
  return { port, setRole, subsystem, duty, data, handles: handles as [number, number], topicId: topic.id as TopicId };
}

export function request<T>(
  begin: (done: (result: Result<T, Failure>) => void) => AppendSubmitStatus,
): Promise<Result<T, Failure>> {
  return new Promise((resolve, reject) => {
    const status = begin(resolve);
    if (status !== 'accepted' && status !== 'unordered') reject(new Error(status));
  });
}

/** Waits for space as a gateway does: an acknowledged batch stays in the ring until it has been written to its segment. */
export const append = (port: ShardPort, handle: number, batch: Uint8Array) =>
  request<Appended>(function submit(done): AppendSubmitStatus {
    const status = port.append(handle, batch, done);
    if (status !== 'full') return status;
    port.onSpace(() => submit(done));
    return 'accepted';
  });
