import type { RecordScan } from '@millrace/client';
import type { Inspector } from '@millrace/client/internal/registry/inspector';
import type { Decoded } from '@millrace/client/internal/registry/json-lines';
import type { RawBatch } from '@millrace/client/low-level';
import { recordAt } from '@millrace/protocol/records/iterate';
import { decodeFrames, framesOf } from './decoding.js';
import type { RecordFormat } from './formats.js';
import type { Output } from './output.js';

/** Prints the records of batches in a format, or else as plain values. With an inspector, it decodes those that have a schema. */
export class Printer {
  readonly #output: Output;
  readonly #format: RecordFormat | undefined;
  readonly #inspector: Inspector | undefined;
  /** If `print` stopped at its limit: the offset after the last printed record. */
  stoppedAt: number | undefined;

  constructor(output: Output, format: RecordFormat | undefined, inspector?: Inspector) {
    this.#output = output;
    this.#format = format;
    this.#inspector = inspector;
  }

  /** Prints at most `limit` records, all below `endOffset`, and returns how many were printed. */
  async print(batch: RawBatch, limit: number, endOffset = Number.POSITIVE_INFINITY): Promise<number> {
    const inspector = this.#inspector;
    let count = 0;
    for (let scan = batch.next(); scan !== undefined && scan.offset < endOffset; scan = batch.next()) {
      const frames = inspector && framesOf(scan, this.#format !== undefined);
      this.#printRecord(batch, scan, inspector && frames && (await decodeFrames(inspector, frames)));
      if (++count < limit) continue;
      this.stoppedAt = scan.offset + 1;
      break;
    }
    return count;
  }

  #printRecord({ topic, partition }: RawBatch, scan: RecordScan, decoded: Decoded | undefined): void {
    if (this.#format !== undefined) this.#format(this.#output, { topic, partition, record: recordAt(scan), decoded });
    else if (decoded?.value !== undefined) this.#output.text(`${decoded.value.json}\n`);
    // A null value prints as an empty line. Use `--json` to distinguish it from an empty value.
    else this.#output.line(scan.bytes, scan.valueFrom, Math.max(scan.valueFrom, scan.valueEnd));
  }
}
