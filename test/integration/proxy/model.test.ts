import { setImmediate, setTimeout } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { noNode } from '../../../ts/model/cluster.js';
import type { Client } from '../../support/gateway/client.js';
import { MemoryNodes, type TestNode } from '../../support/gateway/memory-nodes.js';
import { StoredNodes } from '../../support/gateway/stored-nodes.js';
import { randomRuns } from '../../support/random-runs.js';
import { subscribe, write } from './requests.js';

// Moves leaders, delays views and shards, and cuts connections under producers and subscribers on three gateways. A seed fixes
// the steps, but not how real sockets interleave them. With stored partitions, records take the fast path all the way. Scripted
// ones add the rare states of a shard, such as a new leader whose high watermark lags.

const partitions = [0, 1];
const stepsCount = 300;
const notStored = ['not-leader', 'leader-not-available'];

function randomOf(seed: number): (bound: number) => number {
  let state = seed;
  return (bound) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
}

/** A stalled shard completes no call if it is scripted, and replicates nothing if it is real. */
function setStalled({ test }: TestNode, isStalled: boolean): void {
  test.thread.shard.replication.setPaused(isStalled);
  if (isStalled) test.isShardResponding = false;
  else test.resumeShard();
}

interface Write {
  readonly producer: number;
  readonly partition: number;
  readonly value: string;
  readonly outcome: Promise<number | string>;
}

class ModelRun {
  readonly nodes: MemoryNodes | StoredNodes;
  readonly producers: Client[] = [];
  readonly subscribers: Client[] = [];
  readonly writes: Write[] = [];
  readonly #random: (bound: number) => number;

  constructor(nodes: MemoryNodes | StoredNodes, seed: number) {
    this.nodes = nodes;
    this.#random = randomOf(seed);
  }

  async connect(): Promise<void> {
    for (const { nodeId } of this.nodes.all) {
      this.producers.push(await this.nodes.connect(nodeId));
      // With little credit, a subscriber keeps leaving the feed and catching up.
      for (const credit of [100, 1 << 24]) {
        const client = await this.nodes.connect(nodeId);
        await subscribe(client, { beginning: {} }, credit);
        this.subscribers.push(client);
      }
    }
  }

  async step(): Promise<void> {
    const random = this.#random;
    const [node, partition, choice] = [this.nodes.node(1 + random(3)), random(partitions.length), random(100)];
    if (choice < 40) this.write(node.nodeId - 1, partition);
    else if (choice < 47) {
      const behind = [1, 2, 3].filter(() => random(3) === 0);
      this.nodes.elect(partition, random(6) === 0 ? noNode : node.nodeId, { lagCount: random(4), behind });
    } else if (choice < 57) node.backlog.shift()?.();
    else if (choice < 60) node.cutConnections();
    else if (choice < 62) setStalled(node, true);
    else if (choice < 70) setStalled(node, false);
    else if (choice < 73) node.shard.commit(partition);
    else if (choice < 75) node.shard.partition(partition).tailHasBatches = random(2) === 0;
    else if (choice < 85) this.grant(1 + random(600));
    else if (choice < 95) node.test.clock.advance(60);
    else await setTimeout(1);
    await setImmediate();
  }

  write(producer: number, partition: number): Write {
    const value = String(this.writes.length);
    const added = { producer, partition, value, outcome: write(this.producers[producer] as Client, value, partition) };
    this.writes.push(added);
    return added;
  }

  grant(size: number): void {
    for (const client of this.subscribers) client.send({ credit: { subscriptionId: 1, size } });
  }

  /** Ends all faults, and waits until every subscriber has the last record. */
  async heal(): Promise<void> {
    for (const partition of partitions) this.nodes.elect(partition, 1 + this.#random(3));
    for (const node of this.nodes.all) setStalled(node, false);
    this.grant(1 << 24);
    await Promise.all(this.writes.map(({ outcome }) => outcome));
    for (const partition of partitions) {
      // A connection that was cut in the last steps may fail one more write.
      let last = this.write(0, partition);
      if (typeof (await last.outcome) !== 'number') last = this.write(0, partition);
      expect(await last.outcome).toBeTypeOf('number');
      for (const client of this.subscribers)
        await client.until(() => client.values.includes(last.value) || client.events().length > 0);
    }
  }

  async check(partition: number): Promise<void> {
    const [first] = this.subscribers;
    const recordsOf = (client: Client) => client.records.filter((record) => record.partition === partition);
    const records = recordsOf(first as Client);
    expect(records.map(({ offset }) => offset)).toEqual(this.nodes.logOf(partition).map(({ base }) => base));
    for (const client of this.subscribers) expect([recordsOf(client), client.events()]).toEqual([records, []]);
    const values = records.map(({ value }) => value);
    expect(new Set(values).size).toBe(values.length);
    const lastOffsets = [-1, -1, -1];
    for (const { producer, value, outcome } of this.writes.filter((each) => each.partition === partition)) {
      const [result, offset] = [await outcome, values.indexOf(value)];
      if (typeof result === 'number') expect(offset).toBe(result);
      else if (notStored.includes(result)) expect(offset).toBe(-1);
      else expect(result).toBe('leader-changed');
      if (offset < 0) continue;
      expect(offset).toBeGreaterThan(lastOffsets[producer] as number);
      lastOffsets[producer] = offset;
    }
  }
}

const seeds = Array.from({ length: randomRuns(3) }, (_, index) => index + 1);

describe.each([
  ['stored', StoredNodes],
  ['scripted', MemoryNodes],
])('with %s partitions', (kind, Nodes) => {
  test.each(seeds)(
    'seed %i: each write has the outcome it reports, in order, and every subscriber gets the log',
    async (seed) => {
      const nodes = await Nodes.start([1, 2]);
      try {
        const run = new ModelRun(nodes, seed);
        await run.connect();
        for (let count = 0; count < stepsCount; count++) await run.step();
        await run.heal();
        for (const partition of partitions) await run.check(partition);
        const total = (name: 'messages' | 'forwarded' | 'served' | 'copiedSize') =>
          nodes.all.reduce((sum, node) => sum + node.test.fastPathCounters[name], 0);
        expect(Math.min(total('messages'), total('forwarded'), total('served'))).toBeGreaterThan(0);
        expect(total('copiedSize') > 0).toBe(kind === 'stored');
      } finally {
        nodes.stop();
      }
    },
  );
});
