import type { ConsumerBatch } from '@millrace/client';
import type { DecodedRecord, InputRecord, Task } from '../contract.js';

/** Fetching from a partition pauses above `pauseSize` buffered bytes, and resumes below `resumeSize`. */
const pauseSize = 4 * 1024 * 1024;
const resumeSize = 1024 * 1024;
const recordOverhead = 250;

const sizeOf = ({ key, value }: InputRecord) => recordOverhead + (key?.length ?? 0) + (value?.length ?? 0);

/** The records of one partition that a task has received and not yet processed. */
export class InputQueue {
  /** The offset after everything that was received. */
  receivedOffset: number;
  /** The partition's end, as last seen. Undefined until it has been looked up. */
  endOffset: number | undefined;
  readonly #setPaused: (isPaused: boolean) => void;
  readonly #batches: InputRecord[][] = [];
  /** The index of the next record in the first batch. */
  #index = 0;
  #head: DecodedRecord | undefined;
  #size = 0;
  #isPaused = false;

  constructor(offset: number, setPaused: (isPaused: boolean) => void) {
    this.receivedOffset = offset;
    this.#setPaused = setPaused;
  }

  /** The next offset to process. */
  get position(): number {
    return this.#batches[0]?.[this.#index]?.offset ?? this.receivedOffset;
  }

  /** Whether the partition may have records that have not been received. */
  get isBehind(): boolean {
    return this.endOffset === undefined || this.receivedOffset < this.endOffset;
  }

  /** Appends a batch, and returns the number of bytes by which the queue grew. */
  add({ records, nextOffset, highWatermark }: ConsumerBatch): number {
    if (nextOffset <= this.receivedOffset) return 0;
    const sizeBefore = this.#size;
    const batch: InputRecord[] = [];
    for (const record of records) {
      batch.push(record);
      this.#size += sizeOf(record);
    }
    if (batch.length > 0) this.#batches.push(batch);
    this.receivedOffset = nextOffset;
    this.endOffset = highWatermark;
    if (!this.#isPaused && this.#size > pauseSize) this.#pause(true);
    return this.#size - sizeBefore;
  }

  peek(task: Pick<Task, 'decode'>): DecodedRecord | undefined {
    if (this.#head === undefined && this.#batches.length > 0)
      this.#head = task.decode(this.#batches[0]?.[this.#index] as InputRecord);
    return this.#head;
  }

  /** Removes the record that `peek` returned. */
  take(): DecodedRecord {
    const head = this.#head as DecodedRecord;
    this.#head = undefined;
    this.#size -= sizeOf(head.input);
    if (++this.#index === this.#batches[0]?.length) {
      this.#batches.shift();
      this.#index = 0;
    }
    if (this.#isPaused && this.#size < resumeSize) this.#pause(false);
    return head;
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#setPaused(isPaused);
  }
}
