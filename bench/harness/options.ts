import { parseArgs } from 'node:util';
import type { Soak } from '../soak/run.js';
import type { CaseSelection } from './plan.js';

export interface Options extends CaseSelection {
  readonly directory: string | undefined;
  readonly json: string | undefined;
  readonly isGate: boolean;
  /** Scenarios count system calls where they can. */
  readonly wantsSystemCalls: boolean;
  /** Time budget for measuring, or `undefined` to run all selected cases. */
  readonly budgetSeconds: number | undefined;
  /** Check the system call counters instead of benchmarking. */
  readonly wantsCounterCheck: boolean;
  /** Run a soak test instead of benchmarking. */
  readonly soak: Soak | undefined;
  readonly wantsHelp: boolean;
}

export const help = `Benchmarks the storage engine against bare loops that make only the system calls for the same bytes, and a node against its peers.

usage: npm run bench [-- OPTIONS]
       npm run bench -- compare [BEFORE.json] [AFTER.json] [--json]
       npm run bench -- report [FILE.json]
       npm run bench -- keep [FILE.json]

  --target NAME[,NAME]  run only these scenarios, or single cases as SCENARIO/CASE; --scenario is an alias
  --quick               fewer and shorter runs: a smoke test whose numbers should not be quoted
  --spinners MODE       on, off or both (default): keep the cores awake while measuring synced writes
  --directory DIR       where data files go; its filesystem is the one measured (default: next to the build)
  --json FILE           results file (see bench/report/results.schema.json); an HTML report is written next to it
                        (default: bench/results/latest.json)
  --budget MINUTES      run as many cases as fit: never measured first, then least recently measured
  --system-calls        also count the system calls of each variant, in an extra run
  --gate                exit with code 1 if a target is missed; absolute targets have twofold slack
  --check-counters      instead of benchmarking, check the system call counters against strace
  --soak                instead of benchmarking, check that a node's memory stays flat under high load
  --seconds N           duration of the soak test (default: 600)
  --rate N              records per second in the soak test (default: as many as one client can send)
  --help                show this text

  compare               show what got better or worse and what is noise. Exit code 1 if something got worse, 2 if the results
                        are not comparable. With one file or none, compare that file or the latest results with the baseline
                        for this hardware. With --json, print every metric as an array
  report                print the table again and write the HTML report next to the file
  keep                  merge the measurements into the baseline for this hardware: see bench/baselines/README.md

example: npm run bench -- --quick --target many-partitions/16,read-warm --spinners off

How to read the results: bench/README.md
`;

/** A shorter soak test has too few sampling intervals to show a trend. */
const soakSecondsMin = 20;
const modes = ['on', 'off', 'both'] as const;

/** Parses the command line. Returns an error message if it is invalid. */
export function parseOptions(args: readonly string[]): Options | string {
  const parsed = parse(args);
  if (typeof parsed === 'string') return parsed;
  const spinners = modes.find((mode) => mode === parsed.spinners);
  if (spinners === undefined) return `--spinners must be one of ${modes.join(', ')}, not "${parsed.spinners}"`;
  const budgetSeconds = parsed.budget === undefined ? undefined : Number(parsed.budget) * 60;
  if (budgetSeconds !== undefined && !(budgetSeconds > 0)) return '--budget must be a positive number of minutes';
  const soak = soakOf(parsed);
  if (typeof soak === 'string') return soak;
  const { directory, json, quick: isQuick, gate: isGate, help: wantsHelp } = parsed;
  const { 'check-counters': wantsCounterCheck, 'system-calls': wantsSystemCalls } = parsed;
  return {
    targets: [...parsed.target, ...parsed.scenario].flatMap((names) => names.split(',')),
    ...{ spinners, isQuick, isGate, wantsSystemCalls, wantsCounterCheck, wantsHelp },
    ...{ directory, json, budgetSeconds, soak: parsed.soak ? soak : undefined },
  };
}

function soakOf(parsed: { readonly seconds: string; readonly rate: string | undefined }): Soak | string {
  const seconds = Number(parsed.seconds);
  if (!(Number.isInteger(seconds) && seconds >= soakSecondsMin))
    return `--seconds must be an integer of at least ${soakSecondsMin}`;
  const rate = parsed.rate === undefined ? undefined : Number(parsed.rate);
  const isRate = rate === undefined || (Number.isInteger(rate) && rate > 0);
  return isRate ? { seconds, rate } : '--rate must be a positive integer (records per second)';
}

function parse(args: readonly string[]) {
  try {
    const { values } = parseArgs({
      args: [...args],
      options: {
        target: { type: 'string', multiple: true, default: [] },
        scenario: { type: 'string', multiple: true, default: [] },
        quick: { type: 'boolean', default: false },
        spinners: { type: 'string', default: 'both' },
        directory: { type: 'string' },
        json: { type: 'string' },
        budget: { type: 'string' },
        'system-calls': { type: 'boolean', default: false },
        gate: { type: 'boolean', default: false },
        'check-counters': { type: 'boolean', default: false },
        soak: { type: 'boolean', default: false },
        seconds: { type: 'string', default: '600' },
        rate: { type: 'string' },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
    const { directory, json, budget, rate } = values;
    return { ...values, directory, json, budget, rate };
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
