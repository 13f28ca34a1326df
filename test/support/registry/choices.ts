import { SeededRandom } from '../../../tools/fuzz/mutations.js';

/** Picks one of the options. `place` names the decision within the schema. */
export type Choose = <T>(place: string, options: readonly T[]) => T;

/** Generates two schemas that differ in a few decisions. Two unrelated schemas would almost never be compatible. */
export function similarPair<T>(seed: number, generate: (choose: Choose) => T): [T, T] {
  const random = new SeededRandom(seed);
  const decisions = new Map<string, number>();
  const choose: Choose = (place, options) => {
    const decision = decisions.get(place) ?? random.below(1 << 30);
    decisions.set(place, decision);
    return options[decision % options.length] as (typeof options)[number];
  };
  const first = generate(choose);
  for (;;) {
    for (let count = random.below(3); count >= 0; count--) decisions.delete(random.pick([...decisions.keys()]));
    const second = generate(choose);
    if (JSON.stringify(second) !== JSON.stringify(first)) return seed % 2 === 0 ? [first, second] : [second, first];
  }
}
