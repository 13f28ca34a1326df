import { type RawBatch, readHeaders } from '../../sdk/node/index.js';
import { jsonLine } from './json-lines.js';
import type { Output } from './output.js';

/** Prints the records of batches as plain values or as JSON. */
export class Printer {
  readonly #output: Output;
  readonly #json: boolean;
  /** If `print` stopped at its limit: the offset after the last printed record. */
  stoppedAt: number | undefined;

  constructor(output: Output, json: boolean) {
    this.#output = output;
    this.#json = json;
  }

  /** Prints at most `limit` records and returns how many were printed. */
  print(batch: RawBatch, limit: number): number {
    return this.#json ? this.#printJson(batch, limit) : this.#printValues(batch, limit);
  }

  #printValues(batch: RawBatch, limit: number): number {
    const output = this.#output;
    let count = 0;
    for (let scan = batch.next(); scan !== undefined; scan = batch.next()) {
      // A null value prints as an empty line. Use `--json` to distinguish it from an empty value.
      output.line(scan.bytes, scan.valueFrom, Math.max(scan.valueFrom, scan.valueEnd));
      if (++count < limit) continue;
      this.stoppedAt = scan.offset + 1;
      break;
    }
    return count;
  }

  #printJson(batch: RawBatch, limit: number): number {
    const { topic, partition } = batch;
    let count = 0;
    for (let scan = batch.next(); scan !== undefined; scan = batch.next()) {
      this.#output.text(jsonLine(topic, partition, scan, readHeaders(scan)));
      if (++count < limit) continue;
      this.stoppedAt = scan.offset + 1;
      break;
    }
    return count;
  }
}
