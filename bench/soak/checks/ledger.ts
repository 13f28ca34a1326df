import { isPlannedAbort, type Writer } from '../plan.js';

export type OnViolation = (text: string) => void;

/** How a round ended. A round without a transaction is `acknowledged`, apart from the records listed as uncertain. */
export type Outcome = 'acknowledged' | 'aborted' | 'unknown';

interface Observation {
  readonly reader: string;
  readonly partition: number;
  readonly sequence: number;
  /** False if the reader passed over the record. */
  readonly isDelivered: boolean;
}

/**
 * Checks what readers receive from one writer against what that writer was told. It stores one position per reader and
 * partition, and only the outcomes that differ from the plan, so its memory does not grow with the number of records.
 */
export class Ledger {
  readonly writer: Writer;
  readonly #onViolation: OnViolation;
  /** The next sequence number of each reader, by partition. */
  readonly #positions = new Map<string, number[]>();
  /** Whether a transaction or a record must be delivered. The first reader decides an unknown one, and the rest must agree. */
  readonly #exceptions = new Map<string, boolean | 'unknown'>();
  /** Readers can receive a round before its writer learns the outcome. */
  readonly #early: Observation[] = [];
  #roundsCount = 0;

  constructor(writer: Writer, onViolation: OnViolation) {
    this.writer = writer;
    this.#onViolation = onViolation;
  }

  /** Records the outcome of the next round. `uncertain` has the failed sends, as PARTITION/SEQUENCE. */
  settle(outcome: Outcome, uncertain: readonly string[] = []): void {
    const round = this.#roundsCount++;
    if (outcome !== 'acknowledged' && !isPlannedAbort(this.writer, round))
      this.#exceptions.set(String(round), outcome === 'unknown' ? outcome : false);
    for (const record of uncertain) this.#exceptions.set(record, 'unknown');
    for (const observation of this.#early.splice(0)) this.#check(observation);
  }

  positionOf(reader: string, partition: number): number {
    return this.#positions.get(reader)?.[partition] ?? 0;
  }

  read(reader: string, partition: number, sequence: number): void {
    const next = this.positionOf(reader, partition);
    if (sequence < next) {
      this.#onViolation(`duplicated or reordered: ${reader} received ${this.#nameOf(partition, sequence)} after ${next - 1}`);
      return;
    }
    for (let at = next; at <= sequence; at++) this.#check({ reader, partition, sequence: at, isDelivered: at === sequence });
    const positions = this.#positions.get(reader) ?? [];
    positions[partition] = sequence + 1;
    this.#positions.set(reader, positions);
  }

  /** Describes a record that the reader must still receive, if there is one. */
  missingFor(reader: string): string | undefined {
    for (let partition = 0; partition < this.writer.partitionsCount; partition++) {
      for (let at = this.positionOf(reader, partition); this.#roundOf(partition, at) < this.#roundsCount; at++) {
        if (this.#isDue(partition, at) === true) return `${reader} has not received ${this.#nameOf(partition, at)}`;
      }
    }
    return undefined;
  }

  #check(observation: Observation): void {
    const { reader, partition, sequence, isDelivered } = observation;
    if (this.#roundOf(partition, sequence) >= this.#roundsCount) {
      this.#early.push(observation);
      return;
    }
    const isDue = this.#isDue(partition, sequence);
    if (isDue === 'unknown') this.#exceptions.set(this.#keyOf(partition, sequence), isDelivered);
    else if (isDue && !isDelivered) this.#onViolation(`lost: ${reader} passed over ${this.#nameOf(partition, sequence)}`);
    else if (!isDue && isDelivered) this.#onViolation(`aborted: ${reader} received ${this.#nameOf(partition, sequence)}`);
  }

  #isDue(partition: number, sequence: number): boolean | 'unknown' {
    const exception = this.#exceptions.get(this.#keyOf(partition, sequence));
    return exception ?? !isPlannedAbort(this.writer, this.#roundOf(partition, sequence));
  }

  #roundOf(partition: number, sequence: number): number {
    const { burst, stride } = this.writer;
    return Math.floor(sequence / burst) * stride + (partition % stride);
  }

  #keyOf(partition: number, sequence: number): string {
    return this.writer.isTransactional ? String(this.#roundOf(partition, sequence)) : `${partition}/${sequence}`;
  }

  #nameOf(partition: number, sequence: number): string {
    return `record ${sequence} of ${this.writer.name} in ${this.writer.topic}/${partition}`;
  }
}
