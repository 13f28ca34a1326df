import type { RecordPart } from '@millrace/client';
import { type Frame, readFrame } from '@millrace/client/internal/registry/framing';
import { type Inspected, Inspector } from '@millrace/client/internal/registry/inspector';
import { type SchemaRegistry, schemaRegistry } from '@millrace/client/registry';
import { signal } from '@preact/signals';
import { type RecordRow, type SourceRecord, sourceOf } from '../tail/row.js';
import { gatewayOrigins, storedToken } from './http.js';

// Lets the console show keys and values that were written with a schema from the registry (Avro, Protobuf or JSON Schema) as
// JSON. A frame is such a key or value, split into its schema ID and its payload. Schemas are fetched on first use, so a record
// is shown as plain bytes until its schema has arrived.

type Parts = Pick<SourceRecord, 'key' | 'value' | 'headers'>;

/** A client of the cluster's registry, with the current login. */
export function registry(): SchemaRegistry {
  const auth = storedToken() === undefined ? undefined : { token: () => storedToken() ?? '' };
  return schemaRegistry(gatewayOrigins(), { auth, requestTimeoutMs: 10_000 });
}

function frameOf(record: Parts, part: RecordPart): Frame | undefined {
  const bytes = record[part];
  return bytes === null ? undefined : readFrame(bytes, record.headers, part);
}

/** Decodes the records of a topic view. Only the rows on screen, and the records that a filter tests, are decoded. */
export class RecordDecoder {
  /** Why a schema could not be fetched, or empty. */
  readonly problem = signal('');
  readonly #loadsCount = signal(0);
  readonly #inspector = new Inspector(registry(), (problem) => {
    this.problem.value = problem;
  });

  /** For components. If the schema is not there yet, the caller renders again when it is. */
  shown(row: RecordRow, part: RecordPart): Inspected | undefined {
    const isWhole = row[part].size === row[part].bytes?.length;
    const frame = isWhole ? frameOf(sourceOf(row), part) : undefined;
    if (frame === undefined) return undefined;
    const inspected = this.#inspector.inspect(frame);
    if (inspected !== undefined) return inspected;
    // Reading the signal subscribes the component to it.
    void this.#loadsCount.value;
    void this.#inspector.load(frame)?.then(() => this.#loadsCount.value++);
    return undefined;
  }

  /** Fetches the schemas that `textOf` needs for these records. */
  async load(records: readonly Parts[]): Promise<void> {
    const loads = new Set<Promise<void> | undefined>();
    for (const part of ['key', 'value'] as const) {
      for (const record of records) {
        const frame = frameOf(record, part);
        if (frame !== undefined) loads.add(this.#inspector.load(frame));
      }
    }
    await Promise.all(loads);
  }

  readonly textOf = (record: Parts, part: RecordPart): string | undefined => {
    const frame = frameOf(record, part);
    return frame && this.#inspector.inspect(frame)?.json;
  };
}
