// A .proto file in the shape of google.protobuf.FileDescriptorProto. Text and binary schemas both become this.

export interface Option {
  /** The name of a field, or of an extension in parentheses. */
  readonly name: string;
  /** A literal as it is written in a .proto file, or the fields of a message. */
  readonly value: string | readonly Option[];
}

/** The parser sets `options` and the decoder `encodedOptions`. `interpretOptions` derives each from the other. */
export interface Declaration {
  name: string;
  options?: Option[];
  encodedOptions?: Uint8Array;
}

export interface Field extends Declaration {
  number: number;
  label: number;
  type?: number;
  /** After linking, a full name with a leading dot. So are `extendee` and the types of a method. */
  typeName?: string;
  extendee?: string;
  defaultValue?: string;
  oneofIndex?: number;
  jsonName?: string;
  proto3Optional?: boolean;
}

/** `end` is exclusive in a message and inclusive in an enum. */
export interface Range {
  start: number;
  end: number;
}

export interface Reservations {
  reservedRange: Range[];
  reservedName: string[];
}

export interface Enum extends Declaration, Reservations {
  value: (Declaration & { number: number })[];
}

export interface Message extends Declaration, Reservations {
  field: Field[];
  extension: Field[];
  nestedType: Message[];
  enumType: Enum[];
  extensionRange: Range[];
  oneofDecl: Declaration[];
  /** The parser made this entry type for a `map` field. Not part of the binary form. */
  isImplicit?: boolean;
}

export interface Method extends Declaration {
  inputType: string;
  outputType: string;
  clientStreaming?: boolean;
  serverStreaming?: boolean;
}

export interface Service extends Declaration {
  method: Method[];
}

export interface File extends Declaration {
  package?: string;
  syntax?: string;
  edition?: number;
  dependency: string[];
  publicDependency: number[];
  messageType: Message[];
  enumType: Enum[];
  service: Service[];
  extension: Field[];
}

export const labels = { optional: 1, required: 2, repeated: 3 } as const;
export const edition2023 = 1000;
export const fieldNumberMax = 2 ** 29 - 1;
export const enumNumberMax = 2 ** 31 - 1;

/** In the order of their numbers, from 1. */
export const typeKinds = [
  ...(['double', 'float', 'int64', 'uint64', 'int32', 'fixed64', 'fixed32', 'bool', 'string', 'group', 'message'] as const),
  ...(['bytes', 'uint32', 'enum', 'sfixed32', 'sfixed64', 'sint32', 'sint64'] as const),
];
export type TypeKind = (typeof typeKinds)[number];

export const typeNumberOf = (kind: TypeKind): number => typeKinds.indexOf(kind) + 1;
export const kindOf = ({ type = 0 }: Field): TypeKind => typeKinds[type - 1] ?? 'message';

export function typeNamed(name: string): Pick<Field, 'type' | 'typeName'> {
  const scalar = ['group', 'message', 'enum'].includes(name) ? undefined : typeKinds.find((kind) => kind === name);
  return scalar === undefined ? { typeName: name } : { type: typeNumberOf(scalar) };
}

export function isMapEntry({ options = [] }: Message): boolean {
  return options.some(({ name, value }) => name === 'map_entry' && value === 'true');
}

/** The index of the field's oneof, unless that is the one that a descriptor adds for `optional` in proto3. */
export function oneofOf(field: Field): number | undefined {
  return field.proto3Optional ? undefined : field.oneofIndex;
}

export function camelCase(name: string): string {
  return name.replace(/_+(.?)/g, (_, next: string) => next.toUpperCase());
}
