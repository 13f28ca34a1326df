import type { Prepare, RecordPart, SerializedRecord } from '../core/serde.js';
import type { RegistryApi } from './api.js';
import type { Decoders } from './decoders.js';
import { isNotFound, RegistryError } from './errors.js';
import { readFrame } from './framing.js';
import type { SchemaId } from './schema.js';

/** After this many unknown IDs in a batch, the others are checked against a list of all IDs and not one by one. */
const missesMax = 100;

/** Loads the decoders for a batch. Any producer can write any ID, so a bad one must fail only its own record. */
export function createPrepare(api: RegistryApi, decoders: Decoders): Prepare {
  return async (records, part, signal) => {
    let misses = 0;
    let existing: ReadonlySet<SchemaId> | undefined;
    for (const [id, topic] of missingIds(decoders, records, part)) {
      if (existing?.has(id) === false) continue;
      try {
        await decoders.load(id, signal);
      } catch (error) {
        // If the topic's own subject is readable, the denied ID is a foreign one. Otherwise an ACL is missing.
        const isDenied = error instanceof RegistryError && error.status === 403;
        if (!isDenied || !(await hasSubject(api, `${topic}-${part}`, signal))) throw error;
      }
      if (decoders.get(id) === undefined && ++misses === missesMax) existing = await api.listIds({ signal });
    }
  };
}

/** The IDs in the records for which there is no decoder yet, each with a topic that has it. */
function missingIds(decoders: Decoders, records: Iterable<SerializedRecord>, part: RecordPart): Map<SchemaId, string> {
  const missing = new Map<SchemaId, string>();
  for (const record of records) {
    const bytes = record[part];
    const frame = bytes && readFrame(bytes, record.headers, part);
    if (frame && decoders.get(frame.id) === undefined) missing.set(frame.id, record.topic);
  }
  return missing;
}

async function hasSubject(api: RegistryApi, subject: string, signal: AbortSignal | undefined): Promise<boolean> {
  try {
    await api.listVersions(subject, { deleted: true, signal });
    return true;
  } catch (error) {
    if (isNotFound(error)) return false;
    throw error;
  }
}
