// What the controller of a large cluster spends on each of its duties. run.mjs is the command.

import type { Image } from '../../../../ts/cluster/metadata/image.js';
import { encodeRecords } from '../../../../ts/cluster/metadata/records/record.js';
import { snapshotRecords } from '../../../../ts/cluster/metadata/snapshot.js';
import type { ClusterCommands } from '../../../../ts/cluster/node/admin-commands.js';
import { LargeCluster, racksCount } from './large-cluster.js';
import type { Cost } from './metered-process.js';

export interface Size {
  /** At least 12. The last tenth of the nodes get no replicas, so that there is something to rebalance. */
  readonly nodesCount: number;
  /** Each has 200 partitions with three replicas. */
  readonly topicsCount: number;
}

export interface Observer {
  onProgress(text: string): void;
  onMemory(memory: { readonly heapSize: number; readonly snapshotSize: number }): void;
  /** `simulatedMs` counts network delays of 1 to 2 ms and timers, but no computation. */
  onCost(duty: string, cost: Cost & { readonly simulatedMs: number }): void;
}

const partitionsPerTopic = 200;
const topicsPerEntry = 25;

/** Throws if the cluster does not do its duty. Returns the number of moves in the rebalance plan. */
export async function measure({ nodesCount, topicsCount }: Size, observer: Observer): Promise<number> {
  const cluster = new LargeCluster();
  const timed = async (duty: string, perform: () => Promise<unknown>) => {
    observer.onProgress(duty);
    const startMs = cluster.scheduler.nowMs;
    const stops = new Map(Array.from(cluster.meters, ([nodeId, meter]) => [nodeId, meter.startMeter()]));
    await perform();
    const costs = new Map(Array.from(stops, ([nodeId, stop]) => [nodeId, stop()]));
    const cost = costs.get(cluster.controller.nodeId) as Cost;
    observer.onCost(duty, { ...cost, simulatedMs: cluster.scheduler.nowMs - startMs });
  };
  const create = (name: string, partitions: number) =>
    cluster.send([(commands) => commands.createTopic({ name, partitions, configs: {} }, false)]);
  try {
    await cluster.start(nodesCount, (count) => observer.onProgress(`${count} of ${nodesCount} nodes have joined`));
    const emptyHeapSize = heapSize();
    await createTopics(cluster, { nodesCount, topicsCount }, observer);
    const snapshotSize = encodeRecords(snapshotRecords(cluster.image)).length;
    observer.onMemory({ heapSize: (heapSize() - emptyHeapSize) / cluster.voters.length, snapshotSize });

    await timed('idle for 1 s', () => cluster.advance(1000));
    await timed('create a topic with 1 partition', () => create('one', 1));
    await timed('create a topic with 100 partitions', () => create('hundred', 100));
    // Exponentially distributed, with a mean of 1 GiB.
    cluster.setSizes(() => Math.round(-Math.log((1 + cluster.random.below(2 ** 20)) / 2 ** 20) * 2 ** 30));
    let movesCount = 0;
    await timed('plan a rebalance', async () => {
      const [plan] = await cluster.send([(commands) => commands.planRebalance()]);
      if (plan === undefined || plan.excluded.length > 0) throw new Error('the plan leaves nodes out');
      movesCount = plan.movesCount;
    });
    await timed('fail over a node', () => failOver(cluster, cluster.voters.length + 1));
    await cluster.advance(1000);
    await timed('fail over the controller', () => failOver(cluster, cluster.controller.nodeId));
    return movesCount;
  } finally {
    cluster.close();
  }
}

function heapSize(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed;
}

/** Places the replicas at random, one in each rack. */
async function createTopics(cluster: LargeCluster, { nodesCount, topicsCount }: Size, observer: Observer): Promise<void> {
  const { random } = cluster;
  const nodesPerRack = Math.floor((0.9 * nodesCount) / racksCount);
  const place = () => {
    const first = random.below(racksCount);
    return [0, 1, 2].map((offset) => 1 + racksCount * random.below(nodesPerRack) + ((first + offset) % racksCount));
  };
  const creation = (index: number) => (commands: ClusterCommands) =>
    commands.createTopic(
      { name: `topic-${index}`, assignments: Array.from({ length: partitionsPerTopic }, place), configs: {} },
      false,
    );
  for (let done = 0; done < topicsCount; done += topicsPerEntry) {
    observer.onProgress(`${done} of ${topicsCount} topics are created`);
    await cluster.send(
      Array.from({ length: Math.min(topicsPerEntry, topicsCount - done) }, (_, index) => creation(done + index)),
    );
  }
  await cluster.advance(1000);
}

/** Kills a node, and waits until all voters have applied the entry that gives its partitions to others. */
async function failOver(cluster: LargeCluster, nodeId: number): Promise<void> {
  cluster.kill(nodeId);
  const isFenced = ({ nodes }: Image) => nodes.get(nodeId)?.state === 'fenced';
  await cluster.advanceUntil(() => cluster.runningVoters.every(({ controlPlane }) => isFenced(controlPlane.image)));
  for (const { name, partitions } of cluster.image.topics.values()) {
    if (partitions.some(({ leader, isr }) => !isr.includes(leader) || isr.includes(nodeId)))
      throw new Error(`topic ${name} has not failed over from node ${nodeId}`);
  }
}
