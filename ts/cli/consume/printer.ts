import { nullLength, type RawBatch, type RecordScan, readHeaders } from '@millrace/client';
import type { Inspector } from '@millrace/client/internal/registry/inspector';
import { type Decoded, decodeFrames, framesOf } from './decoding.js';
import { jsonLine } from './json-lines.js';
import type { Output } from './output.js';

/** Prints the records of batches as plain values or as JSON. With an inspector, it decodes those that have a schema. */
export class Printer {
  readonly #output: Output;
  readonly #json: boolean;
  readonly #inspector: Inspector | undefined;
  /** If `print` stopped at its limit: the offset after the last printed record. */
  stoppedAt: number | undefined;

  constructor(output: Output, json: boolean, inspector?: Inspector) {
    this.#output = output;
    this.#json = json;
    this.#inspector = inspector;
  }

  /** Prints at most `limit` records and returns how many were printed. */
  async print(batch: RawBatch, limit: number): Promise<number> {
    const inspector = this.#inspector;
    let count = 0;
    for (let scan = batch.next(); scan !== undefined; scan = batch.next()) {
      const frames = inspector && framesOf(scan, this.#json);
      this.#printRecord(batch, scan, inspector && frames && (await decodeFrames(inspector, frames)));
      if (++count < limit) continue;
      this.stoppedAt = scan.offset + 1;
      break;
    }
    return count;
  }

  #printRecord({ topic, partition }: RawBatch, scan: RecordScan, decoded: Decoded | undefined): void {
    if (this.#json) this.#output.text(jsonLine(topic, partition, recordOf(scan), decoded));
    else if (decoded?.value !== undefined) this.#output.text(`${decoded.value.json}\n`);
    // A null value prints as an empty line. Use `--json` to distinguish it from an empty value.
    else this.#output.line(scan.bytes, scan.valueFrom, Math.max(scan.valueFrom, scan.valueEnd));
  }
}

function recordOf(scan: RecordScan) {
  const part = (from: number, end: number) => (end === nullLength ? null : scan.bytes.subarray(from, end));
  const [key, value] = [part(scan.keyFrom, scan.keyEnd), part(scan.valueFrom, scan.valueEnd)];
  return { offset: scan.offset, timestamp: scan.timestamp, key, value, headers: readHeaders(scan) };
}
