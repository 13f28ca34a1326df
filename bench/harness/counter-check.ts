import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runChild } from './child.js';
import { countCalls } from './counters.js';
import { type Measurement, parseMeasurement } from './measurement.js';

const secondsMax = 120;

/**
 * Runs the façade scenario under strace and checks the store's system call counter against the trace. Returns the exit
 * code.
 */
export async function checkCounters(facade: string, directory: string): Promise<number> {
  const data = join(directory, 'data');
  const trace = join(directory, 'trace');
  mkdirSync(data, { recursive: true });
  const measurements: (Measurement | string)[] = [];
  const failure = await runChild({
    file: 'strace',
    args: ['-f', '-y', '-o', trace, process.execPath, facade, '--directory', data, '--quick'],
    secondsMax,
    onLine: (line) => measurements.push(parseMeasurement(line)),
  });
  const [measurement] = measurements;
  const outcome =
    failure ??
    (typeof measurement === 'object' ? compare(measurement, readFileSync(trace, 'utf8')) : 'the scenario printed no measurement');
  if (typeof outcome === 'string') {
    console.error(`could not check the counters (strace is required): ${outcome}`);
    return 1;
  }
  for (const line of outcome.lines) console.log(line);
  return outcome.isEqual ? 0 : 1;
}

interface Comparison {
  readonly isEqual: boolean;
  readonly lines: readonly string[];
}

/** Compares the store's own count with the traced io_uring_enter calls plus the reads and writes of its eventfd. */
export function compare({ numbers }: Pick<Measurement, 'numbers'>, trace: string): Comparison | string {
  const { system_calls: counted = Number.NaN, commits = Number.NaN, callbacks = Number.NaN } = numbers;
  const seen = countCalls(trace, numbers['wakeup_descriptor'] ?? -1);
  if (typeof seen === 'string') return seen;
  const { enters, descriptorCalls } = seen;
  const all = [...seen.byName.values()].reduce((sum, count) => sum + count, 0);
  const names = [...seen.byName].sort(([, a], [, b]) => b - a).map(([name, count]) => `${name} ${count}`);
  return {
    isEqual: counted === enters + descriptorCalls,
    lines: [
      `counted by the store: ${counted} system calls in ${commits} journal writes`,
      `seen by strace:       ${enters + descriptorCalls} (${enters} io_uring_enter, ${descriptorCalls} on its eventfd)`,
      `the whole thread:     ${all}, ${(all / commits).toFixed(1)} per journal write, ${callbacks} wake-ups: ${names.join(', ')}`,
      counted === enters + descriptorCalls ? 'equal' : 'NOT equal',
    ],
  };
}
