// Writes updates on a worker thread, so that busy subscribers do not change the pace.

import { sleep } from '../../harness/scenario.js';
import { type ClientName, clients } from './clients.js';
import { encodeValue, type Keys, keyOfUpdate, nowMs } from './updates.js';

export interface WriteJob {
  readonly client: ClientName;
  readonly address: string;
  readonly keys: Keys;
  readonly from: number;
  readonly count: number;
  /** Updates per second, in an open loop. Without it, each group of updates waits for the one before. */
  readonly rate: number | undefined;
}

const tickMs = 5;
const bulkCount = 1000;

const writers = new Map<string, ReturnType<(typeof clients)[ClientName]['connectWriter']>>();

/** Resolves when all updates are acknowledged, with how late each group of updates was sent. */
export async function write({ client, address, keys, from, count, rate }: WriteJob): Promise<readonly number[]> {
  const connecting = writers.get(address) ?? clients[client].connectWriter(address);
  writers.set(address, connecting);
  const writer = await connecting;
  const step = rate === undefined ? bulkCount : Math.ceil((rate * tickMs) / 1000);
  const [startMs, delaysMs, acks] = [nowMs(), [] as number[], [] as Promise<unknown>[]];
  for (let done = 0; done < count; done += step) {
    const dueMs = rate === undefined ? nowMs() : startMs + (done / rate) * 1000;
    if (rate === undefined) await acks.pop();
    else if (dueMs > nowMs()) await sleep(Math.ceil(dueMs - nowMs()));
    delaysMs.push(nowMs() - dueMs);
    const updates = Array.from({ length: Math.min(step, count - done) }, (_, index) => from + done + index);
    acks.push(Promise.all(updates.map((update) => writer.write(keyOfUpdate(keys, update), encodeValue(update, dueMs)))));
  }
  await Promise.all(acks);
  return delaysMs;
}
