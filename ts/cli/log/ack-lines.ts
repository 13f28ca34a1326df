import type { Readable } from 'node:stream';
import type { Ack } from '../../native/log.js';
import { type IoTrace, noteKinds } from '../../native/trace.js';
import type { Terminal } from '../command.js';

/**
 * Maximum unread output before appending pauses. It is large because a script may write all its input before reading any
 * acks.
 */
const unreadMax = 64 << 20;

/**
 * Prints one line to stdout per durable ack. Lines are buffered for one tick, because each write to a pipe is a system
 * call.
 */
export class AckLines {
  readonly #terminal: Terminal;
  readonly #topic: string;
  readonly #trace: IoTrace | undefined;
  #lines: string[] = [];
  #count = 0;
  #unreadSize = 0;
  #drained: Promise<void> | undefined;
  readonly #inputClosed: Promise<void>;

  constructor(terminal: Terminal, topic: string, trace: IoTrace | undefined, input: Readable) {
    this.#terminal = terminal;
    this.#topic = topic;
    this.#trace = trace;
    this.#inputClosed = new Promise((resolve) => input.once('close', resolve));
  }

  add(partition: number, { base, next, crc }: Ack): void {
    this.#count += next - base;
    this.#lines.push(`ack ${this.#topic} ${partition} ${base} ${next - 1} ${crc}\n`);
  }

  /** Number of acknowledged records. */
  get count(): number {
    return this.#count;
  }

  /**
   * A promise to await before appending more, if the reader of stdout is too far behind. It also resolves when the input is
   * closed by Ctrl-C or a disk failure.
   */
  get backpressure(): Promise<unknown> | undefined {
    return this.#unreadSize > unreadMax ? Promise.race([this.#drained, this.#inputClosed]) : undefined;
  }

  /**
   * Writes the buffered lines. They go to the trace first, so that everything before an ack in the trace happened before
   * that ack was printed.
   */
  write(): void {
    if (this.#lines.length === 0) return;
    const lines = this.#lines;
    this.#lines = [];
    if (this.#trace !== undefined) for (const line of lines) this.#trace.note(noteKinds.ack, Buffer.from(line));
    const bytes = Buffer.from(lines.join(''));
    const drained = this.#terminal.bytes(bytes);
    this.#unreadSize = drained === undefined ? 0 : this.#unreadSize + bytes.length;
    this.#drained = drained?.then(() => {
      this.#unreadSize = 0;
    });
  }
}
