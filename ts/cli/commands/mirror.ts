// The commands that start with `millrace mirror`.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseDuration } from '@millrace/common/quantities';
import {
  type IgnorableReason,
  ignorableReasons,
  type MirrorFailback,
  type MirrorStatus,
  mirrorModes,
} from '@millrace/protocol/admin/mirror';
import { adminAt, adminAtAny } from '../client/admin.js';
import { clientOptions, type GatewayAddress, jsonOption, printResult } from '../client/bootstrap.js';
import { warnOfClearText, withGateway } from '../client/client-session.js';
import { columns, counted } from '../client/columns.js';
import { withProgress } from '../client/progress.js';
import { defineCommand, failWith, type Terminal } from '../command.js';
import { parseTimePosition } from '../consume/from.js';
import { sourceOf, sourceOptions } from '../mirror/source-options.js';
import { noMirrors, obstacleLines, partitionsCell, problemLine, statusPage } from '../mirror/status-page.js';
import { UsageError } from '../usage-error.js';

const mirrorName = { name: 'NAME', help: 'name of the mirror' };

const ignoreOption = {
  ignore: { kind: 'list', value: 'REASON,…', help: `disregard these obstacles to the cut-over: ${ignorableReasons.join(', ')}` },
} as const;

function parseIgnored(lists: readonly string[]): readonly IgnorableReason[] {
  return lists
    .flatMap((list) => list.split(','))
    .map((text) => {
      const reason = ignorableReasons.find((each) => each === text.trim());
      if (reason === undefined) throw new UsageError(`--ignore takes ${ignorableReasons.join(', ')}, not "${text}"`);
      return reason;
    });
}

const obstaclesOf = ({ cutOver }: MirrorStatus, ignored: readonly string[]) =>
  cutOver?.obstacles.filter(({ reason }) => !ignored.includes(reason));

export const mirrorCreate = defineCommand({
  summary: 'Start copying topics into this cluster from Apache Kafka or another Millrace cluster',
  example: 'millrace mirror create east --from kafka-1:9092 --topics orders',
  positionals: [mirrorName],
  options: {
    topics: { kind: 'text', value: 'REGEX', help: 'copy the topics whose whole name matches, including future ones' },
    mode: {
      kind: 'choice',
      choices: mirrorModes,
      default: 'link',
      help: 'link keeps a read-only copy with the same offsets; aggregate appends to writable topics',
    },
    start: {
      kind: 'text',
      value: 'end|TIME',
      help: 'copy only the records from the end, or from a time such as 2h, unless a topic is compacted',
    },
    keep: {
      kind: 'text',
      value: 'DURATION',
      help: 'keep records only this long, such as 1h, unless a topic is compacted; also the default start',
    },
    groups: { kind: 'text', value: 'REGEX', help: 'link: copy the offsets of only these consumer groups' },
    acls: { kind: 'flag', help: "link: copy the source's ACLs, except those that administer it; needs a super user" },
    quotas: { kind: 'flag', help: "link: copy the source's client quotas; needs a super user" },
    'direct-only': { kind: 'flag', help: 'aggregate: leave out records that the source has itself aggregated' },
    ...sourceOptions,
    ...jsonOption,
    ...clientOptions,
  },
  async run({ options, positionals: [name = ''] }, terminal) {
    const { topics, mode, groups, acls, quotas, 'direct-only': directOnly } = options;
    if (topics === undefined) throw new UsageError("--topics is required: a regular expression, such as '.*' for all topics");
    const start =
      options.start === undefined || options.start === 'end' ? options.start : parseTimePosition('--start', options.start);
    if (start === undefined && options.start !== undefined)
      throw new UsageError(`--start takes end or a time such as 2h or 2027-01-05T12:00, not "${options.start}"`);
    const keepMs = options.keep === undefined ? undefined : (parseDuration(options.keep) ?? 0);
    if (keepMs !== undefined && keepMs < 1000)
      throw new UsageError(`--keep takes a duration of at least 1s, such as 1h, not "${options.keep}"`);
    const source = await sourceOf(options, terminal);
    const secrets = [source.sasl, source.ssl?.key, source.registry?.login, source.registry?.ssl?.key];
    if (secrets.some((each) => each !== undefined)) warnOfClearText(options, terminal, "the source's login");
    return withGateway(options, terminal, async (address) => {
      const mirror = await adminAt(address).createMirror({
        name,
        mode,
        source,
        topics,
        start,
        keepMs,
        groups,
        directOnly,
        acls,
        quotas,
      });
      return printResult(terminal, options, mirror, `created mirror ${name}; follow it with millrace mirror status ${name}\n`);
    });
  },
});

const heading = ['name', 'mode', 'state', 'source', 'topics', 'partitions', 'pending', 'stopped'];

export const mirrorList = defineCommand({
  summary: 'List the mirrors into this cluster',
  example: 'millrace mirror list',
  options: { ...jsonOption, ...clientOptions },
  run({ options }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const { mirrors } = await adminAt(address).listMirrors();
      const rows = mirrors.map((each) => [
        each.name,
        each.mode,
        each.state,
        each.bootstrap.join(','),
        each.topics,
        partitionsCell(each),
        each.pendingCount ?? '-',
        each.stoppedCount,
      ]);
      return printResult(terminal, options, { mirrors }, rows.length === 0 ? noMirrors : columns(heading, rows));
    });
  },
});

export const mirrorStatus = defineCommand({
  summary: "Show a mirror's lag and problems, and whether it is safe to cut over",
  example: 'millrace mirror status',
  positionals: [{ name: 'NAME', help: 'name of the mirror (default: all)', isOptional: true }],
  options: {
    check: { kind: 'flag', help: 'exit with 0 only if it is safe to cut over, and otherwise with 1' },
    ...ignoreOption,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [name] }, terminal) {
    const ignored = parseIgnored(options.ignore);
    if (options.check && name === undefined) throw new UsageError('--check needs the name of a mirror');
    if (ignored.length > 0 && !options.check) throw new UsageError('--ignore needs --check');
    return withGateway(options, terminal, async (address) => {
      const admin = adminAt(address);
      const names = name === undefined ? (await admin.listMirrors()).mirrors.map((each) => each.name) : [name];
      const mirrors = await Promise.all(names.map((mirror) => admin.describeMirror({ mirror })));
      if (options.json) terminal.out(`${JSON.stringify(name === undefined ? { mirrors } : mirrors[0])}\n`);
      else terminal.out(mirrors.map(statusPage).join('\n') || noMirrors);
      const [status] = mirrors;
      if (!options.check || status === undefined) return 'done';
      const reasons = obstaclesOf(status, ignored)?.map(({ reason }) => reason);
      if (reasons?.length === 0) return 'done';
      const why =
        reasons?.join(', ') ?? `the mirror is ${status.mode === 'link' ? status.state : 'an aggregate'}, so it cannot be checked`;
      return failWith(terminal, `it is not safe to cut over to ${name}: ${why}`);
    });
  },
});

export const mirrorPause = defineCommand({
  summary: 'Stop copying until the mirror is resumed',
  example: 'millrace mirror pause east',
  positionals: [mirrorName],
  options: clientOptions,
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      await adminAt(address).pauseMirror({ mirror: name });
      terminal.out(`paused mirror ${name}\n`);
      return 'done';
    });
  },
});

export const mirrorResume = defineCommand({
  summary: 'Resume a paused mirror, or call off a promotion that is still waiting',
  example: 'millrace mirror resume east',
  positionals: [mirrorName],
  options: {
    'accept-loss': { kind: 'flag', help: 'let stopped partitions continue with what the source still has, and dismiss warnings' },
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const { stoppedCount } = await adminAt(address).resumeMirror({ mirror: name, acceptLoss: options['accept-loss'] });
      const exception = `, except for ${counted(stoppedCount, 'stopped partition')}; see millrace mirror status ${name}`;
      terminal.out(`resumed mirror ${name}${stoppedCount > 0 ? exception : ''}\n`);
      return 'done';
    });
  },
});

const pollIntervalMs = 500;

export const mirrorPromote = defineCommand({
  summary: 'Wait until it is safe to cut over to a link, then make its topics writable',
  example: 'millrace mirror promote east',
  positionals: [mirrorName],
  options: {
    force: { kind: 'flag', help: 'do not wait for the source; give up what is not copied yet, and abort open transactions' },
    timeout: { kind: 'count', value: 'SECONDS', default: 30, min: 1, help: 'fail if the lag has not fallen for this long' },
    ...ignoreOption,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const ignore = parseIgnored(options.ignore);
    return withGateway(options, terminal, async (address, others) => {
      await adminAt(address).promoteMirror({ mirror: name, force: options.force, ...(ignore.length > 0 && { ignore }) });
      const status = await follow([address, ...others], name, options.timeout * 1000, terminal);
      const { state, problems } = status;
      if (state === 'promoted') {
        terminal.out(`promoted mirror ${name}; its topics are writable\n`);
        return 'done';
      }
      // Left draining, the mirror would be promoted at some later time that the operator has not chosen.
      if (state === 'draining') await adminAt(address).resumeMirror({ mirror: name, acceptLoss: false });
      const obstacles = obstaclesOf(status, ignore) ?? [];
      const ignorable = ignorableReasons.filter((each) => obstacles.some(({ reason }) => reason === each));
      const other =
        ignorable.length > 0 ? `accept them with --ignore ${ignorable.join(',')}` : 'use --force if the source is gone';
      const advice =
        obstacles.length > 0 ? `resolve the obstacles above and try again, or ${other}` : 'try again with a longer --timeout';
      const reasons = obstacles.length > 0 ? ['safe to cut over: no\n', ...obstacles.map(obstacleLines)] : [];
      const outcome =
        state === 'promoting'
          ? 'the promotion continues in the background; see millrace mirror status'
          : `the promotion was called off; ${advice}`;
      terminal.error(`${[...problems.map(problemLine), ...reasons].join('')}millrace: ${outcome}\n`);
      return 'failed';
    });
  },
});

/** Returns the status once the promotion has ended or is stuck. */
async function follow(
  addresses: readonly GatewayAddress[],
  name: string,
  timeoutMs: number,
  terminal: Terminal,
): Promise<MirrorStatus> {
  const admin = adminAtAny(addresses);
  const startMs = performance.now();
  let status = await admin.describeMirror({ mirror: name });
  const total = status.lag ?? 0;
  let lowest = { lag: Number.POSITIVE_INFINITY, atMs: startMs };
  const snapshot = () => {
    const count = Math.max(0, total - lowest.lag);
    return { count, part: total === 0 ? undefined : count / total };
  };
  return withProgress(terminal, 'records', snapshot, async () => {
    while (status.state === 'promoting' || (status.state === 'draining' && status.stoppedCount === 0)) {
      if (status.lag !== undefined && status.lag < lowest.lag) lowest = { lag: status.lag, atMs: performance.now() };
      if (performance.now() - lowest.atMs > timeoutMs) break;
      await sleep(pollIntervalMs);
      status = await admin.describeMirror({ mirror: name });
    }
    return status;
  });
}

export const mirrorFailback = defineCommand({
  summary: "Write the offsets that MirrorMaker 2 and kafka-consumer-groups need to go back to a promoted mirror's source",
  example: 'millrace mirror failback east --dir failback',
  positionals: [mirrorName],
  options: {
    dir: { kind: 'text', value: 'DIR', help: 'directory in which to write connector-offsets.json and group-offsets.csv' },
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    const { dir } = options;
    if (dir === undefined) throw new UsageError('--dir is required: the directory for the two files');
    return withGateway(options, terminal, async (address) => {
      const plan = await adminAt(address).planMirrorFailback({ mirror: name });
      mkdirSync(dir, { recursive: true });
      for (const [file, text] of Object.entries(failbackFiles(plan))) writeFileSync(join(dir, file), text);
      const groupIds = new Set(plan.groups.map(({ groupId }) => groupId));
      const counts = `${counted(plan.partitions.length, 'partition')} and ${counted(groupIds.size, 'group')}`;
      terminal.out(`wrote the offsets of mirror ${name} to ${dir}, for ${counts}\n`);
      return 'done';
    });
  },
});

function failbackFiles({ partitions, groups }: MirrorFailback): Readonly<Record<string, string>> {
  // MirrorSourceConnector stores the last offset that it has copied. Without one, it starts at the beginning of the partition.
  const offsets = partitions
    .filter(({ offset }) => offset > 0)
    .map(({ topic, partition, offset }) => ({
      partition: { cluster: 'millrace', partition, topic },
      offset: { offset: offset - 1 },
    }));
  const rows = groups.map(
    ({ groupId, topic, partition, offset }) => `"${groupId.replaceAll('"', '""')}",${topic},${partition},${offset}\n`,
  );
  return { 'connector-offsets.json': `${JSON.stringify({ offsets })}\n`, 'group-offsets.csv': rows.join('') };
}

export const mirrorDelete = defineCommand({
  summary: 'Delete a mirror, and keep its topics',
  example: 'millrace mirror delete east',
  positionals: [mirrorName],
  options: clientOptions,
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const { mode, state } = await adminAt(address).deleteMirror({ mirror: name });
      const note = '; its topics stay read-only, and a new mirror of the same source continues them';
      terminal.out(`deleted mirror ${name}${mode === 'link' && state !== 'promoted' ? note : ''}\n`);
      return 'done';
    });
  },
});
