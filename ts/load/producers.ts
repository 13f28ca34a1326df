// The producers of one thread: the schedule, the batches and the latency of their acknowledgements.
//
// With a rate, the schedule is an open loop: record `n` is due at `n / rate`, whatever happened to earlier records, and its
// latency counts from then. If the buffer is full, records are built later but keep their due times. Without a rate, a record is
// due when the buffer has room for it. With a ramp, the rate changes over time, and record `n` is due when its integral reaches
// `n`.
//
// The thread writes in "rounds": at each tick of its pacer, `write` builds every record that is due. At 10,000 records/s, a
// record is due every 100 µs, so a round comes every 300 µs and has three records.
//
// A "stall" is a wait of a second or more for a partition's next acknowledgement. The generator itself could cause such a wait,
// by being too busy to read the response. So a timer counts a "beat" every 50 ms, and a wait is a stall only if the thread was
// responsive for at least 15 beats of it.

import type { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { layout } from '@millrace/protocol/records/header';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { Writer } from './driver.js';
import { longestStalls, type Stall, stallSecondsMin } from './faults.js';
import { newHistogram } from './histograms.js';
import { firstCursor, keyText, type SequenceCounts, sequenceId, valueLayout, valuesOf } from './records.js';
import { readsOneKey, sequencesCount, type Workload } from './workload.js';

/** The most unacknowledged bytes. The first is the default `buffer.memory` of Kafka's producer. */
const bufferSizes = { paced: 32 * 2 ** 20, unthrottled: 4 * 2 ** 20 };
/** The most requests in flight. The SDK allows twice as many. */
const requestsMax = 5_000;
/** While a partition has this many batches in flight, its next batch collects records until it is full. */
const batchesInFlightMax = 5;
/** The shortest time between two rounds of writing. Shorter rounds would only make more and smaller batches. */
const roundUsMin = 250;
/** How long after the end of the schedule overdue records are still sent. */
const graceUs = 5e6;
/** The most bytes that a record adds to a batch besides its value. */
const recordOverhead = 32;

export const beatMs = 50;
/** The fewest beats in a stall. With fewer, the thread may have been too busy to read the acknowledgement. */
const stallBeatsMin = 15;

export interface ProducerPlan {
  readonly topic: number;
  readonly producer: number;
  readonly writer: Writer;
}

interface OpenBatch {
  readonly records: BatchWriter;
  readonly dueTimesUs: number[];
  readonly sequenceIds: number[];
}

/** One producer's state for one partition. */
interface Outbox {
  readonly writer: Writer;
  readonly partition: number;
  open: OpenBatch | undefined;
  inFlightCount: number;
  /** Since when batches have been in flight without an acknowledgement, and the number of beats until then. */
  waitingSinceUs: number;
  beatsCount: number;
  /** The size of the previous batch, from which the next buffer's size is chosen. */
  lastSize: number;
}

interface Producer {
  readonly firstSequenceId: number;
  readonly outboxes: readonly Outbox[];
  /** The key of the next record, or its partition if records have no keys. */
  cursor: number;
  /** The round in which the producer last wrote. */
  round: number;
}

export class Producers {
  readonly counts: SequenceCounts;
  readonly acknowledgement = newHistogram();
  /**
   * The time from a record's due time until it was built, without waits for the buffer. The generator alone causes this delay.
   */
  readonly sendDelay = newHistogram();
  /** The time between rounds of writing, which at a steady rate is a whole number of record intervals. It is 0 without a rate. */
  readonly roundUs: number;
  /** The due time of the first record. Threads differ in it, so that their records interleave. */
  readonly firstDueUs: number;
  sentCount = 0;
  acknowledgedCount = 0;
  /** Records that were due, but found no room in the buffer before the run ended. */
  unsentCount = 0;
  isWriting = true;
  /** The thread adds 1 every `beatMs`, unless it is stopped or overloaded. */
  beatsCount = 0;

  readonly #workload: Workload;
  readonly #nowUs: () => number;
  readonly #producers: readonly Producer[];
  readonly #values: ReturnType<typeof valuesOf>;
  readonly #keys: readonly { readonly bytes: Uint8Array; readonly partition: number }[];
  /** This thread's records per second, or 0. */
  readonly #rate: number;
  /** This thread's rate during the warm-up. `#slope` is by how much the rate rises in each second afterwards. */
  readonly #firstRate: number;
  readonly #slope: number;
  readonly #bufferSize: number;
  readonly #countMax: number;
  readonly #open = new Set<Outbox>();
  /** The measured part of the run. */
  #window: { fromUs: number; endUs: number };
  #acknowledgedInWindow = 0;
  #lastAcknowledgedUs = 0;
  #inFlightSize = 0;
  #nextProducer = 0;
  #round = 0;
  /** The last time at which the buffer was known to be full. */
  #fullAtUs = 0;
  #stalls: Stall[] = [];
  #warmupBeatsCount = 0;

  /** `share` is this thread's fraction of the workload's producers, and `nowUs` the time since the start of the run. */
  constructor(
    workload: Workload,
    plans: readonly ProducerPlan[],
    share: number,
    nowUs: () => number,
    payloads?: readonly string[],
  ) {
    const { rate, sizeMax, recordSize, partitions, keys } = workload;
    this.#workload = workload;
    this.#nowUs = nowUs;
    this.#rate = rate * share;
    this.#firstRate = (workload.rampFrom ?? rate) * share;
    this.#slope = (this.#rate - this.#firstRate) / workload.durationSeconds;
    this.#countMax = sizeMax === 0 ? Number.POSITIVE_INFINITY : Math.ceil((sizeMax * share) / recordSize);
    this.#values = valuesOf(recordSize, payloads);
    const bufferSize = rate > 0 ? bufferSizes.paced : bufferSizes.unthrottled;
    this.#bufferSize = workload.delivery === 'request' ? Math.min(bufferSize, requestsMax * recordSize) : bufferSize;
    this.counts = { sent: new Float64Array(sequencesCount(workload)), acknowledged: new Float64Array(sequencesCount(workload)) };
    this.#keys = Array.from({ length: keys }, (_, key) => {
      const bytes = Buffer.from(keyText(key));
      return { bytes, partition: partitionOfKey(bytes, partitions) };
    });
    this.#producers = plans.map(({ topic, producer, writer }) => ({
      firstSequenceId: sequenceId(workload, topic, producer, 0),
      outboxes: Array.from({ length: partitions }, (_, partition) => ({
        writer,
        partition,
        open: undefined,
        inFlightCount: 0,
        waitingSinceUs: 0,
        beatsCount: 0,
        lastSize: 0,
      })),
      cursor: firstCursor(workload, producer),
      round: 0,
    }));
    const intervalUs = 1e6 / this.#rate;
    const firstProducer = plans[0] === undefined ? 0 : plans[0].topic * workload.producers + plans[0].producer;
    const shortestUs = Math.max(roundUsMin, workload.lingerMs * 1000);
    this.roundUs = rate === 0 ? 0 : this.#slope > 0 ? shortestUs : intervalUs * Math.ceil(shortestUs / intervalUs);
    this.firstDueUs = rate === 0 ? 0 : (firstProducer * 1e6) / rate;
    // With a limit on the size, the warm-up may use a quarter of it.
    const limitUs = rate === 0 ? Number.POSITIVE_INFINITY : this.#countMax * intervalUs;
    const fromUs = Math.min(workload.warmupSeconds * 1e6, limitUs / 4);
    this.#window = { fromUs, endUs: Math.min(fromUs + workload.durationSeconds * 1e6, limitUs) };
  }

  get isWarm(): boolean {
    return this.#nowUs() >= this.#window.fromUs;
  }

  /**
   * Without a rate, the measured part lasts until the last acknowledgement, because a short run may end with all of its records
   * in flight.
   */
  get measuredSeconds(): number {
    const { fromUs, endUs } = this.#window;
    return Math.max(0, (this.#rate > 0 ? endUs : Math.max(endUs, this.#lastAcknowledgedUs)) - fromUs) / 1e6;
  }

  /**
   * Acknowledgements per second in the measured part of the run. Late ones from the warm-up cannot lift it above the target rate.
   */
  get measuredRate(): number {
    const rate = this.measuredSeconds === 0 ? 0 : this.#acknowledgedInWindow / this.measuredSeconds;
    return this.#rate > 0 ? Math.min(rate, (this.#firstRate + this.#rate) / 2) : rate;
  }

  /** The stalls so far, including the current one. */
  stalls(): readonly Stall[] {
    const current = this.currentStall();
    return current === undefined ? this.#stalls : longestStalls([...this.#stalls, current]);
  }

  currentStall(): Stall | undefined {
    let oldest: Outbox | undefined;
    for (const { outboxes } of this.#producers)
      for (const outbox of outboxes)
        if (outbox.inFlightCount > 0 && (oldest === undefined || outbox.waitingSinceUs < oldest.waitingSinceUs)) oldest = outbox;
    return oldest && this.#stallOf(oldest, this.#nowUs());
  }

  /** As with the latencies, the warm-up does not count. */
  #stallOf({ waitingSinceUs, beatsCount }: Outbox, nowUs: number): Stall | undefined {
    const fromUs = Math.max(waitingSinceUs, this.#window.fromUs);
    const waitedBeats = this.beatsCount - Math.max(beatsCount, this.#warmupBeatsCount);
    if (nowUs - fromUs < stallSecondsMin * 1e6 || waitedBeats < stallBeatsMin) return undefined;
    return { fromSecond: fromUs / 1e6, seconds: (nowUs - fromUs) / 1e6 };
  }

  #beginWait(outbox: Outbox): void {
    outbox.waitingSinceUs = this.#nowUs();
    outbox.beatsCount = this.beatsCount;
  }

  /** Builds and sends the records that are due. */
  write(): void {
    if (!this.isWriting) return;
    const nowUs = this.#nowUs();
    const isPaced = this.#rate > 0;
    const window = this.#window;
    if (nowUs < window.fromUs) this.#warmupBeatsCount = this.beatsCount;
    if (!isPaced && nowUs < window.fromUs && this.sentCount >= this.#countMax / 4) {
      window.fromUs = nowUs;
      window.endUs = nowUs + this.#workload.durationSeconds * 1e6;
    }
    const timestamp = Date.now();
    if (isPaced) this.#round++;
    for (;;) {
      const dueUs = isPaced ? this.#dueUs(this.sentCount) : nowUs;
      if (!isPaced && this.sentCount >= this.#countMax) window.endUs = Math.min(window.endUs, nowUs);
      if (dueUs >= window.endUs || nowUs > window.endUs + graceUs) {
        this.#finish();
        return;
      }
      if (dueUs > nowUs) break;
      if (this.#inFlightSize >= this.#bufferSize) {
        this.#fullAtUs = nowUs;
        break;
      }
      const isMeasured = dueUs >= window.fromUs;
      if (isPaced && isMeasured) this.sendDelay.recordValue(Math.round(nowUs - Math.max(dueUs, this.#fullAtUs)));
      this.#append(timestamp, dueUs, isMeasured);
    }
    if (isPaced) for (const outbox of this.#open) if (outbox.inFlightCount < batchesInFlightMax) this.#send(outbox);
  }

  /** Ends the schedule now. */
  stop(): void {
    if (!this.isWriting) return;
    this.#window.endUs = Math.min(this.#window.endUs, this.#nowUs());
    this.write();
    this.#finish();
  }

  #dueUs(index: number): number {
    const rate = this.#firstRate;
    const slope = this.#slope;
    const { warmupSeconds } = this.#workload;
    const rampIndex = index - rate * warmupSeconds;
    if (slope === 0 || rampIndex <= 0) return this.firstDueUs + (index * 1e6) / rate;
    // Solves rate * t + slope * t^2 / 2 = rampIndex for t, the seconds since the warm-up.
    return this.firstDueUs + 1e6 * (warmupSeconds + (Math.sqrt(rate ** 2 + 2 * slope * rampIndex) - rate) / slope);
  }

  #finish(): void {
    this.isWriting = false;
    if (this.#rate > 0 && this.#dueUs(this.sentCount) < this.#window.endUs) {
      const spanUs = this.#window.endUs - this.firstDueUs;
      const rampSeconds = Math.max(0, spanUs / 1e6 - this.#workload.warmupSeconds);
      this.unsentCount = Math.ceil((spanUs * this.#firstRate) / 1e6 + (this.#slope * rampSeconds ** 2) / 2) - this.sentCount;
    }
    for (const outbox of this.#open) this.#send(outbox);
  }

  /**
   * Adds one record to a batch. With a rate, the producers take turns record by record, and otherwise batch by batch. A producer
   * without keys moves to its next partition in each round and after each full batch, however fast the partitions are.
   */
  #append(timestamp: number, dueUs: number, isMeasured: boolean): void {
    const { batchSize, recordSize, delivery, keys, partitions } = this.#workload;
    const producer = this.#producers[this.#nextProducer] as Producer;
    if (keys > 0 || producer.round !== this.#round) producer.cursor = (producer.cursor + 1) % (keys || partitions);
    producer.round = this.#round;
    const key = keys > 0 ? this.#keys[producer.cursor] : undefined;
    const outbox = producer.outboxes[key?.partition ?? producer.cursor] as Outbox;
    const id = producer.firstSequenceId + (readsOneKey(delivery) ? producer.cursor : outbox.partition);

    const { bytes, view } = this.#values[this.sentCount++ % this.#values.length] as ReturnType<typeof valuesOf>[number];
    view.setUint32(valueLayout.sequenceId, id, true);
    view.setFloat64(valueLayout.number, (this.counts.sent[id] as number)++, true);
    view.setFloat64(valueLayout.dueUs, dueUs, true);
    view.setUint8(valueLayout.isMeasured, isMeasured ? 1 : 0);
    const batch = outbox.open ?? this.#openBatch(outbox);
    batch.records.append(timestamp, key?.bytes ?? null, bytes);
    batch.dueTimesUs.push(dueUs);
    batch.sequenceIds.push(id);

    const isFull = delivery === 'request' || batch.records.size + recordSize + recordOverhead > batchSize;
    if (isFull) {
      this.#send(outbox);
      // This makes the next record count as a new round, so that it goes to the next partition.
      producer.round = -1;
    }
    if (isFull || this.#rate > 0) this.#nextProducer = (this.#nextProducer + 1) % this.#producers.length;
  }

  #openBatch(outbox: Outbox): OpenBatch {
    const size = Math.max(outbox.lastSize, layout.headerSize + this.#workload.recordSize) + recordOverhead;
    outbox.open = { records: outbox.writer.newBatch(size), dueTimesUs: [], sequenceIds: [] };
    this.#open.add(outbox);
    return outbox.open;
  }

  #send(outbox: Outbox): void {
    const batch = outbox.open as OpenBatch;
    outbox.open = undefined;
    this.#open.delete(outbox);
    outbox.lastSize = batch.records.size;
    if (outbox.inFlightCount++ === 0) this.#beginWait(outbox);
    this.#inFlightSize += batch.records.size;
    outbox.writer.send(outbox.partition, batch.records, () => this.#onAcknowledged(outbox, batch));
  }

  #onAcknowledged(outbox: Outbox, { records, dueTimesUs, sequenceIds }: OpenBatch): void {
    const nowUs = this.#nowUs();
    const stall = this.#stallOf(outbox, nowUs);
    if (stall !== undefined) this.#stalls = longestStalls([...this.#stalls, stall]);
    this.#beginWait(outbox);
    const { fromUs, endUs } = this.#window;
    for (const dueUs of dueTimesUs) if (dueUs >= fromUs) this.acknowledgement.recordValue(Math.round(nowUs - dueUs));
    for (const id of sequenceIds) (this.counts.acknowledged[id] as number)++;
    this.acknowledgedCount += records.count;
    this.#lastAcknowledgedUs = nowUs;
    if (nowUs >= fromUs && (nowUs < endUs || this.#rate === 0)) this.#acknowledgedInWindow += records.count;
    if (this.#inFlightSize >= this.#bufferSize) this.#fullAtUs = nowUs;
    this.#inFlightSize -= records.size;
    outbox.inFlightCount--;
    if (this.#rate === 0) this.write();
    else if (outbox.open !== undefined) this.#send(outbox);
  }
}
