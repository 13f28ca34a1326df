import { loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import type { Fields, Spinners } from './measurement.js';

/** The arguments that the runner passes to a scenario program. */
export interface ScenarioContext {
  /** Scratch directory, which the runner removes. */
  readonly directory: string;
  /** The scenario to run, when several share a program. */
  readonly scenario: string;
  readonly case: string;
  readonly isQuick: boolean;
  /** Path of the native benchmark program, which contains the load generator. */
  readonly native: string;
  /** Persistent directory for peer software that was built or downloaded. */
  readonly cache: string;
  /** Whether to count system calls. That takes an extra run, because counting has overhead. */
  readonly countsSystemCalls: boolean;
  /** The spinner modes in which to measure synced writes. */
  readonly spinners: readonly Spinners[];
}

export function parseScenarioContext(): ScenarioContext {
  const { values } = parseArgs({
    options: {
      directory: { type: 'string' },
      scenario: { type: 'string', default: '' },
      case: { type: 'string', default: '' },
      quick: { type: 'boolean', default: false },
      native: { type: 'string', default: '' },
      cache: { type: 'string', default: '' },
      'system-calls': { type: 'boolean', default: false },
      spinners: { type: 'string', default: 'both' },
    },
  });
  const { directory, scenario, case: caseName, quick: isQuick, native, cache, spinners } = values;
  if (directory === undefined) throw new Error('--directory is required: it sets where files are written');
  const countsSystemCalls = values['system-calls'];
  return { directory, scenario, case: caseName, isQuick, native, cache, countsSystemCalls, spinners: spinnersOf(spinners) };
}

function spinnersOf(mode: string): readonly Spinners[] {
  if (mode === 'both') return ['off', 'on'];
  return [mode === 'on' ? 'on' : 'off'];
}

/** Prints a measurement, with the current load average, in the format that bench/harness/measurement.ts parses. */
export function printMeasurement(scenario: string, caseName: string, fields: Fields): void {
  console.log(JSON.stringify({ scenario, case: caseName, load: loadavg()[0], ...fields }));
}

/** Reports, for every expected spinner mode, that a dependency of a synced measurement is missing. */
export function printMissingDependency(context: ScenarioContext, scenario: string, lacks: string): void {
  for (const spinners of context.spinners) printMeasurement(scenario, context.case, { spinners, lacks });
}

/** Returns the number of runs. A quick run is only a smoke test and has one. */
export function runCountOf({ isQuick }: ScenarioContext, fullCount = 3): number {
  return isQuick ? 1 : fullCount;
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}
