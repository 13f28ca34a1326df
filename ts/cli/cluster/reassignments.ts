// What the commands that start, change and follow reassignments share.

import { setTimeout as sleep } from 'node:timers/promises';
import type { PartitionResult, PartitionResults } from '@millrace/client/admin';
import type { ExitReason } from '../../model/exit-codes.js';
import { adminAtAny } from '../client/admin.js';
import type { Addresses, GatewayAddress } from '../client/bootstrap.js';
import { withClientOf } from '../client/client-session.js';
import { counted, printable } from '../client/columns.js';
import { withProgress } from '../client/progress.js';
import { existingTopic } from '../client/topics.js';
import type { Terminal } from '../command.js';

const pollIntervalMs = 500;
const mebibyte = 1 << 20;

export const startOptions = {
  throttle: {
    kind: 'size',
    value: 'SIZE',
    min: 0,
    default: 50 * mebibyte,
    help: 'bytes per second that a node sends, or receives, for new replicas; 0 is unlimited',
  },
  'no-wait': { kind: 'flag', help: 'do not wait until the new replicas have been copied' },
} as const;

export const topicOption = {
  topic: { kind: 'text', short: 't', value: 'NAME', help: 'only partitions of this topic (default: all topics)' },
} as const;

/** Throws if `--topic` names an unknown topic, which would otherwise look like a topic without reassignments. */
export async function checkTopic(address: GatewayAddress, topic: string | undefined, terminal: Terminal): Promise<void> {
  if (topic === undefined) return;
  await withClientOf([address], terminal, async (client) => {
    await existingTopic(client, topic);
    return 'done';
  });
}

/** Prints the error of each partition that has one, and returns all results. */
export function printErrors({ results }: PartitionResults, terminal: Terminal): readonly PartitionResult[] {
  for (const { topic, partition, error } of results)
    if (error !== undefined) terminal.error(`millrace: ${printable(`${topic}-${partition}: ${error.message}`)}\n`);
  return results;
}

/** Prints how many reassignments were changed. `action` is in the past tense. */
export function reportResults(
  results: readonly PartitionResult[],
  action: string,
  isJson: boolean,
  terminal: Terminal,
): ExitReason {
  const count = results.filter(({ error }) => error === undefined).length;
  if (isJson) terminal.out(`${JSON.stringify({ results })}\n`);
  else terminal.out(results.length === 0 ? 'no reassignment is in progress\n' : `${action} ${counted(count, 'reassignment')}\n`);
  return count === results.length ? 'done' : 'failed';
}

/** Shows the progress until no partition of these topics is being reassigned. */
export async function awaitReassignments(addresses: Addresses, topics: readonly string[], terminal: Terminal): Promise<void> {
  const admin = adminAtAny(addresses);
  // A reassignment that has ended leaves the list, so its bytes are remembered here.
  const peaks = new Map<string, number>();
  const remaining = new Map<string, number>();
  const sum = (sizes: ReadonlyMap<string, number>) => [...sizes.values()].reduce((total, size) => total + size, 0);
  const snapshot = () => {
    const copied = sum(peaks) - sum(remaining);
    return { count: Math.floor(copied / mebibyte), part: copied / (sum(peaks) || 1) };
  };
  await withProgress(terminal, 'MiB', snapshot, async () => {
    for (let waiting = topics; waiting.length > 0;) {
      const unfinished: string[] = [];
      for (const topic of waiting) {
        const { count, totalBytes, copiedBytes } = await admin.listReassignments({ topic });
        peaks.set(topic, Math.max(totalBytes, peaks.get(topic) ?? 0));
        remaining.set(topic, totalBytes - copiedBytes);
        if (count > 0) unfinished.push(topic);
      }
      if (waiting === topics && unfinished.length > 0)
        terminal.error('millrace: copying; this continues after Ctrl-C, and millrace reassignment cancel ends it\n');
      waiting = unfinished;
      if (waiting.length > 0) await sleep(pollIntervalMs);
    }
  });
}
