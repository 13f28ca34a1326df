// Derives the stable formats and APIs (docs/reference/stability.md) from their declarations. tidy/surface-rule.ts checks that no
// item disappears. Each item is therefore written so that a compatible change only adds items, and any other change replaces one.

import { hash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fullName } from '@millrace/common/metrics/definitions';
import { adminRoutes } from '@millrace/protocol/admin/generated/api';
import type { JsonSchema } from '@millrace/protocol/admin/operations/schema';
import { errors } from '@millrace/protocol/errors';
import { apis } from '@millrace/protocol/kafka/apis';
import { type TopicConfigRow, topicConfigs } from '@millrace/protocol/topic-config';
import ts from 'typescript';
import { root } from '#paths';
import { loadProtocol } from '#protocol-types';
import { historySchemas } from '#ts/broker/history/reports';
import { copyCall, statusCall, verifyCall } from '#ts/broker/repair/peer-requests';
import { connectionOptions } from '#ts/cli/client/bootstrap';
import type { OptionTable } from '#ts/cli/options';
import { registry } from '#ts/cli/registry';
import { admission, offer, requests } from '#ts/cluster/controller/requests';
import { type MetadataRecord, metadataVersionOf } from '#ts/cluster/metadata/records/record';
import { nodeCalls } from '#ts/cluster/node/node-requests';
import { runDetails } from '#ts/cluster/quorum/run-identity';
import { routesWith } from '#ts/gateway/http/http';
import { openapiRoute } from '#ts/gateway/http/openapi';
import { proxySchemas } from '#ts/gateway/proxy/protocol';
import { metadataVersions } from '#ts/model/cluster';
import { brokerSettings, describeSettings } from '#ts/model/config/broker-config';
import { GroupConfigTable } from '#ts/model/config/group-config';
import { exitCodes } from '#ts/model/exit-codes';
import { handshakeSchemas, peerVersions } from '#ts/rpc/peer/hello';
import { metricSets } from './generators.js';
import { compilerOptions, entryPoints } from './release/library-package.js';
import type { Surface } from './tidy/surface-rule.js';

type Add = (subject: string, ...items: readonly string[]) => void;

export async function currentSurface(): Promise<Surface> {
  const surface = new Map<string, Set<string>>();
  const add: Add = (subject, ...items) => {
    if (items.length > 0) surface.set(subject, new Set([...(surface.get(subject) ?? []), ...items]));
  };
  for (const part of [formats, metadata, peers, websocket, rest, kafka, commands, settings, metrics, packages]) await part(add);
  return surface;
}

const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, index) => String(first + index));
const digestOf = (bytes: string | Uint8Array) => hash('sha256', bytes).slice(0, 8);

/** The fuzz targets whose seeds serve as golden files of a format. A Rust test checks that the encoders still write them. */
const formatTargets = [
  'checkpoint',
  'consensus_log',
  'identity',
  'journal_recovery',
  'leader_epochs',
  'metadata_journal',
  'offset_index',
  'producer_state',
  'replication_frames',
  'superblock',
];

/** Returns the names and bytes in a golden file of records. */
function goldenRecords(file: string): readonly (readonly [name: string, hex: string])[] {
  const lines = readFileSync(join(root, 'test/fixtures', file), 'utf8').matchAll(/^(\S+) (\w+)$/gm);
  return Array.from(lines, ([, name = '', hex = '']) => [name, hex]);
}

/** Pins the golden files that a tool can rewrite, such as `vitest --update`. */
function formats(add: Add): void {
  for (const folder of formatTargets.map((target) => `native/fuzz/corpus/${target}`)) {
    const seeds = readdirSync(join(root, folder)).filter((name) => !name.startsWith('found-'));
    add(`format ${folder}`, ...seeds.sort().map((name) => `${name}=${digestOf(readFileSync(join(root, folder, name)))}`));
  }
  add('format metadata records', ...goldenRecords('metadata-records.txt').map(([name, hex]) => `${name}=${digestOf(hex)}`));
}

/** Counts what each metadata version allows, so that adding to an existing version is a change. */
function metadata(add: Add): void {
  const recordVersions = goldenRecords('metadata-records.txt').map(([type]) => metadataVersionOf({ type } as MetadataRecord));
  for (const version of range(metadataVersions.min, metadataVersions.max)) {
    const countIn = (versions: readonly number[]) => versions.filter((each) => String(each) === version).length;
    add(`metadata version ${version}`, `records=${countIn(recordVersions)}`);
  }
}

/**
 * Returns the types that a schema allows, and adds the fields of its objects under subjects of their own. If the schema validates
 * input, the number of required fields is an item too, so that a new required field is a change.
 */
function typesOf(add: Add, subject: string, schema: JsonSchema, isInput: boolean): readonly string[] {
  const { type = 'any', title, enum: choices, anyOf, items, properties = {}, required = [], additionalProperties } = schema;
  const inner = (each: JsonSchema) => typesOf(add, subject, each, isInput);
  if (choices !== undefined) return choices.map((choice) => `'${choice}'`.replaceAll(' ', '_'));
  if (anyOf !== undefined) return anyOf.flatMap(inner);
  if (typeof type === 'object') return type.flatMap((each) => inner({ ...schema, type: each }));
  if (items !== undefined) return inner(items).map((each) => `${each}[]`);
  if (type !== 'object') return [type];
  if (additionalProperties) return inner(additionalProperties).map((each) => `map<${each}>`);
  const owner = title === undefined ? subject : `rest type ${title}`;
  for (const [name, field] of Object.entries(properties)) {
    const key = required.includes(name) ? name : `${name}?`;
    add(owner, ...typesOf(add, `${owner}.${name}`, field, isInput).map((each) => `${key}:${each}`));
  }
  if (isInput) add(owner, `required=${required.length}`);
  return [title ?? 'object'];
}

/** Adds a schema as JSON shows it, which is how the OpenAPI document has it. */
function addSchema(add: Add, subject: string, schema: object, isInput: boolean): void {
  add(subject, ...typesOf(add, subject, JSON.parse(JSON.stringify(schema)), isInput));
}

function peers(add: Add): void {
  const addAll = (subject: string, table: object) => {
    for (const [name, value] of Object.entries(table)) {
      if (typeof value !== 'object') continue;
      const isSchema = Object.keys(value).length === 0 || ['type', 'enum', 'anyOf'].some((keyword) => keyword in value);
      if (isSchema) addSchema(add, `${subject} ${name}`, value, true);
      else addAll(`${subject} ${name}`, value);
    }
  };
  add('peer versions', ...range(peerVersions.min, peerVersions.max));
  addAll('peer', {
    handshake: { ...handshakeSchemas, runDetails, offer, admission },
    controller: requests,
    node: Object.fromEntries(nodeCalls.map((call) => [call.name, call])),
    repair: { copy: copyCall, verify: verifyCall, status: statusCall },
    history: historySchemas,
    proxy: proxySchemas,
  });
}

function websocket(add: Add): void {
  const { types, enums } = loadProtocol();
  for (const { name, fieldsArray } of types) {
    const fields = fieldsArray.map(({ id, name, type, repeated, map, partOf }) => {
      const presence = partOf === null ? '' : partOf.isProto3Optional ? '?' : `(${partOf.name})`;
      return `${id}=${name}${presence}:${type}${repeated ? '[]' : map ? '{}' : ''}`;
    });
    add(`websocket ${name}`, 'message', ...fields);
  }
  for (const { name, values } of enums) add(`websocket ${name}`, ...Object.entries(values).map(([name, id]) => `${id}=${name}`));
  for (const [name, { code, kafka }] of Object.entries(errors)) add('error codes', `${name}=${code}/${kafka}`);
}

function rest(add: Add): void {
  for (const { method, path, parameters = [], body = {}, replies } of routesWith(openapiRoute(() => ({})))) {
    const subject = `rest ${method} ${path}`;
    const query = parameters.filter((parameter) => parameter.in === 'query');
    add(subject, ...query.map(({ name, type, isRequired }) => `${name}${isRequired ? '' : '?'}:${type}`));
    add(subject, `required=${query.filter(({ isRequired }) => isRequired).length}`, ...Object.keys(body));
    for (const schema of Object.values(body)) addSchema(add, `${subject} body`, schema, true);
    for (const [status, { schema = {} }] of Object.entries(replies))
      add(
        subject,
        ...typesOf(add, `${subject} ${status}`, JSON.parse(JSON.stringify(schema)), false).map((each) => `${status}:${each}`),
      );
  }
  add('websocket admin operations', ...Object.keys(adminRoutes));
}

function kafka(add: Add): void {
  for (const { name, served } of apis) add(`kafka ${name}`, ...range(...served));
}

function optionItems(options: OptionTable): readonly string[] {
  return Object.entries(options).flatMap(([name, option]) => [
    ...(option.kind === 'choice' ? option.choices.map((choice) => `--${name}='${choice}'`) : [`--${name}=${option.kind}`]),
    ...(option.short === undefined ? [] : [`-${option.short}=--${name}`]),
  ]);
}

async function commands(add: Add): Promise<void> {
  const connection = optionItems(connectionOptions);
  add('cli connection options', ...connection);
  const settingOptions = new Set(describeSettings().map(({ option }) => option));
  for (const { commandName, load } of registry) {
    const { positionals, options } = await load();
    const own = Object.entries(options).filter(([name]) => commandName !== 'start' || !settingOptions.has(`--${name}`));
    let items = optionItems(Object.fromEntries(own));
    if (connection.every((item) => items.includes(item)))
      items = [...items.filter((item) => !connection.includes(item)), 'connection'];
    const places = positionals.map(
      ({ name, isRepeated }, index) => `${index + 1}=${name.replaceAll(' ', '_')}${isRepeated ? '…' : ''}`,
    );
    add(`cli ${commandName}`, `required=${positionals.filter(({ isOptional }) => !isOptional).length}`, ...places, ...items);
  }
  add('cli exit codes', ...Object.entries(exitCodes).map(([name, { code }]) => `${name}=${code}`));
}

function settings(add: Add): void {
  for (const [name, row] of Object.entries(brokerSettings))
    add(`setting ${name}`, row.kind, ...('choices' in row ? row.choices : []));
  for (const [name, row] of Object.entries<TopicConfigRow>(topicConfigs)) add('setting topic configs', `${name}=${row.default}`);
  for (const { name, value } of new GroupConfigTable().describe('')) add('setting group configs', `${name}=${value}`);
}

function metrics(add: Add): void {
  for (const metric of Object.values(metricSets).flatMap((metricSet) => Object.values(metricSet)))
    add(
      `metric ${fullName(metric)}`,
      metric.kind,
      ...metric.series.flatMap((series) => Object.keys(series).map((label) => `{${label}}`)),
    );
}

/** Loads only our own sources and the smallest standard library, because other packages' types take seconds to parse. */
function ownProgram(files: readonly string[]): ts.Program {
  const options = { ...compilerOptions(), types: [], lib: ['lib.es5.d.ts'] };
  const host = ts.createCompilerHost(options);
  const getSourceFile: typeof host.getSourceFile = (name, ...rest) =>
    name.includes('/node_modules/') && !name.endsWith('/lib.es5.d.ts') ? undefined : host.getSourceFile(name, ...rest);
  return ts.createProgram(files, options, { ...host, getSourceFile });
}

/** Lists the names that each package exports, and the public members of its classes and types. Signatures are not compared. */
function packages(add: Add): void {
  const entries = ['client', 'streams', 'connect'].flatMap((workspace) => entryPoints(join(root, 'packages', workspace)));
  const program = ownProgram(entries.map(({ source }) => source));
  const checker = program.getTypeChecker();
  // The `rest` subjects already have the generated types of the admin API.
  const isOwn = (node: ts.Declaration) => !/node_modules|\/admin\/generated\//.test(node.getSourceFile().fileName);
  const isPublic = (node: ts.Declaration) =>
    !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier);
  const described = new Set<ts.Symbol>();
  for (const { specifier, source, isForBrowsers } of entries) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(source) as ts.SourceFile) as ts.Symbol;
    for (const exported of checker.getExportsOfModule(module)) {
      add(`npm ${specifier}${isForBrowsers ? ' (browser)' : ''}`, exported.name);
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      if (described.has(symbol) || !(symbol.flags & ts.SymbolFlags.Type)) continue;
      described.add(symbol);
      const members = checker
        .getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol))
        .filter((member) => /^[a-z]/i.test(member.name) && member.declarations?.some((node) => isOwn(node) && isPublic(node)));
      const items = members.map(({ name, flags }) => (flags & ts.SymbolFlags.Optional ? `${name}?` : name));
      add(`npm ${specifier} ${exported.name}`, ...items);
    }
  }
}
