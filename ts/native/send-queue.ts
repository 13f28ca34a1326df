// Collects the output of all WebSocket connections of a thread, so that one native call can send it.
//
// Each piece of output is a row of five numbers: its kind, connection, source, position and size. A small piece is copied to
// `scratch`, and has the source 0. A larger one is sent in place, and the source -N stands for `views[N - 1]`. For a file region,
// the source is the number of the file.

import type { FileLocation } from '../model/ports.js';
import { postKind, Rows } from './net-abi.js';

/** Larger messages are sent in place. Up to this size, copying is cheaper than passing a view to native code. */
const copiedSizeMax = 1024;
const scratchSize = 256 << 10;

/** The WebSocket output for the next `Net.sendBuffered`, in the order queued. */
export class SendQueue {
  readonly rows = new Rows(5);
  readonly scratch = new Uint8Array(scratchSize);
  #scratchUsed = 0;
  views: Uint8Array[] = [];
  /** Total bytes of small messages copied so far. */
  copiedSize = 0;

  /** The parts must stay unchanged until `Net.sendBuffered` returns. */
  send(connection: number, parts: readonly Uint8Array[]): void {
    for (const part of parts) {
      const isCopied = part.length <= copiedSizeMax && this.#scratchUsed + part.length <= scratchSize;
      if (isCopied) this.#copy(postKind.part, connection, part);
      else this.#row(postKind.part, connection, -this.views.push(part), 0, part.length);
    }
  }

  /** The file region must stay leased until all queued output has been sent. A connection may have only one at a time. */
  sendFile(connection: number, { file, position }: FileLocation, size: number): void {
    this.#row(postKind.filePart, connection, file, position, size);
  }

  /** Resets the queue after everything has been sent. */
  clear(): void {
    this.rows.count = 0;
    this.#scratchUsed = 0;
    this.views = [];
  }

  #copy(kind: number, connection: number, part: Uint8Array): void {
    const position = this.#scratchUsed;
    this.scratch.set(part, position);
    this.#scratchUsed += part.length;
    this.copiedSize += part.length;
    if (!this.#extendLast(kind, connection, position, part.length)) this.#row(kind, connection, 0, position, part.length);
  }

  /** Extends the last row if the new bytes directly follow it and have the same destination. */
  #extendLast(kind: number, connection: number, position: number, size: number): boolean {
    const { words, count } = this.rows;
    const at = (count - 1) * 5;
    if (count === 0 || words[at] !== kind || words[at + 1] !== connection || words[at + 2] !== 0) return false;
    const end = (words[at + 3] ?? 0) + (words[at + 4] ?? 0);
    if (end !== position) return false;
    words[at + 4] = (words[at + 4] ?? 0) + size;
    return true;
  }

  #row(kind: number, connection: number, third: number, position: number, size: number): void {
    const at = this.rows.add();
    const { words } = this.rows;
    words[at] = kind;
    words[at + 1] = connection;
    words[at + 2] = third;
    words[at + 3] = position;
    words[at + 4] = size;
  }
}
