import type { Origin } from '../harness/machine.js';
import { disturbanceWarning } from '../harness/meters/disturbance.js';
import { nameOf } from './compare.js';
import { originOf } from './origin.js';
import type { Result, Results } from './results.js';

/** The updated baseline, and which of the new measurements were accepted or rejected. */
interface BaselineUpdate {
  readonly results: Results;
  readonly accepted: readonly string[];
  /** Names of the measurements that are unfit for the baseline, grouped by reason. */
  readonly rejected: ReadonlyMap<string, readonly string[]>;
}

/**
 * Merges new measurements into the baseline: each replaces the entry of the same name or is added. The full suite takes
 * hours, so a baseline can be built from several partial sessions.
 */
export function updateBaseline(
  baseline: Results | undefined,
  { isQuick, machine, figures, formatVersion }: Results,
): BaselineUpdate {
  const [accepted, rejected] = [new Map<string, Result>(), new Map<string, string[]>()];
  const before = (baseline?.figures ?? []).map((figure) => withOrigin(figure, baseline?.machine ?? machine));
  for (const figure of figures.map((one) => withOrigin(one, machine))) {
    const name = nameOf(figure);
    const other = before.find((one) => nameOf(one) === name);
    const reason = isQuick ? 'a quick run is only a smoke test' : rejectionReason(figure, other);
    if (reason === undefined) accepted.set(name, figure);
    else rejected.set(reason, [...(rejected.get(reason) ?? []), name]);
  }
  const names = new Set(before.map(nameOf));
  const all = [
    ...before.map((figure) => accepted.get(nameOf(figure)) ?? figure),
    ...[...accepted.values()].filter((figure) => !names.has(nameOf(figure))),
  ];
  const results = { formatVersion, isQuick: false, machine, figures: byScenario(all) };
  return { results, accepted: [...accepted.keys()], rejected };
}

type ResultWithOrigin = Result & { readonly origin: Origin };

function withOrigin(figure: Result, machine: Results['machine']): ResultWithOrigin {
  return { ...figure, origin: originOf(figure, machine) };
}

function rejectionReason({ verdict, origin, taken }: ResultWithOrigin, before: Result | undefined): string | undefined {
  if (verdict === 'absent') return 'the case produced no measurement';
  if (!/^[0-9a-f]{40}$/.test(origin.commit)) return 'not reproducible: it was measured with uncommitted changes';
  if (disturbanceWarning(taken) !== undefined) return 'other load used more than 10 % of the machine during the measurement';
  const hadPeer = before !== undefined && before.verdict !== 'no peer';
  return verdict === 'no peer' && hadPeer ? 'it lacks the peer that the baseline entry has' : undefined;
}

/** Groups measurements by scenario, so that a case added later appears next to the others of its scenario. */
function byScenario(figures: readonly Result[]): readonly Result[] {
  const order = [...new Set(figures.map(({ scenario }) => scenario))];
  return figures.toSorted((a, b) => order.indexOf(a.scenario) - order.indexOf(b.scenario));
}
