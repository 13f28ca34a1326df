import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { writeBatches } from '../../support/batch-writer.mjs';
import { hasDirectAppend, journalWrites } from '../../support/bit-rot.mjs';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll, startNode } from '../../support/node-process.mjs';
import { testSeed } from '../../support/random-runs.js';
import { History } from '../crash/kill/history.mjs';
import { Random } from '../crash/kill/random.mjs';
import { checkDirectory, topic } from '../crash/kill/round.mjs';
import { numbersIn } from './records.js';

// Cuts the power of a single node's disk while the node is writing. The node is killed only afterwards, so every acknowledgement
// that it sends counts. Two kinds of cut alternate: `loseWriteCache` keeps only what the device has flushed, and `cutPower` keeps
// every write that has reached the device, with or without its metadata.
//
// ```
//   POWER_CUTS=30 TEST_SEED=2 unshare --mount npx vitest run --project disk-long power-cut-load
// ```

const cutCount = Number(process.env['POWER_CUTS'] ?? 3);
/** Each check reads the whole log, so a long run moves to an empty disk after this many cuts. */
const cutsPerDirectory = 6;

interface Workload {
  readonly partitions: number;
  readonly configs: Readonly<Record<string, string>>;
  readonly recordSizes: readonly [min: number, max: number];
  readonly inFlightMax: number;
  /** The cut follows a random number of acknowledgements in this range. The load ends at twice the maximum. */
  readonly ackCounts: readonly [min: number, max: number];
  /** The disk keeps stalling, so that it is the limit and the node appends directly to its segments. */
  readonly hasBacklog: boolean;
}

const lone: Workload = {
  partitions: 3,
  configs: {},
  recordSizes: [20, 300],
  inFlightMax: 1,
  ackCounts: [1, 1000],
  hasBacklog: false,
};
const backlog: Workload = {
  partitions: 64,
  configs: {},
  recordSizes: [32 << 10, 128 << 10],
  inFlightMax: 64,
  // A new segment takes a few writes before it can be appended to directly.
  ackCounts: [300, 550],
  hasBacklog: true,
};
const workloads: Readonly<Record<string, Workload>> = {
  'lone small records': lone,
  'a backlog on many partitions': backlog,
  'a backlog on small segments': { ...backlog, partitions: 8, configs: { 'segment.bytes': String(1 << 20) } },
};

afterEach(killAll);

describe.for(['ext4', 'xfs'] as const)('on %s', (filesystem) => {
  describe.for(['uring', 'fallback'])('with --io %s', (io) => {
    const timeout = 100_000 * (cutCount + 1);

    test.for(Object.entries(workloads))('power cuts during %s lose nothing', { timeout }, async ([, workload], { task }) => {
      const disk = newDisk(filesystem);
      const random = new Random([...task.fullName].reduce((seed, letter) => (seed * 31 + letter.charCodeAt(0)) >>> 0, testSeed));
      let directCutCount = 0;
      for (let first = 0; first < cutCount; first += cutsPerDirectory) {
        if (first > 0) await disk.replaceWithEmpty();
        const directory = new DataDirectory(disk, workload, random);
        for (let index = first; index < Math.min(first + cutsPerDirectory, cutCount); index++) {
          const options = ['--io', io, '--checkpoint-interval-ms', String(random.pick([100, 100, 10_000]))];
          await directory.cutUnderLoad(index % 2 === 0 ? 'loseWriteCache' : 'cutPower', options);
          if (directory.hasDirectAppends()) directCutCount += 1;
        }
        await directory.readBack(['--io', io]);
      }
      console.log(`${directCutCount} of ${cutCount} cuts left direct appends in the journal`);
      expect(directCutCount > 0, 'some cut left direct appends in the journal').toBe(workload.hasBacklog);
    });
  });

  test.for(['loseWriteCache', 'cutPower'] as const)(
    '%s loses records of a buffered topic, and the check notices',
    async (cut) => {
      const workload: Workload = { ...lone, configs: { durability: 'buffered' }, ackCounts: [100, 1000] };
      const directory = new DataDirectory(newDisk(filesystem), workload, new Random(testSeed));
      await expect(directory.cutUnderLoad(cut, ['--checkpoint-interval-ms', '600000'])).rejects.toThrow(
        'was acknowledged and is lost',
      );
    },
  );
});

function newDisk(filesystem: 'ext4' | 'xfs'): FaultyDisk {
  const disk = new FaultyDisk(1024, undefined, filesystem, { canLoseWriteCache: true });
  onTestFinished(() => disk.remove());
  return disk;
}

/**
 * A node's data directory, with the list of batches that the node has acknowledged.
 * Each batch has one record, whose contents are derived from the batch's number so that they can be checked.
 */
class DataDirectory {
  readonly #disk: FaultyDisk;
  readonly #data: string;
  readonly #workload: Workload;
  readonly #random: Random;
  readonly #history = new History();
  readonly #acknowledged: { readonly partition: number; readonly offset: number; readonly number: number }[] = [];
  #nextNumber = 0;

  constructor(disk: FaultyDisk, workload: Workload, random: Random) {
    this.#disk = disk;
    this.#data = join(disk.path, 'data');
    this.#workload = workload;
    this.#random = random;
  }

  /** Starts the node, cuts the power under load, and checks what recovery will find. */
  async cutUnderLoad(cut: 'loseWriteCache' | 'cutPower', options: readonly string[]): Promise<void> {
    const { partitions, configs, inFlightMax, ackCounts, hasBacklog } = this.#workload;
    const shards = ['--shards', String(this.#random.between(1, 2))];
    const node = await this.#start([...shards, ...options]);
    const ackCount = this.#history.ackedCount + this.#random.between(...ackCounts);
    const batches = this.#batches(2 * ackCounts[1], new Random(this.#random.between(0, 2 ** 31)));
    if (hasBacklog) this.#disk.stallRepeatedly(100, 30);
    const failures: unknown[] = [];
    const writing = writeBatches(node, batches, { topic, partitions, configs, inFlightMax, onAck: this.#noteAck }).catch(
      (error) => failures.push(error),
    );
    while (this.#history.ackedCount < ackCount && failures.length === 0) await sleep(1);
    await this.#disk.release();
    await sleep(this.#random.between(0, 20));
    expect(failures, node.log.join('\n')).toEqual([]);
    await this.#disk[cut](() => node.kill('SIGKILL'));
    await writing;
    checkDirectory(this.#data, this.#history, 'kill', `${cut} with ${[...shards, ...options].join(' ')}`);
  }

  /** Whether the journals still hold descriptors of direct appends from the node's last run. */
  hasDirectAppends(): boolean {
    return journalWrites(this.#data).flat().some(hasDirectAppend);
  }

  /** Expects that a recovered node serves every acknowledged record at its offset, and leaves a clean directory. */
  async readBack(options: readonly string[]): Promise<void> {
    const node = await this.#start(options);
    const found = await numbersIn(node.gateway, topic);
    expect(this.#acknowledged.filter(({ partition, offset, number }) => found[partition]?.[offset] !== number)).toEqual([]);
    expect(await node.kill('SIGTERM')).toBe(0);
    checkDirectory(this.#data, this.#history, 'end', 'recovery');
  }

  /** The journal is small, so that it wraps. */
  #start(options: readonly string[]) {
    return startNode(this.#data, ['--journal', '32MiB', ...options]);
  }

  *#batches(count: number, random: Random) {
    for (let sent = 0; sent < count; sent++)
      yield [Buffer.alloc(random.between(...this.#workload.recordSizes), `${this.#nextNumber++} `)];
  }

  readonly #noteAck = (ack: Parameters<History['recordAck']>[0], [value = '']: readonly (string | Uint8Array)[]) => {
    this.#history.recordAck(ack);
    this.#acknowledged.push({
      partition: ack.partition,
      offset: ack.base,
      number: Number.parseInt(String(value.slice(0, 20)), 10),
    });
  };
}
