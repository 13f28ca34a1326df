import { loadavg } from 'node:os';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { HostSetup } from './host-setup.js';
import type { CoresAwake, Fields } from './measurement.js';

/** The arguments that the runner passes to a scenario program. */
export interface ScenarioContext {
  /** Scratch directory, which the runner removes. */
  readonly directory: string;
  /** The scenario to run, when several share a program. */
  readonly scenario: string;
  readonly case: string;
  readonly isQuick: boolean;
  /** Path of the native load generator. */
  readonly native: string;
  /** Persistent directory for peer software that was built or downloaded. */
  readonly cache: string;
  /** Whether to count system calls. That takes an extra run, because counting has overhead. */
  readonly countsSystemCalls: boolean;
  /** The cores-awake modes in which to measure synced writes. */
  readonly coresAwake: readonly CoresAwake[];
  /** The other checkout, when two builds are compared. */
  readonly against: string | undefined;
  /** The values of `--topic-config`, when `drive` is run by hand. */
  readonly topicConfigs: Readonly<Record<string, string>>;
  /** Present under `npm run qualify`, which fits the brokers to the host. */
  readonly host: HostSetup | undefined;
}

/** Further arguments for a program that is run by hand. */
interface ManualArguments<Own> {
  /** The values of the options that only this program has. */
  readonly own: Own;
  /** The arguments after `--`, which are meant for `millrace start`. */
  readonly nodeOptions: readonly string[];
}

/** `ownDefaults` names the program's own options. Only a program that has some accepts options for the node. */
export function parseScenarioContext<Own extends Readonly<Record<string, string>>>(
  ownDefaults?: Own,
): ScenarioContext & ManualArguments<Own> {
  const ownOptions = Object.keys(ownDefaults ?? {}).map((name) => [name, { type: 'string' }] as const);
  const { values, positionals } = parseArgs({
    allowPositionals: ownDefaults !== undefined,
    options: {
      ...(Object.fromEntries(ownOptions) as object),
      directory: { type: 'string' },
      scenario: { type: 'string', default: '' },
      case: { type: 'string', default: '' },
      quick: { type: 'boolean', default: false },
      native: { type: 'string', default: '' },
      cache: { type: 'string', default: '' },
      'count-syscalls': { type: 'boolean', default: false },
      'keep-cores-awake': { type: 'string', default: 'both' },
      against: { type: 'string' },
      host: { type: 'string' },
      'topic-config': { type: 'string', multiple: true, default: [] },
    },
  });
  const { directory, scenario, case: caseName, quick: isQuick, native, cache, against } = values;
  if (directory === undefined) throw new Error('--directory is required: it sets where files are written');
  const countsSystemCalls = values['count-syscalls'];
  const topicConfigs = Object.fromEntries(values['topic-config'].map((config) => config.split(/=(.*)/)));
  return {
    directory,
    scenario,
    case: caseName,
    isQuick,
    native,
    cache: resolve(cache),
    countsSystemCalls,
    coresAwake: modesOf(values['keep-cores-awake']),
    against,
    topicConfigs,
    host: values.host === undefined ? undefined : (JSON.parse(values.host) as HostSetup),
    own: { ...(ownDefaults as Own), ...values },
    nodeOptions: positionals,
  };
}

function modesOf(mode: string): readonly CoresAwake[] {
  if (mode === 'both') return ['off', 'on'];
  return [mode === 'on' ? 'on' : 'off'];
}

/** Prints a measurement, with the current load average, in the format that bench/harness/measurement.ts parses. */
export function printMeasurement(scenario: string, caseName: string, fields: Fields): void {
  console.log(JSON.stringify({ scenario, case: caseName, load: loadavg()[0], ...fields }));
}

/** Reports, for every expected cores-awake mode, that a dependency of a synced measurement is missing. */
export function printMissingDependency(context: ScenarioContext, scenario: string, unavailable: string): void {
  for (const coresAwake of context.coresAwake) printMeasurement(scenario, context.case, { coresAwake, unavailable });
}

/** Returns the number of runs. A quick run is only a smoke test and has one. */
export function runCountOf({ isQuick }: ScenarioContext, fullCount = 3): number {
  return isQuick ? 1 : fullCount;
}

export function sleep(ms: number): Promise<void> {
  return new Promise((wake) => {
    setTimeout(wake, ms);
  });
}
