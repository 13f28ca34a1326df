// What the schema registry needs from each schema language (Avro, JSON Schema and Protobuf), and a helper for comparing recursive
// types. Schemas come from clients, so all work is counted against a `SchemaBudget`, which throws once a schema costs too much.

import type { SchemaBudget, SchemaSource } from '@millrace/protocol/schemas/source';

/** One reason why a reader's schema cannot read what was written with a writer's schema. */
export interface Incompatibility {
  /** The rule's name in Apache Avro or in Confluent's registry. */
  readonly rule: string;
  /** The field, or an empty string for the schema as a whole. */
  readonly path: string;
  readonly description: string;
  /** JSON that the writer's schema accepts and the reader's rejects. */
  readonly example?: string | undefined;
}

export interface CanonicalTexts {
  /** The schema without differences in layout. */
  readonly text: string;
  /** The schema without differences in order either, where order has no meaning. */
  readonly normalized: string;
}

/** A schema language. Both functions are pure, and throw an `InvalidSchemaError` for a schema that is invalid or over budget. */
export interface Format {
  canonicalize(source: SchemaSource, budget: SchemaBudget): CanonicalTexts;
  compare(reader: SchemaSource, writer: SchemaSource, budget: SchemaBudget, isLenient?: boolean): readonly Incompatibility[];
}

/** A rejection lists at most this many reasons. */
export const incompatibilitiesMax = 10;

interface Comparison {
  /** Undefined while the comparison runs. */
  found: readonly Incompatibility[] | undefined;
  isAssumedCompatible: boolean;
}

/**
 * Remembers the result for each pair of types. A pair that is met again inside itself is assumed to be compatible, which ends the
 * recursion. If that proves wrong, the pairs that were found compatible meanwhile are forgotten.
 */
export class ComparedPairs<T> {
  readonly #results = new Map<T, Map<T, Comparison>>();
  readonly #compatible: (readonly [reader: T, writer: T])[] = [];
  readonly #budget: SchemaBudget;

  constructor(budget: SchemaBudget) {
    this.#budget = budget;
  }

  resultOf(reader: T, writer: T, compare: () => readonly Incompatibility[]): readonly Incompatibility[] {
    const byWriter = this.#results.get(reader) ?? new Map<T, Comparison>();
    const known = byWriter.get(writer);
    this.#budget.spend(known === undefined ? 20 : 2 + (known.found?.length ?? 0));
    if (known !== undefined) {
      known.isAssumedCompatible = known.found === undefined;
      return known.found ?? [];
    }
    const comparison: Comparison = { found: undefined, isAssumedCompatible: false };
    this.#results.set(reader, byWriter.set(writer, comparison));
    const start = this.#compatible.length;
    const found = [...new Set(this.#budget.nested(compare))].slice(0, incompatibilitiesMax);
    comparison.found = found;
    if (found.length === 0) this.#compatible.push([reader, writer]);
    else if (comparison.isAssumedCompatible)
      for (const [read, written] of this.#compatible.splice(start)) this.#results.get(read)?.delete(written);
    return found;
  }
}
