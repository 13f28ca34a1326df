import { createHash } from 'node:crypto';
import type { Mutant } from './table.ts';

/** Selects the mutants whose name contains one of the targets, or all if none is given, in an order determined by the seed. */
export function chooseMutants(
  table: readonly Mutant[],
  { seed, targets }: { readonly seed: string; readonly targets: readonly string[] },
): readonly Mutant[] {
  const selected = table.filter(({ name }) => targets.length === 0 || targets.some((target) => name.includes(target)));
  return [...selected].sort((one, other) => (rank(seed, one) < rank(seed, other) ? -1 : 1));
}

function rank(seed: string, { name }: Mutant): string {
  return createHash('sha256').update(`${seed}/${name}`).digest('hex');
}
