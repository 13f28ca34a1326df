import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect } from 'vitest';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { Client } from '../../support/gateway/client.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';

// With the threshold at 100 %, the node hits ENOSPC instead of its own disk usage limit.
export const options = ['--disk-full-percent', '100', '--journal', '8MiB', '--shards', '1'];
/** The delivery timeout. A full disk is a retriable error, so clients keep retrying until then. */
export const deliveryTimeoutMs = 2_000;

export let disk: FaultyDisk;
export let data: string;

/** Gives each test of the calling file a new small `disk`, with `data` as the path of a data directory on it. */
export function useSmallDisk(): void {
  beforeEach(() => {
    disk = new FaultyDisk(48);
    data = join(disk.path, 'data');
  });

  afterEach(async () => {
    killAll();
    await disk.remove();
  });
}

async function readyz({ url }: RunningNode): Promise<readonly [number, string]> {
  const reply = await fetch(`${url}/readyz`);
  return [reply.status, await reply.text()];
}

export async function untilReady(node: RunningNode): Promise<void> {
  for (let waited = 0; waited < 30_000 && (await readyz(node))[0] !== 200; waited += 50) await sleep(50);
  expect(await readyz(node)).toEqual([200, 'ready\n']);
}

/** Matches the message of a log that hit ENOSPC, or of the disk monitor that found no free space. */
export const diskFullMessage =
  /the (log ran out of disk space|disk is 100.0% full) .*: free up disk space or reduce retention\n?$/;

/** Expects disk-full errors at the protocol level. */
export async function expectRejections(node: RunningNode): Promise<void> {
  const client = await Client.open(Number(node.gateway.split(':')[1]));
  const diskFull = { code: 61, retry: 1, text: expect.stringMatching(diskFullMessage) };
  expect(await client.produce('kept', batchOf(['one more']))).toMatchObject({ error: diskFull });
  expect(await client.produce('new', batchOf(['one more']))).toMatchObject({ error: diskFull });
  const created = await client.request({ createTopic: { name: 'new' } });
  expect(created).toMatchObject({ body: 'error', error: diskFull });
  client.close();
  expect(await readyz(node)).toEqual([503, expect.stringMatching(diskFullMessage)]);
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  expect(metrics).toContain('millrace_produce_blocked{reason="disk-full"} 1\n');
  expect(metrics).toContain('millrace_shard_log_directory_offline{shard="0"} 0\n');
}
