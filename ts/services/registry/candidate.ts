// Prepares a schema that a client wants to register, look up or check. The schema is parsed with its references, printed in a
// canonical form and hashed. The registry finds an equal stored schema by that hash, its digest. The normalized digest also
// ignores differences in order, where order has no meaning.

import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { SchemaBudget, SchemaSource } from '@millrace/protocol/schemas/source';
import type { SchemaContent, SchemaReference, SchemaRequest, SchemaType } from '../../model/schema-registry.js';
import { avro } from './avro/avro.js';
import type { Format } from './format.js';
import { jsonSchema } from './json-schema/json-schema.js';
import { checkSchemaSize } from './limits.js';
import { protobuf } from './protobuf/protobuf.js';
import { sourceOf } from './queries.js';
import type { Digests, SchemaRecord } from './records.js';
import { effectiveConfig } from './settings.js';
import type { RegistryState } from './state.js';

export const formats: Readonly<Record<SchemaType, Format>> = { AVRO: avro, JSON: jsonSchema, PROTOBUF: protobuf };

/** A client's schema, validated and in the form in which it would be stored. */
export interface Candidate extends Digests {
  readonly content: SchemaContent;
  readonly source: SchemaSource;
  readonly isNormalized: boolean;
}

export function candidateOf(state: RegistryState, request: SchemaRequest, budget: SchemaBudget): Candidate {
  checkSchemaSize(request.content.schema);
  const given = { ...request.content, references: request.content.references?.map((each) => pinned(state, each)) };
  const source = sourceOf(state, given, budget);
  const texts = formats[given.schemaType].canonicalize(source, budget);
  const isNormalized = request.normalize || effectiveConfig(state, request.subject).normalize === true;
  const text = isNormalized ? texts.normalized : texts.text;
  checkSchemaSize(text);
  const digests = { digest: digestOf(given, text), normalizedDigest: digestOf(given, texts.normalized) };
  return { content: { ...given, schema: text }, source: { ...source, text }, isNormalized, ...digests };
}

/** Version -1 stands for the subject's latest version at this moment. */
export function pinned(state: RegistryState, reference: SchemaReference): SchemaReference {
  if (reference.version !== -1) return reference;
  return { ...reference, version: state.versions(reference.subject, 'live').at(-1)?.version ?? -1 };
}

function digestOf({ schemaType, references = [] }: SchemaContent, text: string): string {
  const sorted = references.map(({ name, subject, version }) => JSON.stringify([name, subject, version])).sort();
  return hash('sha256', JSON.stringify([schemaType, sorted, text]), 'base64url');
}

/** Whether a stored schema equals the candidate. Metadata and rules count only if given, because serializers send none. */
export function matches({ content, digest, normalizedDigest, isNormalized }: Candidate, stored: SchemaRecord): boolean {
  const isSameText = isNormalized ? normalizedDigest === stored.normalizedDigest : digest === stored.digest;
  const agreesOn = (key: 'metadata' | 'ruleSet') => content[key] === undefined || isDeepStrictEqual(content[key], stored[key]);
  return isSameText && agreesOn('metadata') && agreesOn('ruleSet');
}
