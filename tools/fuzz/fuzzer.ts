import { mutated, SeededRandom } from './mutations.ts';

// A mutation fuzzer. Each input is a small change to one in the corpus, and joins the corpus if the target shows a new
// behaviour. The target's own description of its behaviour replaces compiler-measured coverage.

export interface FuzzTarget {
  readonly seeds: readonly Uint8Array[];
  /** Runs one input and returns a short description of the outcome. Any exception is a finding. */
  feed(input: Uint8Array): string;
  /** An optional mutation that knows the input format. */
  mutate?(input: Uint8Array, random: SeededRandom): Uint8Array;
}

export interface FuzzLimits {
  readonly seed: number;
  readonly inputsMax: number;
  /** Polled periodically to stop the run. */
  readonly isOver?: () => boolean;
}

interface Finding {
  readonly input: Uint8Array;
  readonly reason: unknown;
}

export interface FuzzOutcome {
  readonly run: number;
  /** The number of distinct behaviours seen. */
  readonly behaviours: number;
  readonly finding: Finding | undefined;
}

const corpusSizeMax = 20_000;
const inputsBetweenChecks = 256;

/** Runs all seeds and then mutated inputs, until a limit or the first finding. */
export function fuzz(target: FuzzTarget, { seed, inputsMax, isOver = () => false }: FuzzLimits): FuzzOutcome {
  const random = new SeededRandom(seed);
  const corpus: Uint8Array[] = [];
  const seen = new Set<string>();
  let run = 0;
  const feed = (input: Uint8Array): Finding | undefined => {
    run += 1;
    try {
      const behaviour = target.feed(input);
      if (seen.has(behaviour) && run > target.seeds.length) return undefined;
      seen.add(behaviour);
      if (corpus.length < corpusSizeMax) corpus.push(input);
      return undefined;
    } catch (reason) {
      return { input, reason };
    }
  };
  const next = (): Uint8Array => {
    const seeded = target.seeds[run];
    if (seeded !== undefined) return seeded;
    const input = random.pick(corpus);
    const mutation = random.below(4) === 0 ? target.mutate?.(input, random) : undefined;
    return mutation ?? mutated(input, random.pick(corpus), random);
  };
  let finding: Finding | undefined;
  while (finding === undefined && run < inputsMax && !(run % inputsBetweenChecks === 0 && isOver())) finding = feed(next());
  return { run, behaviours: seen.size, finding };
}
