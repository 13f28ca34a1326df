// The commands that start with `millrace reassignment`.

import { readFileSync } from 'node:fs';
import { parseSize } from '@millrace/common/quantities';
import type { ReassignmentList } from '@millrace/protocol/admin/reassignment';
import { adminAt } from '../client/admin.js';
import { type Addresses, clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withClientOf, withGateway } from '../client/client-session.js';
import { columns, counted, sizeText } from '../client/columns.js';
import {
  awaitReassignments,
  checkTopic,
  printErrors,
  reportResults,
  startOptions,
  topicOption,
} from '../cluster/reassignments.js';
import { defineCommand, failWith, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

interface Target {
  readonly topic: string;
  readonly partition: number;
  readonly replicas: readonly number[];
}

export const reassignmentStart = defineCommand({
  summary: 'Move the replicas of partitions to other nodes',
  example: 'millrace reassignment start --topic orders --partition 0 --replicas 2,3,4',
  options: {
    topic: { kind: 'text', short: 't', value: 'NAME', help: 'topic name' },
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'partition of --topic' },
    replicas: { kind: 'text', value: 'IDS', help: 'comma-separated node ids, with the preferred leader first' },
    file: { kind: 'text', value: 'PATH', help: 'a JSON plan for several partitions, in the format of kafka-reassign-partitions' },
    ...startOptions,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { topic, partition, replicas, file, throttle, json } = options;
    if (file !== undefined && (topic ?? partition ?? replicas) !== undefined)
      throw new UsageError('--file cannot be combined with --topic, --partition or --replicas');
    const partitions = file === undefined ? [targetOf(topic, partition, replicas)] : readPlan(file, terminal);
    return withGateway(options, terminal, async (address, others) => {
      const results = printErrors(await adminAt(address).startReassignments({ partitions, throttle }), terminal);
      if (options['no-wait'] || results.some(({ error }) => error !== undefined))
        return reportResults(results, 'started', json, terminal);
      const outcome = await awaitTargets([address, ...others], partitions, terminal);
      return outcome === 'done' ? reportResults(results, 'completed', json, terminal) : outcome;
    });
  },
});

function targetOf(topic: string | undefined, partition: number | undefined, replicas: string | undefined): Target {
  if (topic === undefined || partition === undefined || replicas === undefined)
    throw new UsageError('pass --topic, --partition and --replicas, or --file');
  if (!/^\d+(,\d+)*$/.test(replicas)) throw new UsageError(`--replicas must be node ids such as 1,2,3, not "${replicas}"`);
  return { topic, partition, replicas: replicas.split(',').map(Number) };
}

/**
 * Reads a plan in the format of kafka-reassign-partitions, and leaves the checks of its values to the node. `log_dirs` is ignored
 * instead of rejected, because Kafka's rollback plans always have it.
 */
function readPlan(path: string, terminal: Terminal): readonly Target[] {
  try {
    const { partitions } = JSON.parse(readFileSync(path, 'utf8'));
    if (!Array.isArray(partitions) || partitions.length === 0) throw new Error('it has no list of "partitions"');
    if (partitions.some((entry) => [Object(entry).log_dirs ?? []].flat().some((directory) => directory !== 'any')))
      terminal.error('millrace: ignoring "log_dirs" in the plan; choose the drive of a replica with millrace drive move\n');
    const seen = new Set<string>();
    return partitions.map((entry, index) => {
      const { topic, partition, replicas } = Object(entry);
      if (typeof topic !== 'string' || !Number.isInteger(partition) || !Array.isArray(replicas))
        throw new Error(`entry ${index + 1} needs "topic", "partition" and "replicas", such as "orders", 0 and [1, 2, 3]`);
      const name = `${topic}-${partition}`;
      if (seen.has(name)) throw new Error(`it lists ${name} twice`);
      seen.add(name);
      return { topic, partition, replicas };
    });
  } catch (error) {
    throw new UsageError(`cannot read the plan ${path}: ${(error as Error).message}`);
  }
}

async function awaitTargets(addresses: Addresses, targets: readonly Target[], terminal: Terminal) {
  const names = [...new Set(targets.map(({ topic }) => topic))];
  await awaitReassignments(addresses, names, terminal);
  return withClientOf(addresses, terminal, async (client) => {
    const topics = new Map((await client.admin.listTopics(names)).map(({ name, partitions }) => [name, partitions]));
    const missed = targets.filter(
      ({ topic, partition, replicas }) => `${topics.get(topic)?.[partition]?.replicas}` !== `${replicas}`,
    );
    if (missed.length === 0) return 'done';
    const count = counted(missed.length, 'reassignment');
    return failWith(terminal, `${count} ended without reaching the target; see millrace topic describe ${missed[0]?.topic}`);
  });
}

export const reassignmentList = defineCommand({
  summary: 'Show the reassignments in progress, and how much of each has been copied',
  example: 'millrace reassignment list',
  options: { ...topicOption, ...jsonOption, ...clientOptions },
  run({ options }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const list = await adminAt(address).listReassignments({ topic: options.topic });
      if (list.count === 0) await checkTopic(address, options.topic, terminal);
      return printResult(terminal, options, list, () => describe(list));
    });
  },
});

function describe({ count, totalBytes, copiedBytes, reassignments }: ReassignmentList): string {
  if (count === 0) return 'no reassignment is in progress\n';
  const rows = reassignments.map((each) => [
    each.topic,
    each.partition,
    each.original.join(','),
    each.target.join(','),
    each.catchingUp.join(',') || '-',
    sizeText(each.copiedBytes),
    sizeText(each.totalBytes),
    each.throttle === undefined ? '-' : `${sizeText(each.throttle)}/s`,
  ]);
  const table = columns(['topic', 'partition', 'from', 'to', 'waiting for', 'copied', 'of', 'throttle'], rows);
  const shown = rows.length < count ? `; the first ${rows.length} are shown` : '';
  return `${table}${counted(count, 'reassignment')}, ${sizeText(copiedBytes)} of ${sizeText(totalBytes)} copied${shown}\n`;
}

export const reassignmentThrottle = defineCommand({
  summary: 'Change the throttle of the reassignments in progress',
  example: 'millrace reassignment throttle 100MiB',
  positionals: [{ name: 'SIZE', help: 'bytes per second that a node sends, or receives, for new replicas; 0 is unlimited' }],
  options: { ...topicOption, ...jsonOption, ...clientOptions },
  run({ options, positionals: [size = ''] }, terminal) {
    const throttle = parseSize(size);
    if (throttle === undefined) throw new UsageError(`SIZE must be a size such as 64MiB, not "${size}"`);
    return withGateway(options, terminal, async (address) => {
      const results = printErrors(await adminAt(address).throttleReassignments({ throttle, topic: options.topic }), terminal);
      if (results.length === 0) await checkTopic(address, options.topic, terminal);
      return reportResults(results, 'changed the throttle of', options.json, terminal);
    });
  },
});

export const reassignmentCancel = defineCommand({
  summary: 'Cancel reassignments in progress, which restores the original replicas',
  example: 'millrace reassignment cancel --topic orders',
  options: {
    ...topicOption,
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'only this partition of --topic' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { topic, partition } = options;
    if (topic === undefined && partition !== undefined) throw new UsageError('--partition requires --topic');
    const selection = topic === undefined || partition === undefined ? { topic } : { partitions: [{ topic, partition }] };
    return withGateway(options, terminal, async (address) => {
      const results = printErrors(await adminAt(address).cancelReassignments(selection), terminal);
      if (results.length === 0) await checkTopic(address, topic, terminal);
      return reportResults(results, 'cancelled', options.json, terminal);
    });
  },
});
