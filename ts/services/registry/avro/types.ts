import type { JsonObject } from '../json.js';

export const primitives = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const;

interface Declared {
  /** The JSON object as it was written. */
  readonly attributes: JsonObject;
}

export interface Named extends Declared {
  readonly name: string;
  readonly namespace: string;
  readonly fullName: string;
  /** Full names. */
  readonly aliases: ReadonlySet<string>;
}

export interface Field extends Declared {
  readonly name: string;
  readonly type: AvroType;
  readonly aliases: readonly string[];
}

export type RecordType = Named & { readonly kind: 'record'; readonly fields: Map<string, Field> };
export type EnumType = Named & { readonly kind: 'enum'; readonly symbols: ReadonlySet<string> };
export type NamedType = RecordType | EnumType | (Named & { readonly kind: 'fixed'; readonly size: number });

/** A recursive schema is a cyclic graph of these. */
export type AvroType =
  | NamedType
  | (Declared & { readonly kind: (typeof primitives)[number] })
  | (Declared & { readonly kind: 'array' | 'map'; readonly element: AvroType })
  | { readonly kind: 'union'; readonly branches: readonly AvroType[] };

export const elementKeys = { array: 'items', map: 'values' } as const;

export function nameOf(type: AvroType): string {
  return 'fullName' in type ? type.fullName : type.kind;
}
