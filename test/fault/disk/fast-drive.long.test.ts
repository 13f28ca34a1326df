// What a node with default settings writes to, and reads from, a drive that syncs as fast as a server's NVMe drive.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { LoopDrive } from '../../../bench/harness/loop-drive.js';
import { isAvailable } from '../../../bench/peers/outcome.js';
import { writeBatches } from '../../support/batch-writer.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

async function startOn(filesystem: string, options: readonly string[]) {
  const mounted = await LoopDrive.mount(join(await newDirectory(), 'drive'), { filesystem, isFast: true });
  if (!isAvailable(mounted)) throw new Error(mounted.unavailable);
  onTestFinished(() => mounted.value.remove());
  return { drive: mounted.value, node: await startNode(join(mounted.value.path, 'data'), options) };
}

/** A little less than 128 KiB, like the batches of a producer with that limit. */
const batch = new Array(125).fill('x'.repeat(1024));
const batches = (count: number) => new Array(count).fill(batch);

describe.for(['ext4', 'xfs'])('on %s', (filesystem) => {
  test('16 shards write a lone record with one write', async () => {
    const { drive, node } = await startOn(filesystem, ['--shards', '16', '--journal', '16MiB']);
    // The journals grow to their size, and the segments are created.
    await writeBatches(node, new Array(8000).fill(batch.slice(100)), { partitions: 32 });
    await sleep(2000);
    const written = drive.meter();
    await writeBatches(node, new Array(2000).fill(['lone']), { inFlightMax: 1 });
    // Checkpoints add a few.
    expect(written().writes / 2000).toBeLessThan(1.2);
  });

  test.for([1, 3])('with %i shards, a consumer that is 256 MiB behind reads nothing from the drive', async (shards) => {
    // The default on a host with 24 GiB.
    const { drive, node } = await startOn(filesystem, ['--shards', `${shards}`, '--memory', '3GiB']);
    await writeBatches(node, batches(2100), { partitions: 6 });
    await sleep(2000);
    const [client, used] = [await connect(node.gateway), drive.meter()];
    onTestFinished(() => client.destroy());
    let count = 0;
    for await (const _ of client.consumer({ topics: ['lines'], from: 'beginning' })) if (++count === 2100 * 125) break;
    expect(used().readBytes).toBe(0);
  });
});
