import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import type { HostSetup } from './host-setup.js';
import { commandIn } from './node.js';
import type { CaseSelection } from './plan.js';

export interface Options extends CaseSelection {
  readonly isQuick: boolean;
  readonly directory: string | undefined;
  readonly json: string | undefined;
  readonly failsOnMiss: boolean;
  /** Scenarios count system calls where they can. */
  readonly wantsSystemCalls: boolean;
  /** Time budget for measuring, or `undefined` to run all selected cases. */
  readonly budgetSeconds: number | undefined;
  /** Absolute path of another built checkout to compare this build with. */
  readonly against: string | undefined;
  readonly wantsHelp: boolean;
  /** `npm run qualify` sets this. It has no command-line option. */
  readonly host?: HostSetup;
}

export const help = `Benchmarks a node against Apache Kafka and other servers, or against another build.

usage: npm run bench [-- OPTIONS]
       npm run bench -- compare [BEFORE.json] [AFTER.json] [--json]
       npm run bench -- report [FILE.json]
       npm run bench -- save-baseline [FILE.json]

  --scenario NAME[,NAME]    run only these scenarios, or single cases as SCENARIO/CASE
  --quick                   fewer and shorter runs: a smoke test whose numbers should not be quoted
  --against DIR             compare this build with the build in another checkout, in about 15 minutes. Exit code 1 if
                            a figure is over 15 % worse in both orders, or else 3 if one is missing or too noisy to tell
  --keep-cores-awake MODE   on, off or both (default): keep CPU cores out of idle states while measuring synced writes
  --directory DIR           where data files go; its filesystem is the one measured (default: next to the build)
  --json FILE               results file (default: bench/results/latest.json)
  --time-budget MINUTES     run as many cases as fit: never measured first, then least recently measured
  --count-syscalls          also count the system calls of each server, in an extra run (requires perf)
  --fail-on-miss            exit with code 1 if a goal is missed
  --help                    show this text

  compare                   show what got better or worse and what is noise. Exit code 1 if something got worse, 2 if the
                            results are not comparable. With one file or none, compare that file or the latest results with
                            the baseline for this hardware. With --json, print every metric as an array
  report                    print the table again
  save-baseline             merge a summary of the results into the baseline for this hardware

example: npm run bench -- --quick --scenario http-endpoints

How to read the results: bench/README.md
`;

const modes = ['on', 'off', 'both'] as const;

/** Parses the command line. Returns an error message if it is invalid. */
export function parseOptions(args: readonly string[]): Options | string {
  const parsed = parse(args);
  if (typeof parsed === 'string') return parsed;
  const { directory, json, 'keep-cores-awake': mode, 'time-budget': minutes } = parsed;
  const coresAwake = modes.find((known) => known === mode);
  if (coresAwake === undefined) return `--keep-cores-awake must be one of ${modes.join(', ')}, not "${mode}"`;
  const budgetSeconds = minutes === undefined ? undefined : Number(minutes) * 60;
  if (budgetSeconds !== undefined && !(budgetSeconds > 0)) return '--time-budget must be a positive number of minutes';
  const against = parsed.against === undefined ? undefined : resolve(parsed.against);
  if (against !== undefined && !existsSync(against)) return `${against} does not exist: --against takes a built checkout`;
  if (against !== undefined && !existsSync(commandIn(against))) return `${against} has no build: run "npm run build" there`;
  return {
    names: parsed.scenario.flatMap((names) => names.split(',')),
    ...{ coresAwake, directory, json, budgetSeconds, against },
    isQuick: parsed.quick,
    failsOnMiss: parsed['fail-on-miss'],
    wantsSystemCalls: parsed['count-syscalls'],
    wantsHelp: parsed.help,
  };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        scenario: { type: 'string', multiple: true, default: [] },
        quick: { type: 'boolean', default: false },
        against: { type: 'string' },
        'keep-cores-awake': { type: 'string', default: 'both' },
        directory: { type: 'string' },
        json: { type: 'string' },
        'time-budget': { type: 'string' },
        'count-syscalls': { type: 'boolean', default: false },
        'fail-on-miss': { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    }).values;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
