// Builds a small JSON value that a schema accepts or rejects, so that the schema registry's error message can show why two JSON
// Schemas are incompatible (compatibility.ts). Values are built as JSON text. The `SchemaBudget` limits the work for one
// comparison, and fails it if that is exceeded.

import type { SchemaBudget } from '@millrace/protocol/schemas/source';
import { admits, type Constraints, resolved, type Schema, type TypeName, typeNames } from './types.js';

const simplest: Record<TypeName, string> = {
  string: '"text"',
  integer: '1',
  number: '1.5',
  boolean: 'true',
  null: 'null',
  array: '[]',
  object: '{}',
};
const lengthMax = 400;
/** Examples only explain a verdict, so they stop well before they could use up the budget. */
const valuesMax = 2000;
const depthMax = 8;

/** Builds JSON values that show an incompatibility. Each method returns `undefined` where no value is obvious. */
export class Examples {
  readonly #budget: SchemaBudget;
  #valueCount = 0;

  constructor(budget: SchemaBudget) {
    this.#budget = budget;
  }

  accepted(schema: Schema, depth = 0): string | undefined {
    const target = resolved(schema);
    if (target === true) return simplest.string;
    if (target === false || target.kind !== 'constraints' || !this.#canBuild(target) || depth > depthMax) return undefined;
    return target.type === 'object' ? this.#object(target, new Map(), depth) : simplest[target.type ?? 'string'];
  }

  rejected(schema: Schema): string | undefined {
    const target = resolved(schema);
    if (typeof target === 'boolean') return target ? undefined : simplest.string;
    const parts = target.kind === 'constraints' ? [target] : target.parts;
    this.#budget.spend(parts.length);
    const excludes = (part: Schema, type: TypeName) =>
      typeof part === 'object' && part.kind === 'constraints' && !admits(part, type);
    const type = typeNames.find((each) => parts.every((part) => excludes(part, each)));
    return type && simplest[type];
  }

  /** An object with the required properties and this one. */
  objectWith(schema: Constraints, name: string, value: string | undefined): string | undefined {
    return value !== undefined && this.#canBuild(schema) ? this.#object(schema, new Map([[name, value]]), 0) : undefined;
  }

  arrayWith(schema: Constraints, item: string | undefined): string | undefined {
    return item !== undefined && this.#canBuild(schema) ? `[${item}]` : undefined;
  }

  #object(schema: Constraints, given: ReadonlyMap<string, string>, depth: number): string | undefined {
    const members = new Map<string, string>();
    for (const name of schema.required) {
      const value = given.get(name) ?? this.accepted(schema.properties.get(name) ?? schema.additionalProperties, depth + 1);
      if (value === undefined || ++this.#valueCount > valuesMax) return undefined;
      members.set(name, value);
    }
    const all = [...new Map([...members, ...given])];
    if (all.reduce((length, [name, value]) => length + name.length + value.length, 0) > lengthMax) return undefined;
    return `{${all.map(([name, value]) => `${JSON.stringify(name)}:${value}`).join()}}`;
  }

  #canBuild({ values, pattern, not, limits, patternProperties, dependencies, prefixItems }: Constraints): boolean {
    const hasOnlyShape = [values, pattern, not].every((each) => each === undefined);
    const otherCount = limits.size + patternProperties.size + dependencies.size + prefixItems.length;
    return hasOnlyShape && otherCount === 0 && ++this.#valueCount <= valuesMax;
  }
}
