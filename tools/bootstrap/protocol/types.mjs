import { join } from 'node:path';
import protobuf from 'protobufjs';
import { protoEntry, protoFolder } from '../paths.mjs';

// Generates type declarations without pbts, which allows null and undefined for every field and spends seconds in jsdoc.
// Decoded messages have stricter types: fields without presence always have a value, fields with presence are null when
// absent, and a oneof names its member.

/** @type {Readonly<Record<string, string>>} */
const scalars = {
  bytes: 'Uint8Array',
  string: 'string',
  bool: 'boolean',
  uint32: 'number',
  uint64: 'number',
};

/** Loads the messages and enums of the WebSocket protocol. */
export function loadProtocol() {
  const root = new protobuf.Root();
  root.resolvePath = (_origin, target) => join(protoFolder, target);
  root.loadSync(protoEntry, { alternateCommentMode: true });
  root.resolveAll();
  const space = /** @type {protobuf.Namespace} */ (root.lookup('millrace.v1'));
  const types = space.nestedArray.filter((nested) => nested instanceof protobuf.Type);
  const enums = space.nestedArray.filter((nested) => nested instanceof protobuf.Enum);
  return { root, types, enums };
}

/** Generates declarations for the output of `protocolJavascript`. */
export function protocolTypes() {
  const { types, enums } = loadProtocol();
  return ["import type { Reader, Writer } from 'protobufjs/minimal.js';\n", codec(types, enums), ...types.map(declaration)].join(
    '\n',
  );
}

/** @param {readonly protobuf.Type[]} types @param {readonly protobuf.Enum[]} enums */
function codec(types, enums) {
  const rows = [
    ...types.map(({ name }) => `    readonly ${name}: Codec<${name}>;\n`),
    ...enums.map(({ name, values }) => `    readonly ${name}: { ${Object.entries(values).map(constant).join('; ')} };\n`),
  ];
  return `interface Codec<T> {
  encode(message: object, writer: Writer): Writer;
  decode(reader: Reader): T;
}

export declare const millrace: {
  readonly v1: {
${rows.join('')}  };
};
`;
}

/** @param {readonly [string, number]} entry */
function constant([name, value]) {
  return `readonly ${name}: ${value}`;
}

/** @param {protobuf.Type} type */
function declaration(type) {
  const unions = type.oneofsArray.filter((oneof) => !oneof.isProto3Optional);
  const members = new Set(unions.flatMap((oneof) => oneof.fieldsArray));
  const fields = type.fieldsArray.filter((field) => !members.has(field)).map(property);
  const body = fields.length === 0 ? '{}' : `{\n${fields.join('')}}`;
  if (unions.length === 0) return `${docComment(type, '')}export interface ${type.name} ${body}\n`;
  return `${docComment(type, '')}export type ${type.name} = ${[body, ...unions.map(union)].join(' & ')};\n`;
}

/** @param {protobuf.OneOf} oneof */
function union(oneof) {
  const members = oneof.fieldsArray.map(
    (field) => `  | { readonly ${oneof.name}: '${field.name}'; readonly ${field.name}: ${single(field)} }\n`,
  );
  return `(\n${members.join('')}  | { readonly ${oneof.name}?: undefined }\n)`;
}

/** @param {protobuf.Field} field */
function property(field) {
  return `${docComment(field, '  ')}  readonly ${field.name}: ${typeOf(field)};\n`;
}

/** @param {protobuf.Field} field */
function typeOf(field) {
  if (field instanceof protobuf.MapField) return `Readonly<Record<string, ${single(field)}>>`;
  if (field.repeated) return `readonly ${single(field)}[]`;
  const isAbsentNull = field.resolvedType instanceof protobuf.Type || field.hasPresence;
  return isAbsentNull ? `${single(field)} | null` : single(field);
}

/**
 * Enums are typed as numbers, because a newer peer may send values that this version does not know.
 * @param {protobuf.Field} field
 */
function single(field) {
  const { resolvedType, type } = field;
  if (resolvedType !== null) return resolvedType instanceof protobuf.Enum ? 'number' : resolvedType.name;
  const scalar = scalars[type];
  if (scalar === undefined) throw new Error(`${field.fullName}: no TypeScript type is known for ${type}`);
  return scalar;
}

/** @param {protobuf.ReflectionObject} object @param {string} indent */
function docComment({ comment }, indent) {
  if (comment === null || comment === '') return '';
  return `${indent}/** ${comment.replaceAll('\n', ' ')} */\n`;
}
