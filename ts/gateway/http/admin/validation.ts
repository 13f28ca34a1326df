import { isObject } from '@millrace/common/json';
import { suggestion } from '@millrace/common/nearest';
import type { JsonSchema } from '@millrace/protocol/admin/operations/schema';
import { matches, type Schema } from '../../../rpc/schema.js';
import { unknownField } from '../body.js';

const isValid = (schema: JsonSchema, value: unknown): boolean => matches(schema as Schema<unknown>, value);

/**
 * Describes the first part of `value` that does not match the schema, if any. `path` is the value's place in the request. The
 * work is linear in the size of the value, and the message is short and quotes no value.
 */
export function findProblem(schema: JsonSchema, value: unknown, path = ''): string | undefined {
  if (isValid(schema, value)) return undefined;
  const { properties, required = [], additionalProperties, items, enum: choices = [] } = schema;
  const pathTo = (name: string) => `${path}${path && '.'}${name.slice(0, 100)}`;
  if (items !== undefined && Array.isArray(value) && value.length > 0) {
    const index = value.findIndex((item) => !isValid(items, item));
    return findProblem(items, value[index], `${path}[${index}]`);
  }
  if (additionalProperties && isObject(value)) {
    const name = Object.keys(value).find((each) => !isValid(additionalProperties, value[each])) ?? '';
    return findProblem(additionalProperties, value[name], pathTo(name));
  }
  if (properties !== undefined && isObject(value)) {
    const unknown = unknownField(value, Object.keys(properties));
    if (unknown !== undefined) {
      // A client may have put the password where a name belongs.
      const hasPassword = Object.values(properties).some(({ format }) => format === 'password');
      const field = hasPassword ? `in ${path || 'the body'}` : pathTo(unknown);
      return `unknown field ${field}; the fields are ${Object.keys(properties).join(', ') || 'none'}`;
    }
    for (const [name, field] of Object.entries(properties)) {
      const problem = name in value ? findProblem(field, value[name], pathTo(name)) : undefined;
      if (problem !== undefined) return problem;
      if (!(name in value) && required.includes(name)) return `${pathTo(name)} is missing; it must be ${expected(field)}`;
    }
  }
  return `${path || 'the body'} must be ${expected(schema)}${typeof value === 'string' ? suggestion(value, choices) : ''}`;
}

/** Completes the sentence "x must be …". */
function expected(given: JsonSchema): string {
  // Converting to JSON gives the documented schema of a value that is `checkedByHandler`.
  const documented: JsonSchema = JSON.parse(JSON.stringify(given));
  const {
    type,
    enum: choices,
    anyOf,
    required,
    minItems,
    minLength,
    maxLength,
    minimum,
    maximum,
    pattern,
    description,
  } = documented;
  if (choices !== undefined) return `one of ${choices.join(', ')}`;
  if (anyOf !== undefined) return anyOf.map(expected).join(', or ');
  if (pattern !== undefined && description !== undefined) return `valid: ${description}`;
  const boundText = (bound: number) =>
    Math.abs(bound) < Number.MAX_SAFE_INTEGER ? bound : bound < 0 ? '-(2^53 - 1)' : '2^53 - 1';
  const range = minimum === undefined ? '' : ` from ${boundText(minimum)} to ${boundText(maximum ?? Number.MAX_SAFE_INTEGER)}`;
  const texts: Readonly<Record<string, string>> = {
    object: required === undefined ? 'an object' : `an object with ${required.join(', ')}`,
    array: minItems === undefined ? 'an array' : 'an array that is not empty',
    string: minLength
      ? 'a string that is not empty'
      : maxLength === undefined
        ? 'a string'
        : `a string of at most ${maxLength} characters`,
    integer: `an integer${range}`,
    number: `a number${range}`,
    boolean: 'true or false',
  };
  return texts[String([type].flat()[0])] ?? 'given';
}
