import { invalidSchema, type SchemaBudget } from '@millrace/protocol/schemas/source';
import { RE2JS } from 're2js';

/** RE2 rejects patterns whose nested counts, such as `{10}`, multiply to more than this. */
const repetitionsMax = 1000;

/** Matches property names against `patternProperties`, with an engine that takes linear time. */
export class Patterns {
  readonly #compiled = new Map<string, RE2JS>();
  readonly #budget: SchemaBudget;

  constructor(budget: SchemaBudget) {
    this.#budget = budget;
  }

  matches(pattern: string, name: string): boolean {
    const compiled = this.#compiled.get(pattern) ?? this.#compile(pattern);
    this.#budget.spend(10 + compiled.programSize() * (name.length + 1));
    return compiled.matcher(name).find();
  }

  #compile(pattern: string): RE2JS {
    // Patterns come from clients. Compiling expands counts such as `{10}`, so the estimated cost is charged before it starts.
    const counts = [...pattern.matchAll(/\{(\d+)(?:,(\d*))?\}/g)].map(([, least, most]) => Number(most || least) + 1);
    const repetitions = counts.reduce((product, count) => Math.min(product * count, repetitionsMax), 1);
    this.#budget.spend(pattern.length * (300 + 10 * repetitions));
    try {
      // JSON Schema has no inline flags, and folding the case of a wide range is slow.
      if (/\(\?[a-zU-]/.test(pattern)) throw new Error('inline flags');
      const compiled = RE2JS.compile(RE2JS.translateRegExp(pattern));
      this.#compiled.set(pattern, compiled);
      return compiled;
    } catch {
      throw invalidSchema(`the pattern "${pattern}" cannot be checked; write it without lookaround, backreferences and flags`);
    }
  }
}
