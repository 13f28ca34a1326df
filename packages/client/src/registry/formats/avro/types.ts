import { describe } from '../../../core/arguments.js';
import type { SchemaSource } from '../format.js';
import { expectArray, expectObject, expectString, type Fields, inField } from '../values.js';
import { type LogicalType, logicalTypeOf } from './logical.js';

// Parses Avro schemas into a graph of types. The registry validates schemas, so this checks only what it needs.

const primitives = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const;

interface Named {
  /** For a type, the full name, with its namespace. */
  readonly name: string;
  readonly aliases: readonly string[];
  readonly doc: unknown;
}

export interface AvroField extends Named {
  readonly type: AvroType;
  /** The default as the schema writes it, or undefined. */
  readonly default: unknown;
}

export type AvroRecord = Named & { readonly kind: 'record'; readonly fields: Map<string, AvroField> };
export type AvroEnum = Named & { readonly kind: 'enum'; readonly symbols: readonly string[]; readonly default: unknown };
type Annotated = { readonly logical?: LogicalType | undefined };
type AvroFixed = Named & Annotated & { readonly kind: 'fixed'; readonly size: number };

export interface AvroUnion {
  readonly kind: 'union';
  readonly branches: readonly AvroType[];
  /** With several branches besides null, a value names its branch, as in `{ string: 'a' }`. */
  readonly isWrapped: boolean;
}

export type AvroType =
  | (Annotated & { readonly kind: (typeof primitives)[number] })
  | { readonly kind: 'array' | 'map'; readonly items: AvroType }
  | AvroRecord
  | AvroEnum
  | AvroFixed
  | AvroUnion;

export const nameOf = (type: AvroType) => ('name' in type ? type.name : type.kind);
export const logicalOf = (type: AvroType) => ('logical' in type ? type.logical : undefined);

export function parseAvro({ text, references }: SchemaSource): AvroType {
  const parser = new Parser();
  for (const referenced of references.values()) parser.parse(parseJson(referenced), '');
  return parser.parse(parseJson(text), '');
}

/** Quotes integer defaults that JSON.parse would round, such as Java's Long.MAX_VALUE. */
function parseJson(text: string): unknown {
  return JSON.parse(text.replace(/(?<!\\)("default"\s*:\s*)(-?\d{16,19})(?=\s*[,}])/g, '$1"$2"'));
}

function qualify(name: string, namespace: string): string {
  return name.includes('.') || namespace === '' ? name.replace(/^\./, '') : `${namespace}.${name}`;
}

function namedOf(json: Fields, namespace: string): Named {
  const aliases = expectArray(json['aliases'] ?? []).map(expectString);
  if (typeof json['name'] !== 'string') throw new Error('a record, field, enum or fixed has no name');
  return { name: qualify(json['name'], namespace), aliases, doc: json['doc'] };
}

class Parser {
  readonly #named = new Map<string, AvroType>();

  parse(json: unknown, namespace: string): AvroType {
    if (typeof json === 'string') return this.#lookUp(json, namespace);
    if (!Array.isArray(json)) return this.#parseObject(expectObject(json), namespace);
    const branches = json.map((branch) => this.parse(branch, namespace));
    return { kind: 'union', branches, isWrapped: branches.filter(({ kind }) => kind !== 'null').length > 1 };
  }

  #lookUp(name: string, namespace: string): AvroType {
    const kind = primitives.find((primitive) => primitive === name);
    const type = kind ? { kind } : (this.#named.get(qualify(name, namespace)) ?? this.#named.get(name));
    if (type === undefined) throw new Error(`unknown type ${describe(name)}; define it, or add a reference to it`);
    return type;
  }

  #parseObject(json: Fields, namespace: string): AvroType {
    const named = () => namedOf(json, expectString(json['namespace'] ?? namespace));
    switch (json['type']) {
      case 'array':
        return { kind: 'array', items: this.parse(json['items'], namespace) };
      case 'map':
        return { kind: 'map', items: this.parse(json['values'], namespace) };
      case 'enum':
        return this.#define({
          kind: 'enum',
          ...named(),
          symbols: expectArray(json['symbols']).map(expectString),
          default: json['default'],
        });
      case 'fixed':
        if (!Number.isInteger(json['size'])) throw new Error(`the size of ${named().name} is not an integer`);
        return this.#define({ kind: 'fixed', ...named(), size: Number(json['size']), logical: logicalTypeOf(json) });
      case 'record':
      case 'error':
        return this.#parseRecord(named(), expectArray(json['fields']).map(expectObject));
      default: {
        const [type, logical] = [this.parse(json['type'], namespace), logicalTypeOf(json)];
        return logical === undefined ? type : ({ ...type, logical } as AvroType);
      }
    }
  }

  #parseRecord(named: Named, fields: readonly Fields[]): AvroType {
    const record: AvroRecord = { kind: 'record', ...named, fields: new Map() };
    // Its fields may refer to it.
    this.#define(record);
    const namespace = named.name.split('.').slice(0, -1).join('.');
    for (const json of fields) {
      const field = namedOf(json, '');
      try {
        record.fields.set(field.name, { ...field, type: this.parse(json['type'], namespace), default: json['default'] });
      } catch (error) {
        throw inField(field.name, error);
      }
    }
    return record;
  }

  #define(type: AvroType): AvroType {
    this.#named.set(nameOf(type), type);
    return type;
  }
}
