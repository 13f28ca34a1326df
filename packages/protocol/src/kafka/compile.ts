import { assert } from '@millrace/common/assert';
import { withPath } from './codec-error.js';
import { generateReader, generateWriter, type Step, type Value } from './codegen.js';
import type { Field, Fields, Rows } from './field.js';
import type { Reader } from './reader.js';
import { type FieldCodec, longPrefix, readSize, scalars, writeNull } from './scalars.js';
import type { Writer } from './writer.js';

// Compiles a schema and a version into encoder and decoder closures. All version-dependent decisions (whether a field
// exists, whether it is nullable, how its length is encoded) are made once, here. Nesting depth is fixed by the schema, so
// input cannot cause deep recursion.

export interface VersionContext {
  readonly version: number;
  readonly isFlexible: boolean;
}

/** Compiles the codec for a struct's fields in one version. */
export function structCodec(fields: Fields, context: VersionContext): FieldCodec {
  const all = Object.entries(fields);
  const present = all.filter(([, { traits }]) => traits.from <= context.version && context.version <= traits.to);
  const steps = present.filter(([, { traits }]) => traits.tag === undefined).map((entry) => stepOf(entry, context));
  const unsupported = all.filter((entry) => !present.includes(entry) && !entry[1].traits.isIgnorable).map(checkOf);
  const tags = context.isFlexible ? taggedFieldsCodec(present, context) : undefined;
  const readFields = generateReader(steps, defaultsOf(fields));
  const writeFields = generateWriter(steps);
  const read = (reader: Reader): unknown => {
    const value = readFields(reader);
    tags?.read(reader, value);
    return value;
  };
  const check = (writer: Writer, value: Value): void => {
    for (const { name, isDefault } of unsupported) {
      if (!isDefault(value[name])) throw withPath(writer.failure(`field is not supported in version ${context.version}`), name);
    }
  };
  const write = (writer: Writer, value: Value): void => {
    check(writer, value);
    writeFields(writer, value);
    tags?.write(writer, value);
  };
  const sizeMin = steps.reduce((sum, step) => sum + step.sizeMin, tags === undefined ? 0 : 1);
  const withRows = steps.filter(({ stepwise }) => stepwise !== undefined);
  if (withRows.length === 0) return { sizeMin, read, write };
  const stepwise = {
    isLarge: (value: Value) => withRows.some(({ name, stepwise }) => stepwise?.isLarge(value[name] as never)),
    *write(writer: Writer, value: Value) {
      check(writer, value);
      for (const step of steps) {
        const { name, fallback } = step;
        try {
          yield* writeInSteps(step, writer, value[name] === undefined ? fallback : value[name]);
        } catch (error) {
          throw withPath(error, name);
        }
      }
      tags?.write(writer, value);
    },
  };
  return { sizeMin, read, write, stepwise };
}

export function* writeInSteps({ write, stepwise }: FieldCodec, writer: Writer, value: unknown): Generator<void, void> {
  if (stepwise?.isLarge(value as never)) yield* stepwise.write(writer, value as never);
  else write(writer, value as never);
}

function stepOf([name, field]: readonly [string, Field], context: VersionContext): Step {
  return { name, fallback: defaultOf(field), ...codecFor(field, context) };
}

function codecFor(field: Field, context: VersionContext): FieldCodec {
  const { type, traits } = field;
  const isNullable = context.version >= traits.nullableFrom;
  if (typeof type === 'string') return scalars[type].codec(context.isFlexible, isNullable);
  if ('array' in type) return arrayCodec(type.array, context, isNullable);
  const codec = structCodec(type.struct, context);
  return traits.nullableFrom === Number.POSITIVE_INFINITY ? codec : nullableStructCodec(codec, isNullable);
}

/** A nullable struct is preceded by a presence byte. */
function nullableStructCodec(codec: FieldCodec, isNullable: boolean): FieldCodec {
  assert(isNullable, 'a nullable struct must be nullable in every version in which it exists');
  return {
    sizeMin: 1,
    read: (reader) => (reader.int8() < 0 ? null : codec.read(reader)),
    write: (writer: Writer, value: Value | null) => {
      writer.int8(value === null ? -1 : 1);
      if (value !== null) codec.write(writer, value as never);
    },
  };
}

/** An array with more rows is written in steps of this many. */
const stepRowsCount = 16;

function arrayCodec(field: Field, context: VersionContext, isNullable: boolean): FieldCodec {
  const { isFlexible } = context;
  const element = codecFor(field, context);
  // A share consumer sends one int8 for each record that it acknowledges.
  const weight = field.type === 'int8' ? 1 / 16 : 1;
  const prefix = longPrefix(isFlexible);
  assert(
    element.sizeMin > 0,
    'array elements must take at least one byte, or the count could not be checked against the remaining input',
  );
  const read = (reader: Reader): unknown => {
    const count = readSize(prefix, reader, isNullable);
    if (count === null) return null;
    reader.checkElementCount(count, element.sizeMin, weight);
    const values: unknown[] = [];
    try {
      while (values.length < count) values.push(element.read(reader));
    } catch (error) {
      throw withPath(error, values.length);
    }
    return values;
  };
  const write = (writer: Writer, values: Rows<unknown> | null): void => {
    if (values === null) {
      writeNull(prefix, writer, isNullable);
      return;
    }
    prefix.write(writer, values.length);
    let index = 0;
    try {
      for (; index < values.length; index++) element.write(writer, values.at(index) as never);
    } catch (error) {
      throw withPath(error, index);
    }
  };
  if (typeof field.type === 'string') return { sizeMin: prefix.sizeMin, read, write };
  const isRowLarge = (row: unknown) => element.stepwise?.isLarge(row as never) === true;
  const stepwise = {
    isLarge: (rows: Rows<unknown> | null | undefined) =>
      Array.isArray(rows) ? rows.length > stepRowsCount || rows.some(isRowLarge) : rows !== null && rows !== undefined,
    *write(writer: Writer, rows: Rows<unknown>) {
      prefix.write(writer, rows.length);
      let index = 0;
      try {
        for (; index < rows.length; index++) {
          const row = rows.at(index);
          if (isRowLarge(row)) yield* writeInSteps(element, writer, row);
          else element.write(writer, row as never);
          if (index % stepRowsCount === stepRowsCount - 1) yield;
        }
      } catch (error) {
        throw withPath(error, index);
      }
    },
  };
  return { sizeMin: prefix.sizeMin, read, write, stepwise };
}

/**
 * Compiles the tagged fields that follow the other fields in a flexible version. Fields with default values are not
 * written.
 */
function taggedFieldsCodec(present: readonly (readonly [string, Field])[], context: VersionContext) {
  const known = present
    .flatMap(([name, field]) => {
      const { tag } = field.traits;
      return tag === undefined ? [] : [{ tag, ...stepOf([name, field], context), isDefault: defaultTest(field) }];
    })
    .sort((a, b) => a.tag - b.tag);
  const byTag = new Map(known.map((step) => [step.tag, step]));
  return {
    read(reader: Reader, value: Record<string, unknown>): void {
      const count = reader.varint();
      if (count > 0) reader.checkElementCount(count, 0);
      for (let remaining = count; remaining > 0; remaining--) {
        const step = byTag.get(reader.varint());
        const size = reader.varint();
        if (step === undefined) reader.skip(size);
        else value[step.name] = readTagged(step, reader, size);
      }
    },
    write(writer: Writer, value: Value): void {
      let count = 0;
      for (const { name, isDefault } of known) if (!isDefault(value[name])) count++;
      writer.varint(count);
      if (count === 0) return;
      for (const step of known) {
        if (step.isDefault(value[step.name])) continue;
        writer.varint(step.tag);
        try {
          writer.sized(() => step.write(writer, value[step.name] as never));
        } catch (error) {
          throw withPath(error, step.name);
        }
      }
    },
  };
}

/** Reads a known tagged field, which must consume exactly its declared size. */
function readTagged(step: Step, reader: Reader, size: number): unknown {
  const { end } = reader;
  try {
    if (size > reader.remaining) reader.fail(`expected ${size} bytes, but only ${reader.remaining} remain`);
    reader.end = reader.position + size;
    const value = step.read(reader);
    if (reader.remaining > 0) reader.fail(`${reader.remaining} unexpected trailing bytes`);
    reader.end = end;
    return value;
  } catch (error) {
    throw withPath(error, step.name);
  }
}

/** The default value of every field. The object is frozen because all decoded values share it. */
function defaultsOf(fields: Fields): Value {
  return Object.freeze(Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, defaultOf(field)])));
}

function defaultOf({ type, traits }: Field): unknown {
  if (traits.fallback !== undefined) return traits.fallback;
  if (typeof type === 'string') return scalars[type].zero;
  return 'array' in type ? Object.freeze([]) : defaultsOf(type.struct);
}

function checkOf([name, field]: readonly [string, Field]) {
  return { name, isDefault: defaultTest(field) };
}

/** Returns a predicate for whether a value is absent or equal to the field's default. */
function defaultTest(field: Field): (value: unknown) => boolean {
  const { type } = field;
  const fallback = defaultOf(field);
  if (fallback === null || (typeof type === 'string' && typeof fallback !== 'object'))
    return (value) => value === undefined || value === fallback;
  if (typeof type === 'string' || 'array' in type)
    return (value) => value === undefined || (value !== null && (value as { readonly length: number }).length === 0);
  const checks = Object.entries(type.struct).map(checkOf);
  return (value) => value === undefined || checks.every(({ name, isDefault }) => isDefault((value as Value)[name]));
}
