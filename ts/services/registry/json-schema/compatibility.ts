// Decides for the schema registry whether data that was written with one JSON Schema (the *writer*) can be read with another (the
// *reader*). Each method returns the incompatibilities that it finds, so an empty list means compatible. Schemas come from
// clients, so `budget.spend` counts the work, and throws if there is too much.
//
// A reader's schema is compatible if it accepts every value that the writer's accepts. As in Confluent's registry, this is
// decided keyword by keyword, the alternatives of a `oneOf` are assumed not to overlap, and a default satisfies `required`.

import { childPath, type SchemaBudget } from '@millrace/protocol/schemas/source';
import { ComparedPairs, type Incompatibility } from '../format.js';
import { Examples } from './examples.js';
import { Patterns } from './patterns.js';
import {
  admits,
  type Combination,
  type Constraints,
  type LimitKeyword,
  limitKeywords,
  resolved,
  type Schema,
  unconstrained,
} from './types.js';

/** Compares the keywords that contain no schemas. */
function compareValues(reader: Constraints, writer: Constraints, path: string): Incompatibility[] {
  const found: Incompatibility[] = [];
  const add = (rule: string, description: string) => found.push({ rule, path, description });
  const { values, pattern } = reader;
  if (values !== undefined) {
    const missing = writer.values === undefined ? 'other values' : [...writer.values].find((value) => !values.has(value));
    if (missing !== undefined) add('ENUM_ARRAY_NARROWED', `the writer allows ${missing}, which the reader does not list`);
  }
  if (pattern !== undefined && pattern !== writer.pattern && admits(writer, 'string'))
    add(writer.pattern === undefined ? 'PATTERN_ADDED' : 'PATTERN_CHANGED', `only the reader requires the pattern ${pattern}`);
  if (reader.hasUniqueItems && !writer.hasUniqueItems && admits(writer, 'array'))
    add('UNIQUE_ITEMS_ADDED', 'only the reader requires unique items');
  for (const [keyword, limit] of reader.limits) {
    const { type, rule } = limitKeywords[keyword];
    const written = writer.limits.get(keyword);
    const change = tighteningOf(keyword, limit, written);
    if (change !== undefined && admits(writer, type))
      add(`${rule}_${change}`, `${keyword} is ${limit} for the reader, and ${written ?? 'not set'} for the writer`);
  }
  return found;
}

function tighteningOf(keyword: LimitKeyword, limit: number, written: number | undefined): string | undefined {
  if (written === undefined) return 'ADDED';
  const { bound } = limitKeywords[keyword];
  if (bound === 'upper') return limit < written ? 'DECREASED' : undefined;
  if (bound === 'lower') return limit > written ? 'INCREASED' : undefined;
  // Rounded, because 0.3 / 0.1 is not exactly 3.
  return written === limit || Number.isInteger(Number((written / limit).toPrecision(15))) ? undefined : 'CHANGED';
}

type Found = readonly Incompatibility[];
type Resolved = Constraints | Combination;

const isTypeRule = (rule: string) => rule === 'TYPE_CHANGED' || rule === 'SUM_TYPE_NARROWED';

export class JsonSchemaComparison {
  readonly budget: SchemaBudget;
  readonly examples: Examples;
  readonly patterns: Patterns;
  /** Whether an optional property that only one side declares is ignored. */
  readonly isLenient: boolean;
  readonly #pairs: ComparedPairs<Resolved>;

  constructor(budget: SchemaBudget, isLenient: boolean) {
    this.budget = budget;
    this.examples = new Examples(budget);
    this.patterns = new Patterns(budget);
    this.isLenient = isLenient;
    this.#pairs = new ComparedPairs(budget);
  }

  compare(readerSchema: Schema, writerSchema: Schema, path: string): Found {
    this.budget.spend(2);
    const reader = resolved(readerSchema);
    const written = resolved(writerSchema);
    if (reader === true || written === false) return [];
    if (reader === false) return [{ rule: 'TYPE_NARROWED', path, description: 'only the writer allows a value here' }];
    const writer = written === true ? unconstrained : written;
    return this.#pairs.resultOf(reader, writer, () => {
      if (reader.kind === 'constraints' && writer.kind === 'constraints') return this.#constraints(reader, writer, path);
      // An example for one part need not be an example for the whole.
      return this.#combinations(reader, writer, path).map((each) => ({ ...each, example: undefined }));
    });
  }

  #combinations(reader: Resolved, writer: Resolved, path: string): Found {
    if (writer.kind === 'anyOf' || writer.kind === 'oneOf')
      return writer.parts.flatMap((part, index) => {
        // Most alternatives keep their position, and trying that first avoids comparing every pair.
        const counterpart = reader.kind === writer.kind ? reader.parts[index] : undefined;
        const isKept = counterpart !== undefined && this.compare(counterpart, part, path).length === 0;
        return isKept ? [] : this.compare(reader, part, path);
      });
    if (reader.kind === 'allOf') return reader.parts.flatMap((part) => this.compare(part, writer, path));
    return this.#anyCandidate(reader, writer, path);
  }

  /**
   * Handles a reader with `anyOf` or `oneOf`, and a writer with `allOf`. It suffices that one alternative of the reader accepts
   * the writer, or that the reader accepts one part of the writer. Otherwise this reports the attempt with the fewest problems
   * among those of the right type.
   */
  #anyCandidate(reader: Resolved, writer: Resolved, path: string): Found {
    let closest: Found | undefined;
    const fits = (found: Found) => {
      const isSameType = !found.some((each) => isTypeRule(each.rule) && each.path.length === path.length);
      if (isSameType && (closest === undefined || found.length < closest.length)) closest = found;
      return found.length === 0;
    };
    if ('parts' in writer && writer.parts.some((part) => fits(this.compare(reader, part, path)))) return [];
    if ('parts' in reader && reader.parts.some((part) => fits(this.compare(part, writer, path)))) return [];
    const type = ('type' in writer && writer.type) || 'values';
    return (
      closest ?? [{ rule: 'SUM_TYPE_NARROWED', path, description: `the reader has no alternative for the writer's ${type}` }]
    );
  }

  #constraints(reader: Constraints, writer: Constraints, path: string): Found {
    const isWidened = reader.type === undefined || (reader.type === 'number' && writer.type === 'integer');
    if (reader.type !== writer.type && !isWidened) {
      const rule = admits(writer, reader.type ?? 'null') ? 'TYPE_NARROWED' : 'TYPE_CHANGED';
      const description = `${writer.type ?? 'a value of any type'} cannot be read as ${reader.type}`;
      return [{ rule, path, description, example: writer.type && this.examples.accepted(writer) }];
    }
    this.budget.spend((writer.values?.size ?? 0) + 4 * reader.limits.size);
    return [
      ...compareValues(reader, writer, path),
      ...(admits(writer, 'object') ? new ObjectComparison(this, reader, writer, path).run() : []),
      ...(admits(writer, 'array') ? this.#items(reader, writer, path) : []),
      ...this.#negation(reader, writer, path),
    ];
  }

  #items(reader: Constraints, writer: Constraints, path: string): Found {
    const length = Math.max(reader.prefixItems.length, writer.prefixItems.length);
    const positional = Array.from({ length }, (_, index) =>
      this.compare(reader.prefixItems[index] ?? reader.items, writer.prefixItems[index] ?? writer.items, `${path}[${index}]`),
    );
    const found = [...positional.flat(), ...this.compare(reader.items, writer.items, `${path}[]`)];
    return found.map((each) => ({ ...each, example: length > 0 ? undefined : this.examples.arrayWith(writer, each.example) }));
  }

  #negation(reader: Constraints, writer: Constraints, path: string): Found {
    // The roles are swapped, because `not` excludes values: all that the reader excludes must be excluded by the writer too.
    if (this.compare(writer.not ?? false, reader.not ?? false, path).length === 0) return [];
    return [{ rule: 'NOT_TYPE_EXTENDED', path, description: 'the reader\'s "not" excludes values that the writer allows' }];
  }
}

const lenientHint = 'to allow this, set compatibilityPolicy to LENIENT';

/** Compares what two schemas say about objects. */
class ObjectComparison {
  readonly #context: JsonSchemaComparison;
  readonly #reader: Constraints;
  readonly #writer: Constraints;
  readonly #path: string;

  constructor(context: JsonSchemaComparison, reader: Constraints, writer: Constraints, path: string) {
    this.#context = context;
    this.#reader = reader;
    this.#writer = writer;
    this.#path = path;
  }

  run(): Found {
    for (const { properties, required, patternProperties } of [this.#reader, this.#writer])
      this.#context.budget.spend(4 * (properties.size + required.size + patternProperties.size));
    const names = new Set([...this.#reader.properties.keys(), ...this.#writer.properties.keys()]);
    const hasNewPatterns = [...this.#reader.patternProperties.keys()].some((each) => !this.#writer.patternProperties.has(each));
    const properties = [...names].flatMap((name) => this.#property(name, hasNewPatterns));
    return [...this.#required(), ...properties, ...this.#additional(), ...this.#patterns(), ...this.#dependencies()];
  }

  #required(): Found {
    const { required, defaulted } = this.#reader;
    const added = [...required].filter((name) => !this.#writer.required.has(name) && !defaulted.has(name));
    if (added.length === 0) return [];
    const description = 'the reader requires the property and has no default for it, but the writer may omit it';
    const example = this.#context.examples.accepted({ ...this.#writer, type: 'object' });
    return added.map((name) => ({ rule: 'REQUIRED_ATTRIBUTE_ADDED', path: childPath(this.#path, name), description, example }));
  }

  #property(name: string, hasNewPatterns: boolean): Found {
    const { examples, isLenient } = this.#context;
    const path = childPath(this.#path, name);
    const read = this.#reader.properties.get(name);
    const written = this.#writer.properties.get(name);
    const isOptional = !this.#writer.required.has(name);
    if (isLenient && isOptional && (read === undefined || written === undefined)) return [];
    // A pattern that both sides have is compared on its own, so an unchanged schema needs no matching.
    const isDirect = read !== undefined && written !== undefined && !hasNewPatterns;
    const reader = isDirect ? read : this.#schemaOf(this.#reader, name);
    const writer = isDirect ? written : this.#schemaOf(this.#writer, name);
    const found = this.#context.compare(reader, writer, path);
    if (found.length === 0) return [];
    const broken = (rule: string, reason: string, value: string | undefined) => {
      const description = isOptional ? `${reason} (${lenientHint})` : reason;
      return [{ rule, path, description, example: examples.objectWith(this.#writer, name, value) }];
    };
    if (written === undefined && writer === true) {
      const reason = 'the writer does not declare the property, and so allows any value for it';
      return broken('PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL', reason, examples.rejected(reader));
    }
    if (read === undefined && reader === false) {
      const reason = 'the reader does not declare the property, and allows no additional properties';
      return broken('PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL', reason, examples.accepted(writer));
    }
    return found.map((each) => ({ ...each, example: examples.objectWith(this.#writer, name, each.example) }));
  }

  /** Everything that the property's value must match. */
  #schemaOf({ properties, patternProperties, additionalProperties }: Constraints, name: string): Schema {
    const matching = [...patternProperties].filter(([pattern]) => this.#context.patterns.matches(pattern, name));
    const parts = [properties.get(name), ...matching.map(([, schema]) => schema)].filter((part) => part !== undefined);
    return parts.length > 1 ? { kind: 'allOf', parts } : (parts[0] ?? additionalProperties);
  }

  #additional(): Found {
    const { additionalProperties } = this.#reader;
    const rule = additionalProperties === false ? 'ADDITIONAL_PROPERTIES_REMOVED' : 'ADDITIONAL_PROPERTIES_NARROWED';
    return this.#part(rule, additionalProperties, this.#writer.additionalProperties, '*');
  }

  /** A pattern that only the reader has may match names of the writer's patterns that the reader has dropped. */
  #patterns(): Found {
    const read = this.#reader.patternProperties;
    const written = this.#writer.patternProperties;
    const dropped = [...written].filter(([pattern]) => !read.has(pattern)).map(([, schema]) => schema);
    const unmatched: Schema = { kind: 'anyOf', parts: [this.#writer.additionalProperties, ...dropped] };
    return [...new Set([...read.keys(), ...written.keys()])].flatMap((pattern) => {
      const reader = read.get(pattern) ?? this.#reader.additionalProperties;
      return this.#part('PATTERN_PROPERTIES_NARROWED', reader, written.get(pattern) ?? unmatched, `/${pattern}/`);
    });
  }

  #dependencies(): Found {
    return [...this.#reader.dependencies].flatMap(([name, schema]) =>
      this.#part('DEPENDENCY_ADDED', schema, this.#writer.dependencies.get(name) ?? true, `(with ${name})`),
    );
  }

  #part(rule: string, reader: Schema, writer: Schema, name: string): Found {
    const found = this.#context.compare(reader, writer, childPath(this.#path, name));
    return found.map(({ path, description }) => ({ rule, path, description }));
  }
}
