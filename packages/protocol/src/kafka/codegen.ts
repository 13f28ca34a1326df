import { assert } from '@millrace/common/assert';
import { withPath } from './codec-error.js';
import type { Reader } from './reader.js';
import type { FieldCodec } from './scalars.js';
import type { Writer } from './writer.js';

// Generates straight-line code for the fields of a struct in one version. The function is generated when that version is
// first used:
//
// ```
//    at = 0; const v0 = read0(reader);
//    at = 1; const v1 = read1(reader);
//    return { partition: v0, fetchOffset: v1, logStartOffset: absent2 };
// ```
//
// A loop over the field names would be shorter, but all structs would share it. Its property accesses would be megamorphic
// and each object would be built one property at a time, which dominates the cost of a request with thousands of partitions.

export type Value = Readonly<Record<string, unknown>>;

export interface Step extends FieldCodec {
  readonly name: string;
  readonly fallback: unknown;
}

/** Generates a decoder whose result has every field of `absent`. Fields without a step take their value from `absent`. */
export function generateReader(steps: readonly Step[], absent: Value): (reader: Reader) => Record<string, unknown> {
  const names = Object.keys(absent);
  const stepOf = new Map(steps.map(({ name }, index) => [name, index]));
  const constants = [
    ...steps.map((_, index) => `const read${index} = steps[${index}].read;`),
    ...names.map((name, index) => (stepOf.has(name) ? '' : `const absent${index} = absent.${identifier(name)};`)),
  ];
  const reads = steps.map((_, index) => `at = ${index}; const v${index} = read${index}(reader);`);
  const fields = names.map((name, index) => {
    const step = stepOf.get(name);
    return `${identifier(name)}: ${step === undefined ? `absent${index}` : `v${step}`}`;
  });
  return compileFunction(
    constants,
    `(reader) => { let at = 0; try { ${reads.join('\n')}\nreturn { ${fields.join(', ')} }; } catch (error) { ${rethrow} } }`,
    steps,
    absent,
  );
}

export function generateWriter(steps: readonly Step[]): (writer: Writer, value: Value) => void {
  const constants = steps.map((_, index) => `const { write: write${index}, fallback: absent${index} } = steps[${index}];`);
  const writes = steps.map(({ name }, index) => {
    return `at = ${index}; const v${index} = value.${identifier(name)}; write${index}(writer, v${index} === undefined ? absent${index} : v${index});`;
  });
  return compileFunction(
    constants,
    `(writer, value) => { let at = 0; try { ${writes.join('\n')} } catch (error) { ${rethrow} } }`,
    steps,
  );
}

const rethrow = 'throw under(error, steps[at].name);';

/**
 * Compiles the generated source. It contains no external input, because field names come from the schemas in this
 * repository.
 */
function compileFunction<T>(constants: readonly string[], code: string, steps: readonly Step[], absent: Value = {}): T {
  const factory = new Function('steps', 'absent', 'under', `'use strict'; ${constants.join('\n')}\nreturn ${code};`);
  return factory(steps, absent, withPath);
}

function identifier(name: string): string {
  assert(/^[a-z][A-Za-z0-9]*$/.test(name), () => `invalid schema field name "${name}"`);
  return name;
}
