import { childPath, type SchemaBudget } from '@millrace/protocol/schemas/source';
import type { Incompatibility } from '../format.js';
import type { Examples } from './examples.js';
import type { Patterns } from './patterns.js';
import type { Constraints, Schema } from './types.js';

type Found = readonly Incompatibility[];

export interface ComparisonContext {
  readonly budget: SchemaBudget;
  readonly examples: Examples;
  readonly patterns: Patterns;
  /** Whether an optional property that only one side declares is ignored. */
  readonly isLenient: boolean;
  compare(reader: Schema, writer: Schema, path: string): Found;
}

const lenientHint = 'to allow this, set compatibilityPolicy to LENIENT';

/** Compares what two schemas say about objects. */
export class ObjectComparison {
  readonly #context: ComparisonContext;
  readonly #reader: Constraints;
  readonly #writer: Constraints;
  readonly #path: string;

  constructor(context: ComparisonContext, reader: Constraints, writer: Constraints, path: string) {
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
