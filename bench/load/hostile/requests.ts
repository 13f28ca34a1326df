// Every request of the three protocols, in every variant of inflate.ts. The lists come from the schemas themselves, so a new API,
// message or route needs no change here.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Fields, Type } from '@millrace/protocol/kafka/field';
import type { encodeRequest } from '@millrace/protocol/kafka/frames';
import protobuf from 'protobufjs';
import { type Inflation, type Scene, type Shape, variantsOf } from './inflate.js';

export interface HostileRequest {
  readonly protocol: 'kafka' | 'websocket' | 'http';
  /** The API, message or route. */
  readonly api: string;
  readonly name: string;
  readonly inflation: Inflation | 'deep';
  /** `target` is an HTTP request's method and path. */
  readonly encode: () => { readonly bytes: Uint8Array; readonly target?: string };
}

function requestsOf(
  protocol: HostileRequest['protocol'],
  api: string,
  shape: Shape,
  scene: Scene,
  encode: (value: never) => ReturnType<HostileRequest['encode']>,
): readonly HostileRequest[] {
  return variantsOf(api, shape, scene).map(({ path, inflation, build }) => {
    return { protocol, api, name: `${api} ${inflation} ${path}`.trim(), inflation, encode: () => encode(build() as never) };
  });
}

const mapFields = <T>(fields: Iterable<readonly [string, T]>, shapeOf: (field: T) => Shape) =>
  Object.fromEntries(Array.from(fields, ([name, field]) => [name, shapeOf(field)]));
const signed = (bits: number): Shape => ({ kind: 'number', min: -(2 ** (bits - 1)), max: 2 ** (bits - 1) - 1 });
const unsigned = (bits: number): Shape => ({ kind: 'number', min: 0, max: 2 ** bits - 1 });

// Kafka

export interface KafkaCodec {
  readonly apis: readonly Api[];
  readonly encodeRequest: typeof encodeRequest;
}

export function kafkaRequests(codec: KafkaCodec, scene: Scene, end: 'oldest' | 'newest'): readonly HostileRequest[] {
  return codec.apis.flatMap((api) => {
    const version = api.served[end === 'oldest' ? 0 : 1];
    return requestsOf('kafka', `${api.name} v${version}`, kafkaStruct(api.request.fields, version), scene, (value) =>
      codec.encodeRequest(api, version, { correlationId: 1, clientId: 'hostile' }, value),
    );
  });
}

function kafkaStruct(fields: Fields, version: number): Shape {
  const present = Object.entries(fields).filter(([, { traits }]) => traits.from <= version && version <= traits.to);
  return { kind: 'struct', fields: mapFields(present, ({ type }) => kafkaShape(type, version)) };
}

function kafkaShape(type: Type, version: number): Shape {
  if (typeof type !== 'string')
    return 'struct' in type ? kafkaStruct(type.struct, version) : { kind: 'list', item: kafkaShape(type.array.type, version) };
  if (type === 'string' || type === 'bytes' || type === 'uuid' || type === 'boolean') return { kind: type };
  if (type === 'records') return { kind: 'bytes' };
  const bits = Math.min(53, Number(type.replace(/\D/g, '')));
  return type.startsWith('u') ? unsigned(bits) : signed(bits);
}

// WebSocket

/** `protoDirectory` is the repository's proto/. */
export function loadClientMessage(protoDirectory: string): protobuf.Type {
  const root = new protobuf.Root();
  root.resolvePath = (_, target) => join(protoDirectory, target);
  root.loadSync(readdirSync(join(protoDirectory, 'millrace/v1')).map((name) => `millrace/v1/${name}`));
  return root.resolveAll().lookupType('ClientMessage');
}

export function webSocketRequests(message: protobuf.Type, scene: Scene): readonly HostileRequest[] {
  const bodies = message.fieldsArray.filter(({ partOf }) => partOf?.name === 'body');
  const inflated = bodies.flatMap((field) =>
    requestsOf('websocket', field.name, protoField(field), { ...scene, idEncoding: 'base64', share: 0.35 }, (value) => {
      return { bytes: message.encode({ requestId: field.name === 'credit' ? 0 : 1, [field.name]: value }).finish() };
    }),
  );
  // Each byte starts a group in the unknown field 15.
  const encode = () => ({ bytes: Buffer.alloc(200_000, (15 << 3) | 3) });
  return [...inflated, { protocol: 'websocket', api: 'unknown', name: 'nested groups', inflation: 'deep', encode }];
}

function protoField(field: protobuf.Field): Shape {
  const item = protoType(field);
  return field.map ? { kind: 'map', item } : field.repeated ? { kind: 'list', item } : item;
}

function protoType({ name, type, resolvedType }: protobuf.Field): Shape {
  if (resolvedType instanceof protobuf.Enum) return { kind: 'constant', value: 1 };
  if (resolvedType !== null) {
    const fields = mapFields(Object.entries(resolvedType.fields), protoField);
    return { kind: 'struct', fields, alternatives: resolvedType.oneofsArray.map(({ oneof }) => oneof) };
  }
  if (type === 'bytes') return { kind: /topicId/.test(name) ? 'uuid' : 'bytes' };
  if (type === 'string' || type === 'bool') return { kind: type === 'bool' ? 'boolean' : type };
  const bits = Math.min(53, Number(type.replace(/\D/g, '')) || 53);
  return type.startsWith('u') ? unsigned(bits) : signed(bits);
}

// HTTP

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly items?: JsonSchema;
  readonly enum?: readonly unknown[];
  readonly oneOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
}

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly in: string; readonly schema: JsonSchema }[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: JsonSchema }>> };
}

export interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
}

export function httpRequests({ paths }: OpenApi, scene: Scene): readonly HostileRequest[] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, operation]) => routeRequests(`${method.toUpperCase()} ${path}`, operation, scene)),
  );
}

function routeRequests(route: string, { parameters, requestBody }: Operation, scene: Scene): readonly HostileRequest[] {
  const [content] = Object.values(requestBody?.content ?? {});
  // The handlers reject an arbitrary value of most query parameters at once, so each is sent alone.
  const alternatives = [['', ...parameters.filter((each) => each.in === 'query').map(({ name }) => name)]];
  const given = mapFields(
    parameters.map(({ name, schema }) => [name, schema] as const),
    jsonShape,
  );
  const fields = {
    parameters: { kind: 'struct', fields: given, alternatives } as const,
    ...(content && { body: jsonShape(content.schema) }),
  };
  const encode = (value: { readonly parameters: Record<string, string>; readonly body?: unknown }) => {
    const query = Object.entries(value.parameters)
      .filter(([name]) => !route.includes(`{${name}}`))
      .flatMap(([name, given]) => [given].flat().map((each): [string, string] => [name, each]));
    const target = route.replace(/{(\w+)}/g, (_, name: string) =>
      name === 'subject' ? `${scene.topic}-value` : (value.parameters[name] ?? ''),
    );
    return { target: `${target}?${new URLSearchParams(query)}`, bytes: Buffer.from(JSON.stringify(value.body) ?? '') };
  };
  const inflated = requestsOf('http', route, { kind: 'struct', fields }, { ...scene, share: 0.4 }, encode);
  if (content === undefined) return inflated;
  // In place of each string, and of the whole body.
  const deep = inflated.filter(
    ({ name, inflation }) => inflation === 'plain' || (inflation === 'long' && name.includes('.body')),
  );
  return [...inflated, ...deep.map(deeplyNested)];
}

function deeplyNested(request: HostileRequest): HostileRequest {
  const nested = `${'['.repeat(20_000)}${']'.repeat(20_000)}`;
  const encode = () => {
    const { bytes, target } = request.encode() as { bytes: Uint8Array; target: string };
    const text = Buffer.from(bytes).toString();
    const end = text.lastIndexOf('xxx"') + 4;
    const start = text.lastIndexOf('"', end - 2);
    return {
      target,
      bytes: Buffer.from(request.inflation === 'plain' ? nested : text.slice(0, start) + nested + text.slice(end)),
    };
  };
  return { ...request, name: request.name.replace(/ (plain|long)\b/, ' deep'), inflation: 'deep', encode };
}

function jsonShape(schema: JsonSchema): Shape {
  const { type = 'string', properties, items = {}, enum: values, anyOf, oneOf = anyOf } = schema;
  if (oneOf?.[0] !== undefined) return jsonShape(oneOf[0]);
  if (values !== undefined) return { kind: 'constant', value: values[0] };
  if (properties !== undefined && !schema.additionalProperties)
    return { kind: 'struct', fields: mapFields(Object.entries(properties), jsonShape) };
  if (type.includes('array')) return { kind: 'list', item: jsonShape(items) };
  if (type.includes('object')) return { kind: 'map', item: { kind: 'string' } };
  if (type.includes('boolean')) return { kind: 'boolean' };
  return type.includes('string') ? { kind: 'string' } : signed(53);
}
