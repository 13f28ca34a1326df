// What a node does for a given amount of work, counted, not timed: how often JavaScript and Rust call each other, how often the kernel
// is called, how often a byte is copied and written, how much is allocated. Part of npm test; bench/counts/kept.json holds what
// it may be.
//   node dist/bench/counts/counts.js [--io fallback] [--keep]
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { copiedAt, type MillraceNode, metricOf, startMillrace } from '../node.js';
import { columnsOf } from '../report.js';
import { short } from '../results.js';
import { sleep } from '../scenario.js';
import { type Counts, compareCounts, isFailure } from './growth.js';
import { countedBy, meterThreads, type ThreadCounts } from './threads.js';
import { type Done, workloads } from './workloads.js';

// Compiled, this file lies in dist/bench/counts.
const keptFile = fileURLToPath(new URL('../../../bench/counts/kept.json', import.meta.url));
/** The node's threads tell what they have counted every five seconds. */
const tellMs = 5500;

type Totals = Readonly<Record<'copied' | 'staged' | 'journal' | 'segments' | 'systemCalls' | 'crossings' | 'wakes', number>>;

async function totalsOf(node: MillraceNode): Promise<Totals> {
  await sleep(tellMs);
  const places = ['kafka-receive', 'waiting', 'shard', 'frame', 'library', 'kafka-send'] as const;
  const copied = await Promise.all(places.map((place) => copiedAt(node, place)));
  const sum = async (...names: readonly string[]) => {
    const values = await Promise.all(names.map((name) => metricOf(node, `millrace_${name}_total`)));
    return values.reduce((all, value) => all + value, 0);
  };
  return {
    copied: copied.reduce((all, size) => all + size, await sum('shard_read_copied_bytes')),
    staged: await sum('shard_segment_staged_bytes'),
    journal: await sum('shard_journal_written_bytes'),
    segments: await sum('shard_segment_written_bytes'),
    systemCalls: await sum('shard_system_calls'),
    crossings: await sum('shard_crossings', 'gateway_crossings', 'gateway_kafka_crossings', 'thread_copies'),
    wakes: await sum('thread_wakes'),
  };
}

type All = Totals & ThreadCounts;

function countsBetween(before: All, after: All, { batches, bytes }: Done): Counts[string] {
  const grown = (name: keyof All) => after[name] - before[name];
  const counts = {
    copies_per_byte: grown('copied') / bytes,
    staged_per_byte: grown('staged') / bytes,
    written_per_byte: (grown('journal') + grown('segments')) / bytes,
    system_calls_per_batch: grown('systemCalls') / batches,
    crossings_per_batch: grown('crossings') / batches,
    wakes_per_batch: grown('wakes') / batches,
    turns_per_batch: grown('turns') / batches,
    heap_kib_per_batch: grown('heap') / 1024 / batches,
    native_allocations_per_batch: grown('calls') / batches,
    native_kib_per_batch: grown('bytes') / 1024 / batches,
  };
  return Object.fromEntries(Object.entries(counts).map(([name, value]) => [name, Number(value.toFixed(3))]));
}

/** How a node reaches disk and sockets: each way makes calls of its own. */
type Io = 'uring' | 'fallback';

/** Many containers forbid io_uring. */
async function startNode(data: string, asked: Io): Promise<{ readonly node: MillraceNode; readonly io: Io }> {
  const start = async (io: Io) => ({ node: await startMillrace(data, '--shards', '1', '--io', io), io });
  if (asked === 'fallback') return start(asked);
  return start(asked).catch((error: Error) => {
    console.log(`without io_uring, as this machine has none to give: ${error.message.trim()}`);
    return start('fallback');
  });
}

async function countAll(asked: Io): Promise<{ readonly io: Io; readonly counts: Counts }> {
  const directory = mkdtempSync(join(tmpdir(), 'millrace-counts-'));
  try {
    meterThreads(directory);
    const { node, io } = await startNode(join(directory, 'data'), asked);
    const counts: Record<string, Counts[string]> = {};
    let before = await totalsOf(node);
    for (const { name, run } of workloads) {
      // Not with the others: to ask for them allocates, too.
      const counted = await countedBy(node.pid, directory);
      const done = await run(node);
      const countedAfter = await countedBy(node.pid, directory);
      const after = await totalsOf(node);
      counts[name] = countsBetween({ ...before, ...counted }, { ...after, ...countedAfter }, done);
      before = after;
    }
    await node.end();
    return { io, counts };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function show(kept: Counts, now: Counts): number {
  const outcomes = compareCounts(kept, now);
  const cell = (value: number | undefined) => (value === undefined ? '-' : short(value));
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
      'What grew has to shrink again, or to have its reason in the commit that runs "node dist/bench/counts/counts.js --keep"',
    );
  console.log(`${outcomes.length} run, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

const { values } = parseArgs({
  options: { io: { type: 'string', default: 'uring' }, keep: { type: 'boolean', default: false } },
});
const { io, counts } = await countAll(values.io === 'fallback' ? 'fallback' : 'uring');
const kept = JSON.parse(readFileSync(keptFile, 'utf8')) as Readonly<Record<Io, Counts>>;
if (values.keep) writeFileSync(keptFile, `${JSON.stringify({ ...kept, [io]: counts }, undefined, 2)}\n`);
process.exitCode = show(values.keep ? counts : kept[io], counts);
