import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { benchFolder } from '../harness/bench-folder.js';
import { sleep } from '../harness/scenario.js';

/**
 * Totals since a thread started: bytes allocated on the JavaScript heap, and the allocator calls and bytes of
 * Millrace's native code.
 */
export type ThreadCounts = Readonly<Record<'heap' | 'calls' | 'bytes', number>>;

/** A thread's counts and the time at which it reported them. */
type ThreadReport = ThreadCounts & { readonly time: number };

const pollIntervalMs = 20;
const secondsMax = 30;

/** Compiles a C file of bench/counts into a shared library in `directory`, and returns its path. */
export function buildMeter(source: string, directory: string): string {
  const library = join(directory, `${basename(source, '.c')}.node`);
  execFileSync('cc', ['-O2', '-shared', '-fPIC', '-o', library, join(benchFolder, 'counts', source), '-ldl']);
  return library;
}

/** Makes nodes started after this call write their data threads' counts to `directory` twice per second. */
export function meterThreads(directory: string): void {
  const native = buildMeter('native-meter.c', directory);
  const meter = new URL('./thread-meter.js', import.meta.url);
  meter.searchParams.set('directory', directory);
  meter.searchParams.set('native', native);
  process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} --import=${meter.href}`;
  process.env['LD_PRELOAD'] = `${native} ${process.env['LD_PRELOAD'] ?? ''}`;
}

/** Sums the counts of a node's data threads. Waits until each has reported after this call, however busy the machine is. */
export async function readThreadCounts(pid: number, directory: string): Promise<ThreadCounts> {
  const startTime = Date.now();
  for (;;) {
    const reports = readReports(pid, directory);
    if (reports.length > 0 && reports.every(({ time }) => time >= startTime)) return sumOf(reports);
    if (Date.now() - startTime > secondsMax * 1000)
      throw new Error(`the threads of process ${pid} did not report their counts in time`);
    await sleep(pollIntervalMs);
  }
}

function readReports(pid: number, directory: string): readonly ThreadReport[] {
  const files = readdirSync(directory).filter((name) => name.startsWith(`${pid}-`) && !name.endsWith('.new'));
  return files.map((name) => JSON.parse(readFileSync(join(directory, name), 'utf8')) as ThreadReport);
}

function sumOf(threads: readonly ThreadCounts[]): ThreadCounts {
  const sum = (name: keyof ThreadCounts) => threads.reduce((all, thread) => all + thread[name], 0);
  return { heap: sum('heap'), calls: sum('calls'), bytes: sum('bytes') };
}
