// Assembles the *shard* of one data thread: the native log store for its share of the node's partitions, their replication, and
// the group coordinators for its partitions of `__consumer_offsets`. threads/data-thread.ts calls `startShard` once.
//
// Requests come from the *gateways*, the client-facing halves of all data threads. Each has a *link* to this shard, which
// consists of rings (queues in shared memory) and message ports. A *doorbell* is the eventfd that wakes the thread at the other
// end.

import type { MessagePort } from 'node:worker_threads';
import { assert } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import type { PartitionName } from '@millrace/protocol/ids';
import type { CoordinatorSettings } from '../coordinator/groups/settings.js';
import { ShardGroups } from '../coordinator/groups/shard-groups.js';
import { defaultFailureTimeouts, type FailureTimeouts } from '../model/config/failure-timeouts.js';
import type { GroupCluster } from '../model/groups/group-cluster.js';
import type { IsrProposal, RoleUpdate } from '../model/replication.js';
import type { RemoteLogs } from '../model/tiering.js';
import { LogStore } from '../native/log.js';
import { fatal } from '../native/process.js';
import { openDoorbell } from '../native/wakeup.js';
import type { PeerTls } from '../rpc/peer/transport.js';
import { ShardEnd } from '../rpc/ring/link/shard-end.js';
import { RingViews, ringBytes, ringWords } from '../rpc/ring/memory.js';
import { RingReader } from '../rpc/ring/reader.js';
import { RingWriter } from '../rpc/ring/writer.js';
import { ThreadChannel } from '../rpc/thread-channel.js';
import type { Suspect } from '../shard/repair.js';
import { Replication, type ShardLog } from '../shard/replication.js';
import { Shard } from '../shard/shard.js';
import { systemRandom } from './clock.js';
import { TierChannel } from './services/tier-channel.js';
import { linkPort } from './threads/gateway-links.js';
import type { TickLoop } from './threads/tick-loop.js';
import type { LinkEndWiring, ShardWiring } from './threads/wiring.js';

/** A shard running on this thread, with its log store, group coordinators and gateway links. */
export interface ShardSubsystem {
  readonly shard: Shard;
  readonly store: LogStore;
  readonly groups: ShardGroups;
  readonly replication: Replication;
  applyRoles(update: RoleUpdate): void;
  /** Called whenever the tier service starts. */
  attachTier(port: MessagePort): void;
  /** Drains, checkpoints and closes the log. Never throws, and returns an error message on failure. */
  close(): string | undefined;
}

export interface ShardSubsystemOptions {
  readonly directory: number;
  /** The number of the directory's first shard. Defaults to 0. */
  readonly firstShard?: number;
  readonly clock: Clock;
  readonly loop: TickLoop;
  /** This thread's doorbell. */
  readonly doorbell: number;
  readonly onOffline: (reason: string) => void;
  readonly onNoSpace: () => void;
  /** Receives the changes that this shard proposes for the partitions it leads. A single node has none. */
  readonly onIsrProposals?: (proposals: readonly IsrProposal[]) => void;
  readonly onSuspects?: (suspects: readonly Suspect[]) => void;
  readonly onLinkOverdue?: (nodeId: number) => void;
  readonly coordinators: CoordinatorSettings;
  readonly cluster: GroupCluster;
  /** Receives a message for the operator that says why some groups are currently unavailable. */
  readonly onGroupsProblem: (problem: string) => void;
  readonly log: ShardLog;
  /** Absent if nodes do not use TLS. */
  readonly peerTls?: PeerTls | undefined;
  readonly timeouts?: FailureTimeouts;
}

export function startShard(
  { shard: number, links, metricsBuffer, groupsMetricsBuffer, replicationSizeMax, batchRing, followerRing }: ShardWiring,
  options: ShardSubsystemOptions,
): ShardSubsystem {
  const { directory, clock, loop, onOffline, onNoSpace, onIsrProposals = () => undefined } = options;
  const opened = LogStore.open(directory, number - (options.firstShard ?? 0), clock);
  if (!opened.ok) {
    const { code, message } = opened.error;
    fatal(code === 'disk-failed' ? 'diskOffline' : 'failed', `could not open shard ${number}: ${message}`);
  }
  const store = opened.value;
  const gateways = links.map((link) => shardEnd(link, options));
  const doorbells = links.map(({ doorbell }) => openDoorbell(doorbell));
  assert(store.attachRing(ringBytes(batchRing), doorbells).ok, 'the batch ring must be valid');
  assert(store.attachFollowerRing(ringBytes(followerRing)).ok, 'the follower ring must be valid');
  const rings = [batchRing, followerRing].map((ring) => new RingViews(ring).data);
  const wake = () => loop.wakeSoon();
  const onRoleRejected = (name: PartitionName, reason: string) =>
    options.log.info({ ...name, reason }, 'cannot lead a partition; it rejects requests until its next election');
  const events = { onOffline, onNoSpace, onIsrProposals, onRoleRejected, onSuspects: options.onSuspects };
  const shard = new Shard({ store, clock, gateways, rings, metricsBuffer, wake, ...events });
  const groups = new ShardGroups({
    openLog: (handle, leaderEpoch) => shard.internalLogs.open(handle, leaderEpoch),
    clock,
    random: systemRandom,
    settings: options.coordinators,
    cluster: options.cluster,
    metricsBuffer: groupsMetricsBuffer,
    onProblem: options.onGroupsProblem,
    debug: options.log,
  });
  for (const link of links) new ThreadChannel(link.groups).serve(groups);
  const replication = new Replication({
    shard: number,
    onLinkOverdue: options.onLinkOverdue,
    store,
    clock,
    receiveSizeMax: replicationSizeMax,
    metricsBuffer,
    log: options.log,
    peerTls: options.peerTls,
    timeouts: options.timeouts ?? defaultFailureTimeouts,
    wake: () => loop.wake(),
  });
  const completions = store.watch(() => loop.wake());
  loop.add({ tick: () => shard.tick(), deadlineMs: () => shard.deadlineMs() }, [store, ...gateways]);
  return {
    shard,
    store,
    groups,
    replication,
    applyRoles: (update) => {
      shard.roles.apply(update);
      replication.applyRoles(update);
      wake();
    },
    attachTier: (port) => {
      shard.remoteCalls.service = new TierChannel<RemoteLogs>(port).serve(shard.localLogs).call;
    },
    close: () => {
      shard.remoteCalls.close();
      groups.close();
      replication.close();
      completions.close();
      return store.close(shard)?.message;
    },
  };
}

function shardEnd({ memory, port, doorbell }: LinkEndWiring, options: ShardSubsystemOptions): ShardEnd {
  // If the other end of the ring is on this thread, waking it needs no system call.
  const bell = doorbell === options.doorbell ? options.loop.ownDoorbell : openDoorbell(doorbell);
  const rings = {
    requests: new RingReader(memory.requests, bell),
    requestWords: ringWords(memory.requests),
    replies: new RingWriter(memory.replies, bell),
    replyWords: ringWords(memory.replies),
    replyCapacity: memory.replies.capacity,
  };
  return new ShardEnd(
    rings,
    linkPort(port, () => options.loop.wakeSoon()),
    memory.responsesSizeMax,
  );
}
