import { parseArgs } from 'node:util';
import type { Choice } from './plan.js';
import type { Soak } from './soak/run.js';

export interface Options extends Choice {
  readonly directory: string | undefined;
  readonly json: string | undefined;
  readonly isGate: boolean;
  /** Scenarios count them where they can. */
  readonly wantsSystemCalls: boolean;
  /** Measuring ends by then; undefined: when all is done. */
  readonly budgetSeconds: number | undefined;
  /** Instead of measuring. */
  readonly wantsCounterCheck: boolean;
  /** Instead of measuring. */
  readonly soak: Soak | undefined;
  readonly wantsHelp: boolean;
}

export const help = `Measures the log core beside bare loops that do only the system calls for the same bytes, and a node beside its peers.

usage: npm run bench [-- OPTIONS]
       npm run bench -- compare [BEFORE.json] [AFTER.json] [--json]
       npm run bench -- report [FILE.json]
       npm run bench -- keep [FILE.json]

  --target NAME[,NAME]  only these: a scenario, or one case of it as SCENARIO/CASE; --scenario is the same
  --quick               smaller and fewer laps: to see that it works, not to be quoted
  --spinners MODE       on, off or both (default): cores kept awake while a synced figure is taken
  --directory DIR       where files are written; its filesystem is what is measured (default: beside the build)
  --json FILE           results by bench/results.schema.json, and beside them a page with plots
                        (default: bench/results/latest.json)
  --budget MINUTES      as many cases as fit: what was never taken first, then what was taken longest ago
  --system-calls        count those of each side, too, in a lap of their own
  --gate                exit code 1 if a target is missed; absolute ones have twofold slack
  --check-counters      instead: compares counted system calls with those that strace sees
  --soak                instead: a node under high load; is its memory flat?
  --seconds N           how long that takes (default: 600)
  --rate N              and how many records a second it has (default: as many as one client can send)
  --help                this text

  compare               what got better or worse, and what is noise; exit code 1 if something got worse, 2 if they cannot be
                        compared. With one file or none: the last results against those kept for this hardware.
                        With --json: every metric, as an array
  report                the table again, and the page with plots beside the file
  keep                  its figures become what later runs on this hardware are compared with, beside others kept before:
                        bench/baselines/README.md

example: npm run bench -- --quick --target many-partitions/16,read-warm --spinners off

How to read a result: bench/README.md
`;

/** Fewer intervals tell nothing. */
const soakSecondsMin = 20;
const modes = ['on', 'off', 'both'] as const;

/** An error is a sentence. */
export function parseOptions(args: readonly string[]): Options | string {
  const parsed = parse(args);
  if (typeof parsed === 'string') return parsed;
  const spinners = modes.find((mode) => mode === parsed.spinners);
  if (spinners === undefined) return `--spinners is one of ${modes.join(', ')}, not "${parsed.spinners}"`;
  const budgetSeconds = parsed.budget === undefined ? undefined : Number(parsed.budget) * 60;
  if (budgetSeconds !== undefined && !(budgetSeconds > 0)) return '--budget is a number of minutes';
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
  if (!(Number.isInteger(seconds) && seconds >= soakSecondsMin)) return `--seconds is a count, at least ${soakSecondsMin}`;
  const rate = parsed.rate === undefined ? undefined : Number(parsed.rate);
  const isRate = rate === undefined || (Number.isInteger(rate) && rate > 0);
  return isRate ? { seconds, rate } : '--rate is a count of records a second';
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
