// Decides for the schema registry whether data that was written with one Avro schema (the *writer*) can be read with another (the
// *reader*). An empty result means compatible. Schemas come from clients, so the `SchemaBudget` counts the work, and throws if
// there is too much.
//
// It follows the schema resolution rules of the Avro specification. test/conformance/avro-compatibility.test.ts compares the
// verdicts with those of Apache Avro.

import {
  type AvroEnum,
  type AvroField,
  type AvroRecord,
  type AvroType,
  isPromotable,
  nameOf,
} from '@millrace/protocol/schemas/avro';
import { type Json, JsonNumber } from '@millrace/protocol/schemas/json';
import { childPath, type SchemaBudget } from '@millrace/protocol/schemas/source';
import { ComparedPairs, type Incompatibility } from '../format.js';

/** Whether a reader can fill in the field when the data lacks it. */
function hasValidDefault({ type, attributes }: AvroField, budget: SchemaBudget): boolean {
  return isValueOf(type, attributes.get('default'), budget);
}

function isValueOf(type: AvroType, value: Json | undefined, budget: SchemaBudget): boolean {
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
      return typeof value === 'string' && type.indexes.has(value);
    case 'union':
      return type.branches.some((branch) => fits(branch, value));
    case 'array':
      return Array.isArray(value) && value.every((item) => fits(type.element, item));
    case 'map':
      return value instanceof Map && value.values().every((item) => fits(type.element, item));
    case 'record':
      return (
        value instanceof Map &&
        type.fields
          .values()
          .every((field) => fits(field.type, value.has(field.name) ? value.get(field.name) : field.attributes.get('default')))
      );
    default:
      return typeof value === 'string';
  }
}

type Found = readonly Incompatibility[];

function kindsMatch(reader: AvroType, writer: AvroType): boolean {
  return reader.kind === writer.kind || isPromotable(writer, reader);
}

function namesMatch(reader: AvroType, writer: AvroType): boolean {
  return !('name' in reader && 'name' in writer) || reader.name === writer.name || reader.aliases.has(writer.fullName);
}

export class AvroComparison {
  readonly #budget: SchemaBudget;
  readonly #pairs: ComparedPairs<AvroType>;

  constructor(budget: SchemaBudget) {
    this.#budget = budget;
    this.#pairs = new ComparedPairs(budget);
  }

  compare(reader: AvroType, writer: AvroType, path: string): Found {
    return this.#pairs.resultOf(reader, writer, () => this.#types(reader, writer, path));
  }

  #types(reader: AvroType, writer: AvroType, path: string): Found {
    if (writer.kind === 'union') return writer.branches.flatMap((branch) => this.compare(reader, branch, path));
    if (reader.kind === 'union') return this.#union(reader.branches, writer, path);
    const broken = (rule: string, description: string) => [{ rule, path, description }];
    if (!kindsMatch(reader, writer)) return broken('TYPE_MISMATCH', `${writer.kind} cannot be read as ${reader.kind}`);
    if (!namesMatch(reader, writer))
      return broken('NAME_MISMATCH', `${nameOf(writer)} cannot be read as ${nameOf(reader)}; keep the name, or add an alias`);
    if ('element' in reader && 'element' in writer) return this.compare(reader.element, writer.element, `${path}[]`);
    if (reader.kind === 'fixed' && writer.kind === 'fixed' && reader.size !== writer.size)
      return broken('FIXED_SIZE_MISMATCH', `${writer.size} bytes cannot be read as ${reader.size} bytes`);
    if (reader.kind === 'enum' && writer.kind === 'enum') return this.#enum(reader, writer, path);
    if (reader.kind === 'record' && writer.kind === 'record')
      return [...reader.fields.values()].flatMap((field) => this.#field(field, writer, childPath(path, field.name)));
    return [];
  }

  /** If a branch has the right name but the wrong contents, its own problems say more than "no branch matches". */
  #union(branches: readonly AvroType[], writer: AvroType, path: string): Found {
    this.#budget.spend(branches.length);
    const candidates = branches.filter((branch) => kindsMatch(branch, writer) && namesMatch(branch, writer));
    const results = candidates.map((branch) => this.compare(branch, writer, path));
    if (results.some((found) => found.length === 0)) return [];
    const description = `the reader's union has no branch for ${nameOf(writer)}`;
    return results[0] ?? [{ rule: 'MISSING_UNION_BRANCH', path, description }];
  }

  #enum(reader: AvroEnum, writer: AvroEnum, path: string): Found {
    this.#budget.spend(writer.symbols.length);
    const missing = writer.symbols.find((symbol) => !reader.indexes.has(symbol));
    if (missing === undefined || typeof reader.attributes.get('default') === 'string') return [];
    const description = `the reader's enum ${reader.name} lacks the symbol ${missing} and has no default`;
    return [{ rule: 'MISSING_ENUM_SYMBOLS', path, description }];
  }

  #field(field: AvroField, writer: AvroRecord, path: string): Found {
    this.#budget.spend(8 + 2 * field.aliases.length);
    const [written, other] = [field.name, ...new Set(field.aliases)].flatMap((name) => writer.fields.get(name) ?? []);
    if (written !== undefined && other !== undefined)
      return [{ rule: 'AMBIGUOUS_ALIAS', path, description: `the alias ${other.name} is a second match; remove it` }];
    if (written !== undefined) return this.compare(field.type, written.type, path);
    if (hasValidDefault(field, this.#budget)) return [];
    const problem = field.attributes.has('default')
      ? "the reader's default is not of its type"
      : 'the reader has no default for it';
    return [{ rule: 'READER_FIELD_MISSING_DEFAULT_VALUE', path, description: `the writer lacks the field, and ${problem}` }];
  }
}
