import type { Versions } from '@millrace/protocol/kafka/api';
import { apis } from '@millrace/protocol/kafka/apis';
import { type Field, type Fields, noUuid } from '@millrace/protocol/kafka/field';
import { describe, expect, test } from 'vitest';
import { goldenLines } from '../../../support/kafka/messages.js';

// Compares each schema with Kafka's own message definition. This also covers properties that are not visible in the encoded
// bytes, such as a field's default and whether it is ignorable.

interface Definition {
  readonly name: string;
  readonly type: string;
  readonly versions: string;
  readonly nullableVersions?: string;
  readonly tag?: number;
  readonly default?: string | number | boolean;
  readonly ignorable?: boolean;
  readonly fields?: readonly Definition[];
}

interface GoldenDefinition {
  readonly definition?: 'request' | 'response';
  readonly fields: readonly Definition[];
}

/** A field's properties in a form that can be compared, limited to the supported versions. */
interface FieldSummary {
  readonly name: string;
  readonly type: string;
  readonly versions: Versions;
  readonly nullableFrom: number | undefined;
  readonly tag: number | undefined;
  readonly fallback: unknown;
  /** Undefined if the field exists in every version. */
  readonly isIgnorable: boolean | undefined;
  readonly fields: readonly FieldSummary[] | undefined;
}

/**
 * Parses "3", "3-7" or "3+" and intersects it with the given range. The result is empty if its first version is above its
 * last.
 */
function rangeOf(text: string, [first, last]: Versions): Versions {
  const [from, to = text.endsWith('+') ? last : from] = text.replace('+', '').split('-').map(Number);
  return [Math.max(from ?? 0, first), Math.min(to ?? last, last)];
}

const zeros: Readonly<Record<string, unknown>> = { bool: false, string: '', bytes: 'empty', records: 'empty', uuid: noUuid };

function kafkaDefault({ type, default: text, fields }: Definition): unknown {
  if (text === undefined || text === '') return type.startsWith('[]') || fields !== undefined ? 'empty' : (zeros[type] ?? 0);
  if (text === 'null') return null;
  if (type === 'bool') return String(text) === 'true';
  return Math.min(Number(text), Number.MAX_SAFE_INTEGER);
}

function schemaDefault({ type, traits }: Field): unknown {
  if (traits.fallback !== undefined) return traits.fallback;
  if (typeof type === 'object') return 'empty';
  return zeros[type === 'boolean' ? 'bool' : type] ?? 0;
}

function summarizeKafkaFields(definitions: readonly Definition[], within: Versions): readonly FieldSummary[] {
  return definitions.flatMap((definition): readonly FieldSummary[] => {
    const { name, type, nullableVersions, tag, ignorable = false, fields } = definition;
    const versions = rangeOf(definition.versions, within);
    if (versions[0] > versions[1]) return [];
    const nullable = nullableVersions === undefined ? undefined : rangeOf(nullableVersions, versions);
    return [
      {
        name: name.charAt(0).toLowerCase() + name.slice(1),
        type: type.replace(/[A-Z]\w*/, 'struct'),
        versions,
        nullableFrom: nullable !== undefined && nullable[0] <= nullable[1] ? nullable[0] : undefined,
        tag,
        fallback: kafkaDefault(definition),
        isIgnorable: coversAllVersions(versions, within) ? undefined : ignorable,
        fields: fields && summarizeKafkaFields(fields, versions),
      },
    ];
  });
}

function summarizeSchemaFields(fields: Fields, within: Versions): readonly FieldSummary[] {
  return Object.entries(fields).map(([name, field]): FieldSummary => {
    const { from, to, nullableFrom, tag, isIgnorable } = field.traits;
    const versions: Versions = [Math.max(from, within[0]), Math.min(to, within[1])];
    const element = typeof field.type === 'object' && 'array' in field.type ? field.type.array : undefined;
    const type = (element ?? field).type;
    return {
      name,
      type: `${element === undefined ? '' : '[]'}${nameOf(type)}`,
      versions,
      nullableFrom: nullableFrom <= versions[1] ? Math.max(nullableFrom, versions[0]) : undefined,
      tag,
      fallback: schemaDefault(field),
      isIgnorable: coversAllVersions(versions, within) ? undefined : isIgnorable,
      fields: typeof type === 'object' && 'struct' in type ? summarizeSchemaFields(type.struct, versions) : undefined,
    };
  });
}

function nameOf(type: Field['type']): string {
  if (typeof type === 'object') return 'struct';
  return type === 'boolean' ? 'bool' : type;
}

function coversAllVersions(versions: Versions, within: Versions): boolean {
  return versions[0] === within[0] && versions[1] === within[1];
}

describe.each(apis.map((api) => [api.name, api] as const))('%s', (_, api) => {
  const definitions = goldenLines<GoldenDefinition>(api);

  test.each(['request', 'response'] as const)("%s matches Kafka's definition", (kind) => {
    const kafkaFields = definitions.find(({ definition }) => definition === kind)?.fields ?? [];
    expect(summarizeSchemaFields(api[kind].fields, api.served)).toEqual(summarizeKafkaFields(kafkaFields, api.served));
  });
});
