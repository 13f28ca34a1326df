// Counts, instead of timing, what a node does for a fixed amount of work: calls between JavaScript and Rust, system calls,
// copies and writes per byte, and allocations. It is part of `npm test`, and bench/counts/kept.json holds the baseline.
// The workloads of workloads.ts run on one shard, and those of shards/workloads.ts on 1, 2 and 4.
// ```
// node dist/bench/counts/counts.js [--io fallback] [--keep]
// ```
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { copiedAt, type MillraceNode, metricOf, startMillrace } from '../harness/node.js';
import { sleep } from '../harness/scenario.js';
import { formatNumber } from '../report/results.js';
import { columnsOf } from '../report/table.js';
import { type Counts, compareCounts, isFailure } from './growth.js';
import { countWithShards } from './shards/measure.js';
import { meterThreads, readThreadCounts, type ThreadCounts } from './threads.js';
import { type WorkDone, workloads } from './workloads.js';

// The compiled file is in dist/bench/counts.
const baselineFile = fileURLToPath(new URL('../../../bench/counts/kept.json', import.meta.url));
/**
 * A shard writes a workload's last batches to their segment up to a second later, and its thread publishes its counters every
 * five seconds. With a shorter wait, that write would sometimes be counted for the next workload.
 */
const [writeDelayMs, publishIntervalMs] = [1200, 5000];
/** For how much of that wait further workloads start on other nodes. The rest is left for the last one to finish. */
const overlapMs = 3500;

type Totals = Readonly<Record<'copied' | 'journal' | 'segments' | 'systemCalls' | 'crossings' | 'wakes', number>>;

/** Waits until the node has published what it does in the next `delayMs`. */
async function untilPublished(node: MillraceNode, directory: string, delayMs: number): Promise<void> {
  await sleep(delayMs + publishIntervalMs);
  // A thread runs its timers in order. Once it has reported, it has also published its counters, however late it is.
  await readThreadCounts(node.pid, directory);
}

async function totalsOf(node: MillraceNode): Promise<Totals> {
  const sites = ['kafka-receive', 'waiting', 'shard', 'frame', 'library', 'kafka-send'] as const;
  const copied = await Promise.all(sites.map((site) => copiedAt(node, site)));
  const sum = async (...names: readonly string[]) => {
    const values = await Promise.all(names.map((name) => metricOf(node, `millrace_${name}_total`)));
    return values.reduce((all, value) => all + value, 0);
  };
  return {
    copied: copied.reduce((all, size) => all + size, await sum('shard_read_copied_bytes')),
    journal: await sum('shard_journal_written_bytes'),
    segments: await sum('shard_segment_written_bytes'),
    systemCalls: await sum('shard_system_calls'),
    crossings: await sum(
      'shard_native_calls',
      'gateway_websocket_native_calls',
      'gateway_kafka_native_calls',
      'thread_copy_calls',
    ),
    wakes: await sum('thread_wakeups'),
  };
}

type All = Totals & ThreadCounts;

function countsBetween(before: All, after: All, { batches, bytes }: WorkDone): Counts[string] {
  const increase = (name: keyof All) => after[name] - before[name];
  const counts = {
    copies_per_byte: increase('copied') / bytes,
    written_per_byte: (increase('journal') + increase('segments')) / bytes,
    system_calls_per_batch: increase('systemCalls') / batches,
    crossings_per_batch: increase('crossings') / batches,
    wakes_per_batch: increase('wakes') / batches,
    heap_kib_per_batch: increase('heap') / 1024 / batches,
    native_allocations_per_batch: increase('calls') / batches,
    native_kib_per_batch: increase('bytes') / 1024 / batches,
  };
  return Object.fromEntries(Object.entries(counts).map(([name, value]) => [name, Number(value.toFixed(3))]));
}

/** The node's I/O backend. Each backend makes different system calls and has its own baseline. */
type Io = 'uring' | 'fallback';

/**
 * A timed checkpoint would fall into a different workload from run to run. It makes system calls of its own, and while it
 * syncs, small writes go through io_uring at about four system calls each instead of one. Checkpoints that the amount of data
 * triggers still run.
 */
const nodeOptions = ['--checkpoint-interval-ms', '3600000'];

/** Starts a node, falling back to the other backend if needed, because many containers forbid io_uring. */
async function startNode(data: string, requested: Io): Promise<{ readonly node: MillraceNode; readonly io: Io }> {
  const start = async (io: Io) => ({ node: await startMillrace(data, ...nodeOptions, '--shards', '1', '--io', io), io });
  if (requested === 'fallback') return start(requested);
  return start(requested).catch((error: Error) => {
    console.log(`io_uring is not available, using the fallback backend: ${error.message.trim()}`);
    return start('fallback');
  });
}

/** Collects counts from `source` until it ends or `ms` have passed. It always lets a workload finish. */
async function collectFor(ms: number, source: AsyncIterator<Counts>, counts: Counts): Promise<void> {
  for (const endMs = performance.now() + ms; performance.now() < endMs;) {
    const { done, value } = await source.next();
    if (done) return;
    Object.assign(counts, value);
  }
}

/** Runs the workloads of workloads.ts. `meanwhile` runs during each wait for the metrics, but never beside a workload. */
async function countPerBatch(node: MillraceNode, directory: string, meanwhile: () => Promise<void>): Promise<Counts> {
  const counts: Record<string, Counts[string]> = {};
  await Promise.all([untilPublished(node, directory, 0), meanwhile()]);
  for (const { name, run } of workloads) {
    const before = await totalsOf(node);
    // Read the thread counters separately from the metrics, because requesting metrics also allocates.
    const counted = await readThreadCounts(node.pid, directory);
    const done = await run(node);
    const [countedAfter, after] = await Promise.all([
      readThreadCounts(node.pid, directory).finally(meanwhile),
      untilPublished(node, directory, writeDelayMs).then(() => totalsOf(node)),
    ]);
    counts[name] = countsBetween({ ...before, ...counted }, { ...after, ...countedAfter }, done);
  }
  return counts;
}

async function countAll(requested: Io): Promise<{ readonly io: Io; readonly counts: Counts }> {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-counts-'));
  try {
    meterThreads(directory);
    const { node, io } = await startNode(join(directory, 'data'), requested);
    const withShards = countWithShards(directory, (shards) =>
      startMillrace(join(directory, `data-${shards}`), ...nodeOptions, '--shards', String(shards), '--io', io),
    );
    const perMegabyte: Counts = {};
    const perBatch = await countPerBatch(node, directory, () => collectFor(overlapMs, withShards, perMegabyte));
    await node.end();
    await collectFor(Number.POSITIVE_INFINITY, withShards, perMegabyte);
    return { io, counts: { ...perBatch, ...perMegabyte } };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function show(baseline: Counts, now: Counts): number {
  const outcomes = compareCounts(baseline, now);
  const cell = (value: number | undefined) => (value === undefined ? '-' : formatNumber(value));
  const rows = outcomes.map(({ workload, count, kept, now: value, verdict }) => [
    workload,
    count,
    cell(kept),
    cell(value),
    verdict,
  ]);
  console.log(columnsOf([['workload', 'count', 'kept', 'now', 'verdict'], ...rows]));
  const failed = outcomes.filter(isFailure).length;
  if (failed > 0)
    console.log(
      'Undo the increase, or run "node dist/bench/counts/counts.js --keep" and explain the increase in the commit message',
    );
  console.log(`${outcomes.length} run, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

const { values } = parseArgs({
  options: { io: { type: 'string', default: 'uring' }, keep: { type: 'boolean', default: false } },
});
const { io, counts } = await countAll(values.io === 'fallback' ? 'fallback' : 'uring');
const baseline = JSON.parse(readFileSync(baselineFile, 'utf8')) as Readonly<Record<Io, Counts>>;
if (values.keep) writeFileSync(baselineFile, `${JSON.stringify({ ...baseline, [io]: counts }, undefined, 2)}\n`);
process.exitCode = show(values.keep ? counts : baseline[io], counts);
