import type { Budget } from '../budget.js';
import { type Json, JsonNumber } from '../json.js';
import type { AvroType, Field } from './types.js';

/** Whether a reader can fill in the field when the data lacks it. */
export function hasValidDefault({ type, attributes }: Field, budget: Budget): boolean {
  return isValueOf(type, attributes.get('default'), budget);
}

function isValueOf(type: AvroType, value: Json | undefined, budget: Budget): boolean {
  const fits = (inner: AvroType, part: Json | undefined) => budget.nested(() => isValueOf(inner, part, budget));
  switch (type.kind) {
    case 'null':
      return value === null;
    case 'boolean':
      return typeof value === 'boolean';
    case 'int':
    case 'long':
      return value instanceof JsonNumber && Number.isInteger(value.value);
    case 'float':
    case 'double':
      return value instanceof JsonNumber || value === 'NaN' || value === 'Infinity' || value === '-Infinity';
    case 'enum':
      return typeof value === 'string' && type.symbols.has(value);
    case 'union':
      return type.branches.some((branch) => fits(branch, value));
    case 'array':
      return Array.isArray(value) && value.every((item) => fits(type.element, item));
    case 'map':
      return value instanceof Map && every(value.values(), (item) => fits(type.element, item));
    case 'record':
      return (
        value instanceof Map &&
        every(type.fields.values(), (field) =>
          fits(field.type, value.has(field.name) ? value.get(field.name) : field.attributes.get('default')),
        )
      );
    default:
      return typeof value === 'string';
  }
}

/** Avoids a copy of the items, which the budget would not count. */
function every<T>(items: Iterable<T>, isValid: (item: T) => boolean): boolean {
  for (const item of items) if (!isValid(item)) return false;
  return true;
}
