import type { TopicId } from '../ids.js';
import type { Span } from './writer.js';

// The building blocks of a schema. A field declares the versions in which it exists, the version from which it is nullable,
// its tag, and its default value. The TypeScript types of decoded and encodable values are inferred from it.

export type Scalar =
  'boolean' | 'int8' | 'int16' | 'uint16' | 'int32' | 'int64' | 'float64' | 'uuid' | 'string' | 'bytes' | 'records';

export type Type = Scalar | { readonly array: Field } | { readonly struct: Fields };

export type Fields = Readonly<Record<string, Field>>;

interface Traits {
  readonly from: number;
  /** The last version that has the field. */
  readonly to: number;
  readonly nullableFrom: number;
  readonly tag: number | undefined;
  /**
   * The default value. If undefined, the type's zero value is used: 0, false, "", empty bytes, an empty array or a struct
   * of defaults.
   */
  readonly fallback: unknown;
  /** Whether the value may be silently dropped when encoding a version that lacks the field. */
  readonly isIgnorable: boolean;
}

const defaultTraits: Traits = {
  from: 0,
  to: Number.POSITIVE_INFINITY,
  nullableFrom: Number.POSITIVE_INFINITY,
  tag: undefined,
  fallback: undefined,
  isIgnorable: false,
};

/**
 * An immutable field definition. Each method returns a modified copy. `Out` is the decoded type and `In` is the encodable
 * type. If `IsOptional` is true, the field may be omitted when encoding and takes its default.
 */
export class Field<Out = unknown, In = unknown, IsOptional extends boolean = boolean> {
  declare readonly out: Out;
  declare readonly in: In;
  declare readonly isOptional: IsOptional;
  readonly type: Type;
  readonly traits: Traits;

  constructor(type: Type, traits: Traits = defaultTraits) {
    this.type = type;
    this.traits = traits;
  }

  #with<O, I, Optional extends boolean>(traits: Partial<Traits>): Field<O, I, Optional> {
    return new Field<O, I, Optional>(this.type, { ...this.traits, ...traits });
  }

  since(from: number): Field<Out, In, true> {
    return this.#with({ from });
  }

  upTo(to: number): Field<Out, In, true> {
    return this.#with({ to });
  }

  nullable(nullableFrom = 0): Field<Out | null, In | null, IsOptional> {
    return this.#with({ nullableFrom });
  }

  tagged(tag: number): Field<Out, In, true> {
    return this.#with({ tag });
  }

  default(fallback: Out): Field<Out, In, true> {
    return this.#with({ fallback });
  }

  ignorable(): Field<Out, In, IsOptional> {
    return this.#with({ isIgnorable: true });
  }
}

export type Decoded<F extends Fields> = { readonly [Name in keyof F]: F[Name]['out'] };

type OptionalNames<F extends Fields> = { [Name in keyof F]: F[Name]['isOptional'] extends true ? Name : never }[keyof F];

export type Encodable<F extends Fields> = { readonly [Name in Exclude<keyof F, OptionalNames<F>>]: F[Name]['in'] } & {
  readonly [Name in OptionalNames<F>]?: F[Name]['in'] | undefined;
};

type Plain<T> = Field<T, T, false>;

export const boolean: Plain<boolean> = new Field('boolean');
export const int8: Plain<number> = new Field('int8');
export const int16: Plain<number> = new Field('int16');
export const uint16: Plain<number> = new Field('uint16');
export const int32: Plain<number> = new Field('int32');
/** See `Reader.int64` for values outside the safe integer range. */
export const int64: Plain<number> = new Field('int64');
export const float64: Plain<number> = new Field('float64');
export const string: Plain<string> = new Field('string');
/** Decodes to a view on the frame. */
export const bytes: Plain<Uint8Array> = new Field('bytes');
/**
 * Record batches, which this codec treats as opaque. They decode to a view on the frame, whose byteOffset gives their
 * position. When encoding, pass either bytes to copy or a span to leave a gap for.
 */
export const records: Field<Uint8Array | null, Uint8Array | Span | null, false> = new Field<Uint8Array, Uint8Array | Span, false>(
  'records',
).nullable();
export const topicId: Plain<TopicId> = new Field('uuid');
/** A UUID that is not a topic id, such as a log directory id. */
export const uuid: Plain<string> = new Field('uuid');

/** The all-zero UUID, which means "none" on the wire. */
export const noUuid = '0'.repeat(32);
export const noTopicId = noUuid as TopicId;

type List<F extends Field> = Field<readonly F['out'][], readonly F['in'][], false>;
type Struct<F extends Fields> = Field<Decoded<F>, Encodable<F>, false>;

export function struct<F extends Fields>(fields: F): Struct<F> {
  return new Field({ struct: fields });
}

/** An array of scalars. */
export function list<F extends Field>(element: F): List<F> {
  return new Field({ array: element });
}

/** An array of structs. */
export function rows<F extends Fields>(fields: F): List<Struct<F>> {
  return list(struct(fields));
}

export type Rows<Row> = Pick<readonly Row[], 'length' | 'at'>;

/** Like `rows`, but the encoder also takes the result of `mapLazily`. */
export function lazyRows<F extends Fields>(fields: F): Field<readonly Decoded<F>[], Rows<Encodable<F>>, false> {
  return new Field({ array: struct(fields) });
}

/** Builds each row only when it is encoded. The encoder can then pause between rows, and stop at its size limit. */
export function mapLazily<Item, Row>(items: readonly Item[], rowOf: (item: Item, index: number) => Row): Rows<Row> {
  return { length: items.length, at: (index) => rowOf(items[index] as Item, index) };
}
