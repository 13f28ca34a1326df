// Counts crossings, wake-ups and system calls per megabyte on nodes with 1, 2 and 4 shards.
import type { MillraceNode } from '../../harness/node.js';
import { median } from '../../harness/statistics.js';
import type { Counts } from '../growth.js';
import { MeteredNode, meterCalls } from './metered-node.js';
import { type Rounds, shardWorkloads } from './workloads.js';

const shardCounts = [1, 2, 4];
const counted = ['crossings', 'javascript_wakes', 'thread_wakes', 'system_calls'] as const;

/**
 * A count is the median of the samples, which leaves out the first use of a partition, the node's timers and a pause of the
 * machine. The rounds of a sample are a multiple of every shard count, for workloads that visit one partition per round.
 */
const [samplesCount, roundsPerSample] = [11, 8];

async function takeSample(metered: MeteredNode, rounds: Rounds) {
  const before = metered.counters();
  let bytes = 0;
  for (let round = 0; round < roundsPerSample; round++) {
    bytes += await rounds.next();
    // Work that follows a response, such as releasing a lease, would otherwise share a wake-up with the next round at random.
    await metered.untilIdle(before);
  }
  return { before, after: metered.counters(), megabytes: bytes / 1e6 };
}

async function countRounds(metered: MeteredNode, rounds: Rounds): Promise<Counts[string]> {
  const samples: Awaited<ReturnType<typeof takeSample>>[] = [];
  while (samples.length < samplesCount) samples.push(await takeSample(metered, rounds));
  await rounds.close();
  const perMegabyte = (pick: (sample: (typeof samples)[number]) => number) =>
    Number(median(samples.map((sample) => pick(sample) / sample.megabytes)).toFixed(1));
  return Object.fromEntries([
    ['rounds_per_mb', perMegabyte(() => roundsPerSample)],
    ...counted.map((name) => [`${name}_per_mb`, perMegabyte(({ before, after }) => after[name] - before[name])]),
  ]);
}

/** Yields the counts of one workload at a time. Between two of them, its node is idle. */
export async function* countWithShards(
  directory: string,
  startNode: (shards: number) => Promise<MillraceNode>,
): AsyncGenerator<Counts, undefined> {
  meterCalls(directory);
  for (const shards of shardCounts) {
    const metered = await MeteredNode.start(directory, shards, () => startNode(shards));
    for (const [name, prepare] of Object.entries(shardWorkloads)) {
      const counts = await countRounds(metered, await prepare(metered, name.replaceAll(' ', '-')));
      yield { [`${name}, ${shards} ${shards === 1 ? 'shard' : 'shards'}`]: counts };
    }
    // Creating topics alone raises every counter. A broken meter must not look like an improvement.
    const unused = counted.filter((name) => metered.counters()[name] === 0);
    if (unused.length > 0) throw new Error(`no ${unused.join(' or ')} were counted: check the meters in bench/counts/shards`);
    await metered.node.end();
  }
}
