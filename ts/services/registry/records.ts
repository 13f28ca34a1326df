// The values in the topic __schemas, as JSON. Each record stands alone, so compaction may leave them in any order.

import type {
  IdentifiedSchema,
  RegistryConfig,
  RegistryMode,
  SettingScope,
  SubjectVersion,
} from '../../model/schema-registry.js';
import type { StateUpdate } from '../state-topic.js';

/** Hashes of a schema's type, references and canonical text. They are stored, so that a node parses no schema when it starts. */
export interface Digests {
  readonly digest: string;
  readonly normalizedDigest: string;
}

/** Exists while at least one version has its ID, and never changes. */
export interface SchemaRecord extends IdentifiedSchema, Digests {
  readonly kind: 'schema';
}

export interface VersionRecord extends SubjectVersion {
  readonly kind: 'version';
  readonly id: number;
  readonly deleted: boolean;
}

export type RegistryRecord =
  | SchemaRecord
  | VersionRecord
  /** The highest ID so far. It is never deleted, so the ID of a deleted schema is not assigned again. */
  | { readonly kind: 'last-id'; readonly id: number }
  | { readonly kind: 'config'; readonly scope: SettingScope; readonly config: RegistryConfig }
  | { readonly kind: 'mode'; readonly scope: SettingScope; readonly mode: RegistryMode };

export type Update<Outcome> = StateUpdate<RegistryRecord, Outcome>;
export type Change = Update<unknown>['changes'][number];

/** The part of `StateTopic` that the registry uses. */
export interface RegistryLog {
  sync(): Promise<void>;
  ensureTopic(): Promise<void>;
  update<Outcome>(decide: () => Update<Outcome>): Promise<Outcome>;
}

export const versionKeyOf = ({ subject, version }: SubjectVersion) => `version/${version}/${subject}`;

function recordKey(record: RegistryRecord): string {
  if (record.kind === 'version') return versionKeyOf(record);
  if (record.kind === 'schema') return `schema/${record.id}`;
  return record.kind === 'last-id' ? record.kind : `${record.kind}/${record.scope}`;
}

export const put = (record: RegistryRecord): Change => [recordKey(record), record];
export const remove = (record: RegistryRecord): Change => [recordKey(record), null];

/** What a record counts against the registry's capacity: its text, and an allowance for its place in the indexes. */
export function sizeOf(record: RegistryRecord): number {
  const overhead = 512;
  if (record.kind === 'last-id') return 0;
  if (record.kind !== 'schema') return overhead + 2 * recordKey(record).length;
  // Parsed JSON takes many times the memory of its text.
  return overhead + record.schema.length + 8 * JSON.stringify([record.references, record.metadata, record.ruleSet]).length;
}
