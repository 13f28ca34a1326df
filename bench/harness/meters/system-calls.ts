import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Readable, Writable } from 'node:stream';
import type { Fields } from '../measurement.js';
import type { ScenarioContext } from '../scenario.js';

// Counts the system calls of a process with perf. Counting happens in the kernel, so the overhead is small and no call is
// missed.

const all = 'raw_syscalls:sys_enter';
/** The calls that are counted individually: those that servers use for sockets, files, threads and timers. */
const known = [
  ...['epoll_wait', 'epoll_pwait', 'epoll_ctl', 'poll', 'accept4', 'close', 'futex', 'sched_yield', 'clock_nanosleep'],
  ...['read', 'readv', 'pread64', 'recvfrom', 'recvmsg', 'write', 'writev', 'pwrite64', 'pwritev', 'sendto', 'sendmsg'],
  ...['sendfile64', 'splice', 'io_uring_enter', 'fsync', 'fdatasync', 'madvise', 'mmap', 'munmap'],
];
const events = [all, ...known.map((name) => `syscalls:sys_enter_${name}`)];

/** Counts by system call name. Calls not counted individually are summed under "others". */
export type Calls = ReadonlyMap<string, number>;

/** Parses the output of `perf stat -x ,`. */
export function readCalls(text: string): Calls {
  const lines = text.split('\n').map((line) => line.split(','));
  const counts = new Map(lines.flatMap(([count, , event]) => (event === undefined ? [] : [[event, Number(count)] as const])));
  const named = known.map((name) => [name, counts.get(`syscalls:sys_enter_${name}`) ?? 0] as const);
  const others = (counts.get(all) ?? Number.NaN) - named.reduce((sum, [, count]) => sum + count, 0);
  return new Map([...named, ['others', others] as const].filter(([, count]) => count > 0));
}

const listedMax = 6;

/** The variant whose calls are counted, and the unit of work, such as "batch" or "delivery". */
export interface CountLabel {
  readonly variant: string;
  readonly unit: string;
}

/** Returns the total calls per unit of work, and a text that lists the most frequent ones. */
export function callsFor({ variant, unit }: CountLabel, calls: Calls, count: number): Fields {
  const sorted = [...calls].toSorted(([, a], [, b]) => b - a);
  const total = sorted.reduce((sum, [, one]) => sum + one, 0);
  const share = (one: number) => Number((one / count).toPrecision(2));
  const descriptions = sorted.slice(0, listedMax).map(([name, one]) => `${name} ${share(one)}`);
  return {
    [`${variant}_system_calls_per_${unit}`]: total / count,
    [`${variant}_top_calls_per_${unit}`]: descriptions.join(', '),
  };
}

/**
 * If requested, counts system calls in an extra run that contributes to no other metric. `work` returns the number of units
 * it completed.
 */
export async function systemCallsOf(
  context: ScenarioContext,
  counted: CountLabel,
  pid: number,
  work: () => Promise<number>,
): Promise<Fields> {
  if (!context.countsSystemCalls) return {};
  const perf = spawn('perf', ['stat', '-x', ',', '-D', '-1', '--control', 'fd:3,4', '-e', events.join(','), '-p', String(pid)], {
    stdio: ['ignore', 'ignore', 'pipe', 'pipe', 'pipe'],
  });
  const [, , errors, control, acks] = perf.stdio as unknown as [null, null, Readable, Writable, Readable];
  let stderrText = '';
  errors.setEncoding('utf8').on('data', (text: string) => {
    stderrText += text;
  });
  control.on('error', () => undefined);
  const ended = new Promise<'ended'>(
    (resolve) => void perf.on('error', () => resolve('ended')).on('close', () => resolve('ended')),
  );
  const sendCommand = async (command: string) => {
    control.write(`${command}\n`);
    return Promise.race([ended, once(acks, 'data')]);
  };
  if ((await sendCommand('enable')) === 'ended')
    return {
      [`${counted.variant}_top_calls_per_${counted.unit}`]: `perf could not count: ${stderrText.trim() || 'it is not installed'}`,
    };
  const count = await work();
  await sendCommand('disable');
  perf.kill('SIGINT');
  await ended;
  return callsFor(counted, readCalls(stderrText), count);
}
