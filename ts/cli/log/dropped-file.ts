// Reads a file of "dropped records" for `millrace log dump`. When a node has to drop records that may have been acknowledged, it
// keeps their batches in such a file, so that an operator can still retrieve them. The file may be damaged, so the reader checks
// each batch's CRC, and after a bad one searches for the next intact batch.

import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { ok } from '@millrace/common/result';
import type { DroppedRange } from '@millrace/protocol/admin/scrub';
import { BatchHeader, hasValidCrc, layout, magic } from '@millrace/protocol/records/header';
import { crc32c } from '../../native/codec.js';
import type { InspectedBatch, Inspection } from '../../native/inspection.js';

/** What `log dump` prints. */
export interface BatchSource extends Pick<Inspection, 'outcome' | 'batches' | 'bytes' | 'close'> {
  readonly findings: readonly { readonly message: string }[];
}

const searchSize = 64 << 10;

/** Reads a file of dropped records. It needs neither the data directory nor its lock, so the node may be running. */
export class DroppedFileReader implements BatchSource {
  readonly findings: { readonly message: string }[] = [];
  readonly #range: DroppedRange;
  readonly #descriptor: number;
  readonly #size: number;

  constructor(path: string, range: DroppedRange) {
    this.#range = range;
    this.#descriptor = openSync(path, 'r');
    this.#size = fstatSync(this.#descriptor).size;
  }

  get outcome(): BatchSource['outcome'] {
    return this.findings.length === 0 ? 'clean' : 'corrupt';
  }

  /** Skips damage, and the second copy of a batch that was kept from both a segment and a journal. */
  *batches(): Generator<InspectedBatch, void> {
    const { topic, partition, firstOffset: segment, cause } = this.#range;
    const seen = new Set<number>();
    for (let position = 0, number = 0; position < this.#size;) {
      const header = this.#intactAt(position);
      if (header === undefined) {
        const next = this.#nextIntact(position);
        this.findings.push({ message: `skipped ${next - position} damaged bytes at position ${position}` });
        position = next;
        continue;
      }
      const { baseOffset: base, lastOffset: last, leaderEpoch, crc, size, isControl } = header;
      const place = { topic, topicId: topic, partition, segment, generation: 0, position };
      if (!seen.has(base)) yield { ...place, number: number++, base, last, leaderEpoch, crc, size, isControl };
      if (cause === 'journal') seen.add(base);
      position += size;
    }
  }

  bytes({ position, size }: InspectedBatch) {
    return ok(this.#read(position, size));
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  #read(position: number, size: number): Uint8Array {
    const bytes = new Uint8Array(size);
    return bytes.subarray(0, readSync(this.#descriptor, bytes, 0, size, position));
  }

  #intactAt(position: number): BatchHeader | undefined {
    const header = BatchHeader.parse(this.#read(position, layout.headerSize));
    if (!header.ok || position + header.value.size > this.#size) return undefined;
    return hasValidCrc(this.#read(position, header.value.size), header.value, crc32c) ? header.value : undefined;
  }

  /** The position of the first intact batch after this position, or the size of the file. */
  #nextIntact(after: number): number {
    for (let start = after + 1; start < this.#size; start += searchSize) {
      const magics = this.#read(start + layout.magic, searchSize);
      for (let at = magics.indexOf(magic); at >= 0; at = magics.indexOf(magic, at + 1))
        if (this.#intactAt(start + at) !== undefined) return start + at;
    }
    return this.#size;
  }
}
