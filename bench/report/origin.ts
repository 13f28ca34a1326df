import type { Machine, Origin } from '../harness/machine.js';
import type { Result, Results } from './results.js';

/**
 * Returns the session that produced a measurement. A measurement merged into a baseline carries its own origin; any other
 * takes that of its results file.
 */
export function originOf({ origin, numbers }: Result, machine: Machine): Origin {
  if (origin !== undefined) return origin;
  const { date, commit, kernel, node, loadBefore } = machine;
  return { date, commit, kernel, node, load: numbers['load'] ?? loadBefore };
}

/** Lists the sessions that contributed to the results, oldest first, each with its number of measurements. */
export function originsOf({ figures, machine }: Results): readonly { readonly origin: Origin; readonly count: number }[] {
  const byDate = new Map<string, Origin[]>();
  for (const measurement of figures) {
    const origin = originOf(measurement, machine);
    byDate.set(origin.date, [...(byDate.get(origin.date) ?? []), origin]);
  }
  const sessions = [...byDate.values()].flatMap(([origin, ...others]) =>
    origin === undefined ? [] : [{ origin, count: others.length + 1 }],
  );
  return sessions.toSorted((a, b) => a.origin.date.localeCompare(b.origin.date));
}

export function describeOrigin({ date, commit, load }: Origin): string {
  return `${date.slice(0, 10)} at ${commit.slice(0, 7)} under load ${load.toFixed(1)}`;
}
