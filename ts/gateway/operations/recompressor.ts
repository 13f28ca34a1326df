import { constants, crc32, deflateRawSync } from 'node:zlib';
import { concatBytes } from '@millrace/common/bytes';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { compressionNames, type TopicCompression } from '@millrace/protocol/produce-rules';
import { compressionIdOf, layout } from '@millrace/protocol/records/header';
import type { RecordProcessor } from '../../model/ports.js';
import { isIntact } from './intact-batch.js';

const gzipId = compressionNames.indexOf('gzip');
/** The magic number and the deflate method, followed by no flags, no time and an unknown operating system (RFC 1952). */
const gzipHeader = Buffer.from('1f8b08000000000000ff', 'hex');
/** The bytes that one step compresses, in up to about 3 ms. This is also the size of deflate's window. */
const stepSize = 32 << 10;
/** Memory for the uncompressed batches whose compression is paused. */
const pausedSizeMax = 32 << 20;

const busy: Failure = { error: 'overloaded', message: 'too many batches are being recompressed; send this one again' };

/** Recompresses batches with their topic's codec. gzip can take 75 ms for each megabyte, so it works in steps. */
export class Recompressor {
  readonly #work: RecordProcessor;
  #pausedSize = 0;

  constructor(work: RecordProcessor) {
    this.#work = work;
  }

  *recompress(batch: Uint8Array, compression: TopicCompression): Stepwise<Result<Uint8Array, Failure>> {
    const needsGzip = compression.id === gzipId && compressionIdOf(batch) !== gzipId;
    const found = this.#work.recompress(batch, needsGzip ? { id: 0, level: 0 } : compression);
    // Pass a corrupt batch through, so that the log rejects it as corrupt. A new CRC would hide the damage.
    if ((!found.ok || needsGzip) && !isIntact(batch)) return ok(batch);
    if (!found.ok)
      return failed({ error: 'invalid-batch', message: `the records cannot be recompressed: ${found.error.message}` });
    if (!needsGzip) return found;
    // The caller keeps its own batch valid, so only a decompressed copy takes more memory.
    const size = found.value === batch ? 0 : found.value.length;
    if (size > stepSize && this.#pausedSize > 0 && this.#pausedSize + size > pausedSizeMax) return failed(busy);
    this.#pausedSize += size;
    try {
      return ok(yield* this.#gzipped(found.value, compression.level));
    } finally {
      this.#pausedSize -= size;
    }
  }

  *#gzipped(uncompressed: Uint8Array, level: number): Stepwise<Uint8Array> {
    const parts = yield* gzipInSteps(uncompressed.subarray(layout.headerSize), level);
    const batch = concatBytes([uncompressed.subarray(0, layout.headerSize), ...parts]);
    const view = new DataView(batch.buffer, batch.byteOffset, batch.length);
    view.setInt32(layout.length, batch.length - layout.prefixSize);
    view.setInt16(layout.attributes, view.getInt16(layout.attributes) | gzipId);
    view.setUint32(layout.crc, this.#work.crc32c(batch.subarray(layout.attributes)));
    return batch;
  }
}

/** Returns the parts of one gzip member. Each step continues its deflate stream, with the step before as the dictionary. */
export function* gzipInSteps(bytes: Uint8Array, level: number): Generator<undefined, Uint8Array[], void> {
  const parts: Uint8Array[] = [gzipHeader];
  let checksum = 0;
  for (let at = 0; ; at += stepSize) {
    const part = bytes.subarray(at, at + stepSize);
    const isLast = at + stepSize >= bytes.length;
    const dictionary = bytes.subarray(Math.max(0, at - stepSize), at);
    parts.push(deflateRawSync(part, { level, dictionary, finishFlush: isLast ? constants.Z_FINISH : constants.Z_SYNC_FLUSH }));
    checksum = crc32(part, checksum);
    if (isLast) break;
    yield;
  }
  const trailer = Buffer.alloc(8);
  trailer.writeUInt32LE(checksum);
  trailer.writeUInt32LE(bytes.length, 4);
  return [...parts, trailer];
}
