import { createHash, randomBytes } from 'node:crypto';
import type { Client } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import type { FaultProxy, ProxiedRequest } from '../s3/fault-proxy.js';

const valueSize = 2 ** 16;

/** Appends random records to partition 0 of the topic `bulk`. */
export async function writeBulk(client: Client, mebibytes: number): Promise<void> {
  await client.admin.ensureTopic('bulk', { partitions: 1 });
  const producer = client.producer();
  for (let count = 0; count < mebibytes; count++) {
    await Promise.all(
      Array.from({ length: 2 ** 20 / valueSize }, () => producer.send({ topic: 'bulk', value: randomBytes(valueSize) })),
    );
  }
  await producer.close();
}

/** A hash of the offsets, timestamps and values of `bulk`. */
export async function hashBulk(client: Client): Promise<string> {
  const hash = createHash('sha256');
  for (let position = 0; ;) {
    const { records, next, highWatermark } = await fetch(client, { topic: 'bulk', partition: 0, offset: position });
    for (const { offset, timestamp, value } of records) hash.update(`${offset} ${timestamp}`).update(value ?? '');
    position = next.offset;
    if (position >= highWatermark) return `${position} ${hash.digest('hex')}`;
  }
}

export const isUpload = ({ method, path }: ProxiedRequest) => method === 'PUT' && path.includes('/data/');

/**
 * Holds all matching requests after the first `passCount`. Resolves, once one is held, with a function that puts the previous
 * rule back and lets them continue.
 */
export function holdRequests(
  proxy: FaultProxy,
  matches: (request: ProxiedRequest) => boolean,
  passCount = 0,
): Promise<() => void> {
  const { rule } = proxy;
  const held: (() => void)[] = [];
  const release = () => {
    proxy.rule = rule;
    for (const resume of held) resume();
  };
  let count = 0;
  return new Promise((onHeld) => {
    proxy.rule = async (request) => {
      if (!matches(request)) return rule(request);
      if (++count <= passCount) return undefined;
      onHeld(release);
      await new Promise<void>((resume) => held.push(resume));
      return rule(request);
    };
  });
}
