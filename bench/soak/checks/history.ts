// Every client reports what it does as lines of text, which are checked as they arrive:
//
//   round WRITER OUTCOME [PARTITION/SEQUENCE ...]           the writer's next round ended; see Ledger.settle
//   finished WRITER
//   read READER PARTITION OFFSET WRITER SEQUENCE            a group's member is the reader GROUP:MEMBER
//   assigned GROUP:MEMBER PARTITION
//   committed GROUP:MEMBER PARTITION OFFSET
//   did ACTIVITY                                            counts as progress
//   note TEXT                                               an error that the client recovers from
//   violation TEXT

import type { Writer } from '../plan.js';
import { Ledger, type OnViolation, type Outcome } from './ledger.js';
import { Progress } from './progress.js';

export type Report = (line: string) => void;

/** The topics that each reader or group must receive in full. */
export type Readers = Readonly<Record<string, readonly string[]>>;

const groupOf = (reader: string) => reader.split(':')[0] ?? reader;

export class History {
  readonly progress = new Progress();
  readonly #ledgers: ReadonlyMap<string, Ledger>;
  readonly #readers: Readers;
  readonly #unfinished: Set<string>;
  /** For each partition, the offset that a group has committed, and the lowest that each member may receive next. */
  readonly #offsets = new Map<string, number>();
  readonly #onViolation: OnViolation;
  readonly #onNote: (text: string) => void;

  constructor(writers: readonly Writer[], readers: Readers, onViolation: OnViolation, onNote: (text: string) => void) {
    this.#ledgers = new Map(writers.map((writer) => [writer.name, new Ledger(writer, onViolation)]));
    this.#unfinished = new Set(this.#ledgers.keys());
    this.#readers = readers;
    this.#onViolation = onViolation;
    this.#onNote = onNote;
    for (const { name, topic, isTransactional } of writers) {
      this.progress.require(`${name} rounds acknowledged`, ...(isTransactional ? [`${name} rounds aborted`] : []));
      this.progress.require(...this.#readersOf(topic).map((reader) => `${reader} records of ${topic}`));
    }
  }

  readonly report: Report = (line) => {
    const [kind = '', name = '', ...fields] = line.split(' ');
    const text = line.slice(kind.length + 1);
    if (kind === 'read') this.#read(name, fields);
    else if (kind === 'round') this.#settle(name, fields);
    else if (kind === 'finished') this.#unfinished.delete(name);
    else if (kind === 'assigned') this.#assign(name, fields);
    else if (kind === 'committed') this.#commit(name, fields);
    else if (kind === 'did') this.progress.add(text);
    else if (kind === 'note') this.#onNote(text);
    else this.#onViolation(kind === 'violation' ? text : `a client printed the unknown line "${line}"`);
  };

  /** What must still happen before every reader has every acknowledged record. */
  outstanding(): readonly string[] {
    const missing = [...this.#ledgers.values()].flatMap((ledger) =>
      this.#readersOf(ledger.writer.topic).flatMap((reader) => ledger.missingFor(reader) ?? []),
    );
    return [...[...this.#unfinished].map((writer) => `${writer} has not finished its last round`), ...missing];
  }

  #readersOf(topic: string): readonly string[] {
    return Object.keys(this.#readers).filter((reader) => this.#readers[reader]?.includes(topic));
  }

  #settle(writer: string, [outcome, ...uncertain]: readonly string[]): void {
    this.#ledgers.get(writer)?.settle(outcome as Outcome, uncertain);
    this.progress.add(`${writer} rounds ${uncertain.length > 0 ? 'with failed sends' : outcome}`);
  }

  #assign(member: string, [partition]: readonly string[]): void {
    this.#offsets.set(`${member} ${partition}`, this.#offsets.get(`${groupOf(member)} ${partition}`) ?? 0);
  }

  #commit(member: string, [partition, offset]: readonly string[]): void {
    this.#offsets.set(`${groupOf(member)} ${partition}`, Number(offset));
    this.progress.add(`${groupOf(member)} offsets committed`);
  }

  #read(name: string, [partition, offset, writer = '', sequence]: readonly string[]): void {
    const [ledger, reader] = [this.#ledgers.get(writer), groupOf(name)];
    if (ledger === undefined || !Number.isInteger(Number(sequence))) {
      this.#onViolation(`${name} received the key "${writer} ${sequence}", which was never sent, at ${partition}/${offset}`);
      return;
    }
    if (reader !== name) {
      this.#advanceMember(name, Number(partition), Number(offset));
      // A partition's new owner repeats what the previous one had not committed.
      if (Number(sequence) < ledger.positionOf(reader, Number(partition))) return;
    }
    ledger.read(reader, Number(partition), Number(sequence));
    this.progress.add(`${reader} records of ${ledger.writer.topic}`);
  }

  #advanceMember(member: string, partition: number, offset: number): void {
    const offsetMin = this.#offsets.get(`${member} ${partition}`) ?? 0;
    if (offset < offsetMin)
      this.#onViolation(`duplicated: ${member} received offset ${offset} of partition ${partition}, expected ${offsetMin}`);
    this.#offsets.set(`${member} ${partition}`, offset + 1);
  }
}
