import { readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import {
  type SchemaDefinition,
  type SchemaReference,
  type SchemaRegistry,
  type SchemaType,
  schemaRegistry,
} from '@millrace/client/registry';
import { formatAddress } from '@millrace/common/quantities';
import type { ExitReason } from '../../model/exit-codes.js';
import type { ClientOptions, GatewayAddress } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import type { Terminal } from '../command.js';
import type { OptionValues } from '../options.js';
import { UsageError } from '../usage-error.js';

export function registryOf(addresses: readonly GatewayAddress[]): SchemaRegistry {
  const { ssl = false, auth } = addresses[0] ?? {};
  return schemaRegistry(addresses.map(formatAddress), { ssl, auth });
}

export function withRegistry(
  options: ClientOptions,
  terminal: Terminal,
  use: (registry: SchemaRegistry) => Promise<ExitReason>,
): Promise<ExitReason> {
  return withGateway(options, terminal, (address, others) => use(registryOf([address, ...others])));
}

export const subjectArgument = { name: 'SUBJECT', help: 'subject name, usually TOPIC-value or TOPIC-key' };
export const optionalSubjectArgument = {
  name: 'SUBJECT',
  help: "subject name (default: the registry's own setting)",
  isOptional: true,
} as const;
export const versionArgument = { name: 'VERSION', help: 'version number (default: latest)', isOptional: true } as const;
export const fileArgument = { name: 'FILE', help: 'file with the schema (default: stdin)', isOptional: true } as const;

export const definitionOptions = {
  type: { kind: 'choice', choices: ['avro', 'protobuf', 'json'], help: "the schema's format (default: detected from the file)" },
  reference: {
    kind: 'list',
    value: 'NAME=SUBJECT:VERSION',
    help: 'a schema that this one uses; NAME is its Avro type name, import path or $ref',
  },
} as const;

export function parseVersion(version: string | undefined): number | 'latest' {
  if (version === undefined || version === 'latest') return 'latest';
  if (/^[1-9]\d{0,8}$/.test(version)) return Number(version);
  throw new UsageError(`a version must be a positive number or latest, not "${version}"`);
}

export async function readDefinition(file: string, options: OptionValues<typeof definitionOptions>): Promise<SchemaDefinition> {
  const references = options.reference.map(parseReference);
  const schema = await readSchema(file);
  return { type: (options.type?.toUpperCase() as SchemaType | undefined) ?? detectType(file, schema), schema, references };
}

async function readSchema(file: string): Promise<string> {
  if (file === '-' && process.stdin.isTTY) throw new UsageError('name the file with the schema, or pipe the schema in');
  try {
    return await (file === '-' ? text(process.stdin) : readFile(file, 'utf8'));
  } catch (error) {
    throw new UsageError(`cannot read the schema in ${file} (${(error as NodeJS.ErrnoException).code})`);
  }
}

function parseReference(reference: string): SchemaReference {
  const [, name, subject, version] = /^([^=]+)=(.+):(\d+)$/.exec(reference) ?? [];
  if (name !== undefined && subject !== undefined) return { name, subject, version: Number(version) };
  throw new UsageError(`--reference must be NAME=SUBJECT:VERSION, such as money.proto=money:1, not "${reference}"`);
}

/** Avro schemas are often kept in .json files, so that extension decides nothing. */
function detectType(file: string, schema: string): SchemaType {
  if (file.endsWith('.avsc')) return 'AVRO';
  if (file.endsWith('.proto') || /^[ \t]*(syntax|edition|package|message)\b/m.test(schema)) return 'PROTOBUF';
  if (/"\$schema"\s*:|"type"\s*:\s*"object"/.test(schema)) return 'JSON';
  if (/^\s*["[]|"type"\s*:\s*"(record|enum|fixed)"/.test(schema)) return 'AVRO';
  throw new UsageError("cannot detect the schema's format; pass --type avro, protobuf or json");
}
