// Derives the stable formats and APIs (docs/reference/stability.md) from their declarations. tidy/surface-rule.ts checks that no
// item disappears. Each item is therefore written so that a compatible change only adds items, and any other change replaces one.

import { hash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { JsonSchema } from '@millrace/protocol/admin/operations/schema';
import { errors } from '@millrace/protocol/errors';
import { apis } from '@millrace/protocol/kafka/apis';
import ts from 'typescript';
import { root } from '#paths';
import { loadProtocol } from '#protocol-types';
import { historySchemas } from '#ts/broker/history/reports';
import { copyCall, statusCall, verifyCall } from '#ts/broker/repair/peer-requests';
import { admission, offer, requests } from '#ts/cluster/controller/requests';
import { type MetadataRecord, metadataVersionOf } from '#ts/cluster/metadata/records/record';
import { nodeCalls } from '#ts/cluster/node/node-requests';
import { runDetails } from '#ts/cluster/quorum/run-identity';
import { proxySchemas } from '#ts/gateway/proxy/protocol';
import { metadataVersions } from '#ts/model/cluster';
import { handshakeSchemas, peerVersions } from '#ts/rpc/peer/hello';
import { compilerOptions, entryPoints } from './release/library-package.ts';
import type { Surface } from './tidy/surface-rule.ts';

type Add = (subject: string, ...items: readonly string[]) => void;

export function currentSurface(): Surface {
  const surface = new Map<string, Set<string>>();
  const add: Add = (subject, ...items) => {
    if (items.length > 0) surface.set(subject, new Set([...(surface.get(subject) ?? []), ...items]));
  };
  for (const part of [formats, metadata, peers, websocket, kafka, sdkCore]) part(add);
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
 * Returns the types that a schema allows, and adds the fields of its objects under subjects of their own. The number of required
 * fields is an item too, so that a new required field is a change.
 */
function typesOf(add: Add, subject: string, schema: JsonSchema): readonly string[] {
  const { type = 'any', enum: choices, anyOf, items, properties = {}, required = [], additionalProperties } = schema;
  const inner = (each: JsonSchema) => typesOf(add, subject, each);
  if (choices !== undefined) return choices.map((choice) => `'${choice}'`.replaceAll(' ', '_'));
  if (anyOf !== undefined) return anyOf.flatMap(inner);
  if (typeof type === 'object') return type.flatMap((each) => inner({ ...schema, type: each }));
  if (items !== undefined) return inner(items).map((each) => `${each}[]`);
  if (type !== 'object') return [type];
  if (additionalProperties) return inner(additionalProperties).map((each) => `map<${each}>`);
  for (const [name, field] of Object.entries(properties)) {
    const key = required.includes(name) ? name : `${name}?`;
    add(subject, ...typesOf(add, `${subject}.${name}`, field).map((each) => `${key}:${each}`));
  }
  add(subject, `required=${required.length}`);
  return ['object'];
}

function peers(add: Add): void {
  const addAll = (subject: string, table: object) => {
    for (const [name, value] of Object.entries(table)) {
      if (typeof value !== 'object') continue;
      const isSchema = Object.keys(value).length === 0 || ['type', 'enum', 'anyOf'].some((keyword) => keyword in value);
      if (isSchema) add(`${subject} ${name}`, ...typesOf(add, `${subject} ${name}`, JSON.parse(JSON.stringify(value))));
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

function kafka(add: Add): void {
  for (const { name, served } of apis) add(`kafka ${name}`, ...range(...served));
}

/** Loads only our own sources and the smallest standard library, because other packages' types take seconds to parse. */
function ownProgram(files: readonly string[]): ts.Program {
  const options = { ...compilerOptions(), types: [], lib: ['lib.es5.d.ts'] };
  const host = ts.createCompilerHost(options);
  const getSourceFile: typeof host.getSourceFile = (name, ...rest) =>
    name.includes('/node_modules/') && !name.endsWith('/lib.es5.d.ts') ? undefined : host.getSourceFile(name, ...rest);
  return ts.createProgram(files, options, { ...host, getSourceFile });
}

/** The modules whose exports are outside the SDK's core: administration, queues, request and reply, and instrumentation. */
const unstableModules =
  /\/src\/(admin\/|security\/|core\/(queue\/|request\/|(descriptions|lookups|observer|stored-batches)\.ts))/;

/** The members of `Client` that are outside the SDK's core. */
const unstableClientMembers = new Set(['admin', 'cancel', 'queue', 'request', 'schedule', 'serve', 'traceRecord', 'tracing']);

/** Lists the exported names of the SDK's core, and the public members of its classes and types. Signatures are not compared. */
function sdkCore(add: Add): void {
  const entries = entryPoints(join(root, 'packages/client')).filter(({ specifier }) => specifier === '@millrace/client');
  const program = ownProgram(entries.map(({ source }) => source));
  const checker = program.getTypeChecker();
  const pathOf = (node: ts.Declaration) => relative(root, node.getSourceFile().fileName);
  const isOwn = (node: ts.Declaration) => !pathOf(node).includes('node_modules');
  const isPublic = (node: ts.Declaration) =>
    !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
    !ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');
  for (const { specifier, source, isForBrowsers } of entries) {
    const module = checker.getSymbolAtLocation(program.getSourceFile(source) as ts.SourceFile) as ts.Symbol;
    for (const exported of checker.getExportsOfModule(module)) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      if (symbol.declarations?.some((node) => unstableModules.test(pathOf(node)))) continue;
      add(`npm ${specifier}${isForBrowsers ? ' (browser)' : ''}`, exported.name);
      if (!(symbol.flags & ts.SymbolFlags.Type)) continue;
      const members = checker
        .getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol))
        .filter((member) => /^[a-z]/i.test(member.name) && member.declarations?.some((node) => isOwn(node) && isPublic(node)))
        .filter(({ name }) => exported.name !== 'Client' || !unstableClientMembers.has(name));
      const items = members.map(({ name, flags }) => (flags & ts.SymbolFlags.Optional ? `${name}?` : name));
      add(`npm ${specifier} ${exported.name}`, ...items);
    }
  }
}
