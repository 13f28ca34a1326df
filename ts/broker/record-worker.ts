// The tasks that the `RecordPool` thread runs.

import type { Decoder } from '@millrace/client/internal/registry/decoders';
import { readFrame } from '@millrace/client/internal/registry/framing';
import { decodeToJson } from '@millrace/client/internal/registry/inspector';
import { loadFormat } from '@millrace/client/internal/registry/load';
import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { decodedSizeMax } from '@millrace/protocol/record-query';
import type { DecodedRecords, ScanResult, ScanSchema, ScanTask } from '../gateway/http/ports.js';
import { type Decompress, decodeRecords, decompressedSizeMax } from '../gateway/http/record-views.js';
import { type ScanPorts, scanBatches } from '../gateway/http/search/scan.js';
import type { SchemaKey } from '../model/schema-registry.js';
import { decompressRecordsInto } from '../native/codec.js';
import { prefilter } from '../native/prefilter.js';
import type { DecodeTask } from './record-pool.js';

/** The only decompression buffer. Its pages become resident as batches fill them, and are freed when the idle thread stops. */
const decompressed = new Uint8Array(decompressedSizeMax);
const decompress: Decompress = (batch) => decompressRecordsInto(batch, decompressed);

export function decode({ batches, from, limits }: DecodeTask): Result<DecodedRecords, Failure> {
  return decodeRecords(batches, from, limits, decompress);
}

/** The decoders of recent scans, by their schema's GUID. One is `undefined` if its schema cannot be used. */
const decoders = new Map<string, Decoder | undefined>();
const decodersMax = 64;
const missingMax = 256;

export async function scan(task: ScanTask): Promise<Result<ScanResult, Failure>> {
  const types = new Set([...task.schemas.values()].flatMap((schema) => schema?.type ?? []));
  const formats = new Map(await Promise.all([...types].map(async (type) => [type, await loadFormat(type)] as const)));
  const decoderOf = ({ guid, type, ...source }: ScanSchema) => {
    if (decoders.has(guid)) return decoders.get(guid);
    if (decoders.size >= decodersMax) decoders.clear();
    try {
      const format = formats.get(type);
      decoders.set(guid, format && { type, decode: format.decoder(source, undefined, { json: true }) });
    } catch {
      decoders.set(guid, undefined);
    }
    return decoders.get(guid);
  };
  const missing = new Set<SchemaKey>();
  const decodePart: ScanPorts['decode'] = (record, part) => {
    const bytes = record[part];
    const frame = bytes && readFrame(bytes, record.headers, part);
    if (!frame) return undefined;
    if (!task.schemas.has(frame.id) && missing.size < missingMax) missing.add(frame.id);
    const schema = frame.payload.length > decodedSizeMax ? undefined : task.schemas.get(frame.id);
    const decoder = schema && decoderOf(schema);
    return (decoder && decodeToJson(decoder, frame.payload)) ?? null;
  };
  const scanned = scanBatches(task, { decompress, prefilter, decode: decodePart, monotonicMs: () => performance.now() });
  return ok(missing.size === 0 ? scanned : { ...scanned, missing: { schemas: [...missing], batches: task.batches } });
}
