import type { ProduceResult } from '@millrace/protocol/proto/generated/messages';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { errorForName } from '../errors.js';
import type { Outcome } from './outcome.js';
import { type Entry, PartitionSender, type SentBatch, type Settled } from './partition-sender.js';

interface Numbered extends SentBatch {
  readonly number: number;
}

const batch = (number: number, count = 1, deadline = 1e9): Numbered => ({ number, count, deadline });
const stored = (baseOffset = 0): Outcome => ({ kind: 'stored', result: { baseOffset } as ProduceResult });
const overloaded: Outcome = { kind: 'retry', isMaybeStored: false, error: errorForName('overloaded') };
const timedOut: Outcome = { kind: 'retry', isMaybeStored: true, error: errorForName('timed-out') };
const rejected: Outcome = { kind: 'rejected', isMaybeStored: false, error: errorForName('batch-too-large') };
const internalError: Outcome = { kind: 'rejected', isMaybeStored: true, error: errorForName('internal') };
const gap: Outcome = { kind: 'sequence-gap', error: errorForName('out-of-order-sequence') };
const unknown: Outcome = { kind: 'unknown-producer', error: errorForName('unknown-producer') };

/** Creates a sender whose producer id is already known to the log, with `count` batches queued. */
function createEstablishedSender(count: number): PartitionSender<Numbered> {
  const sender = new PartitionSender<Numbered>({ isIdempotent: true, canRetry: true, maxInFlight: 5 });
  sender.setIdentity({ producerId: 1, producerEpoch: 0 });
  sender.push(batch(-1));
  sender.handleResponse(takeNext(sender), stored(), 0);
  for (let number = 0; number < count; number++) sender.push(batch(number));
  return sender;
}

function takeNext(sender: PartitionSender<Numbered>): Entry<Numbered> {
  const entry = sender.take(0);
  if (entry === undefined) throw new Error('no batch is ready to send');
  return entry;
}

const takeAll = (sender: PartitionSender<Numbered>) => {
  const entries: Entry<Numbered>[] = [];
  for (let entry = sender.take(0); entry !== undefined; entry = sender.take(0)) entries.push(entry);
  return entries;
};
const codes = (settled: readonly Settled<Numbered>[]) => settled.map(({ batch: { number }, error }) => [number, error?.code]);
const numbers = (entries: readonly Entry<Numbered>[]) => entries.map((entry) => [entry.batch.number, entry.sequence]);

test('sends nothing without a producer id, one batch until the first ack, then up to five', () => {
  const sender = new PartitionSender<Numbered>({ isIdempotent: true, canRetry: true, maxInFlight: 5 });
  for (let number = 0; number < 9; number++) sender.push(batch(number, 10));
  expect([sender.needsIdentity, sender.take(0)]).toEqual([true, undefined]);
  sender.setIdentity({ producerId: 1, producerEpoch: 0 });
  const first = takeAll(sender);
  expect(numbers(first)).toEqual([[0, 0]]);
  for (const entry of first) sender.handleResponse(entry, stored(), 0);
  expect(numbers(takeAll(sender))).toEqual([1, 2, 3, 4, 5].map((number) => [number, number * 10]));
});

test('without idempotence, keeps one batch in flight and needs no producer id', () => {
  const sender = new PartitionSender<Numbered>({ isIdempotent: false, canRetry: true, maxInFlight: 1 });
  sender.push(batch(0));
  sender.push(batch(1));
  expect([sender.needsIdentity, numbers(takeAll(sender))]).toEqual([false, [[0, undefined]]]);
});

test('with retries disabled, fails a batch that may have been stored', () => {
  const sender = new PartitionSender<Numbered>({ isIdempotent: false, canRetry: false, maxInFlight: 5 });
  for (let number = 0; number < 4; number++) sender.push(batch(number));
  const [a, b] = [takeNext(sender), takeNext(sender)];
  expect(codes(sender.handleResponse(a, timedOut, 0))).toEqual([[0, 'delivery-uncertain']]);
  expect(codes(sender.handleResponse(b, overloaded, 0))).toEqual([]);
  expect(numbers(takeAll(sender)).map(([number]) => number)).toEqual([1, 2, 3]);
  expect(codes(sender.handleConnectionLost()).map(([, code]) => code)).toEqual([
    'delivery-uncertain',
    'delivery-uncertain',
    'delivery-uncertain',
  ]);
});

test('sequences wrap from 2^31-1 to 0', () => {
  const sender = createEstablishedSender(0);
  const half = 2 ** 30;
  for (let number = 0; number < 5; number++) sender.push(batch(number, half));
  const all = takeAll(sender);
  expect(numbers(all)).toEqual([
    [0, 1],
    [1, half + 1],
    [2, 1],
    [3, half + 1],
    [4, 1],
  ]);
  expect(codes(sender.handleResponse(all[1] as Entry<Numbered>, rejected, 0))).toEqual([[1, 'batch-too-large']]);
  for (const index of [2, 3, 4]) sender.handleResponse(all[index] as Entry<Numbered>, gap, 0);
  sender.handleResponse(all[0] as Entry<Numbered>, stored(), 0);
  expect(numbers(takeAll(sender)).map(([, sequence]) => sequence)).toEqual([half + 1, 1, half + 1]);
});

test('after a retriable error, resends all batches in order with their original sequences', () => {
  const sender = createEstablishedSender(3);
  const [a, b, c] = takeAll(sender) as [Entry<Numbered>, Entry<Numbered>, Entry<Numbered>];
  expect(codes(sender.handleResponse(b, gap, 0))).toEqual([]);
  sender.push(batch(3));
  expect(sender.take(0)).toBeUndefined();
  sender.handleResponse(a, overloaded, 50);
  sender.handleResponse(c, gap, 0);
  expect([sender.take(49), sender.notBefore]).toEqual([undefined, 50]);
  const again = [sender.take(50), sender.take(50), sender.take(50), sender.take(50)].flatMap((entry) => entry ?? []);
  expect(numbers(again)).toEqual([
    [0, 1],
    [1, 2],
    [2, 3],
    [3, 4],
  ]);
});

test.each([
  [6, 'is ignored, because that leader has been deposed', [], [[1, 2]]],
  [7, 'means that the log has lost the producer', [[1, 'delivery-uncertain']], []],
])('after an ack in leader epoch 7, a sequence error of epoch %i %s', (leaderEpoch, _, failures, resent) => {
  const sender = createEstablishedSender(2);
  sender.handleResponse(takeNext(sender), { kind: 'stored', result: { leaderEpoch: 7 } as ProduceResult }, 0);
  takeNext(sender);
  sender.handleConnectionLost();
  const error = errorForName('out-of-order-sequence');
  expect(codes(sender.handleResponse(takeNext(sender), { kind: 'sequence-gap', error, leaderEpoch }, 0))).toEqual(failures);
  expect(numbers(takeAll(sender))).toEqual(resent);
});

test('an ambiguous failure discards the producer id and fails the later in-flight batches', () => {
  const sender = createEstablishedSender(3);
  const [a] = takeAll(sender);
  if (a === undefined) throw new Error();
  expect(codes(sender.handleResponse(a, internalError, 0))).toEqual([[0, 'delivery-uncertain']]);
  sender.push(batch(3));
  expect(codes(sender.handleConnectionLost())).toEqual([
    [1, 'delivery-uncertain'],
    [2, 'delivery-uncertain'],
  ]);
  expect([sender.needsIdentity, sender.take(0)]).toEqual([true, undefined]);
  sender.setIdentity({ producerId: 2, producerEpoch: 0 });
  expect(numbers(takeAll(sender))).toEqual([[3, 0]]);
});

test('when the log forgets the producer, resends unstored batches under a new id and fails ambiguous ones', () => {
  const fresh = createEstablishedSender(1);
  expect(codes(fresh.handleResponse(takeNext(fresh), unknown, 0))).toEqual([]);
  expect(fresh.needsIdentity).toBe(true);
  const repeated = createEstablishedSender(1);
  takeNext(repeated);
  repeated.handleConnectionLost();
  expect(codes(repeated.handleResponse(takeNext(repeated), gap, 0))).toEqual([[0, 'delivery-uncertain']]);
});

test('fails a batch after a bounded number of new producer ids', () => {
  const sender = createEstablishedSender(1);
  const results = [];
  for (let id = 2; results.length === 0 && id < 20; id++) {
    results.push(...sender.handleResponse(takeNext(sender), unknown, 0));
    if (sender.needsIdentity) sender.setIdentity({ producerId: id, producerEpoch: 0 });
  }
  expect(codes(results)).toEqual([[0, 'unknown-producer']]);
});

test('fails a rejected batch whose successor was stored, since a retry would reorder them', () => {
  const sender = createEstablishedSender(2);
  const [a, b] = takeAll(sender) as [Entry<Numbered>, Entry<Numbered>];
  expect(codes(sender.handleResponse(a, overloaded, 0))).toEqual([]);
  expect(codes(sender.handleResponse(b, stored(), 0))).toEqual([
    [0, 'out-of-order-sequence'],
    [1, undefined],
  ]);
});

test("keeps the oldest unsettled batch within the log's deduplication window", () => {
  const sender = createEstablishedSender(8);
  const [a, ...others] = takeAll(sender);
  if (a === undefined) throw new Error();
  for (const entry of others) sender.handleResponse(entry, stored(), 0);
  sender.handleResponse(a, timedOut, 0);
  expect(numbers(takeAll(sender))).toEqual([[0, 1]]);
});

test('expires overdue batches, sent or unsent, without leaving a sequence gap', () => {
  const sender = createEstablishedSender(0);
  sender.push(batch(0, 1, 10));
  sender.push(batch(1, 1, 10));
  sender.push(batch(2, 1, 99));
  const first = takeNext(sender);
  expect(codes(sender.expire(10))).toEqual([[1, 'timed-out']]);
  sender.handleResponse(first, overloaded, 0);
  expect(codes(sender.expire(10))).toEqual([[0, 'timed-out']]);
  expect(numbers(takeAll(sender))).toEqual([[2, 1]]);
});

test('closing the sender settles every batch', () => {
  const sender = createEstablishedSender(2);
  takeNext(sender);
  expect(codes(sender.failAll(errorForName('shutting-down')))).toEqual([
    [0, 'delivery-uncertain'],
    [1, 'shutting-down'],
  ]);
  expect(sender.isEmpty).toBe(true);
});

// A model log that detects duplicates like native/src/storage/log/producer_state.rs, reached over connections that lose responses
// and deliver requests late.

interface Stored {
  readonly number: number;
  readonly producerId: number;
  readonly sequence: number;
}

class ModelLog {
  readonly batches: Stored[] = [];
  #forgottenTo = 0;

  get hasForgotten(): boolean {
    return this.#forgottenTo > 0;
  }

  /** Forgets all producer state, as if every producer had expired. */
  forget(): void {
    this.#forgottenTo = this.batches.length;
  }

  receive({ batch: { number, count }, identity, sequence }: Sent): Outcome {
    if (identity === undefined || sequence === undefined) throw new Error('batch has no sequence number');
    const { producerId } = identity;
    const ownBatches = this.batches.slice(this.#forgottenTo).filter((other) => other.producerId === producerId);
    const original = ownBatches.slice(-5).find((other) => other.sequence === sequence && count === 1);
    if (original !== undefined) return stored(this.batches.indexOf(original));
    const last = ownBatches.at(-1);
    if (last !== undefined && sequence !== last.sequence + 1) return gap;
    this.batches.push({ number, producerId, sequence });
    return stored(this.batches.length - 1);
  }
}

/** A snapshot of a batch as it was sent. The sender may renumber the batch while an old copy is still in flight. */
interface Sent {
  readonly entry: Entry<Numbered>;
  readonly batch: Numbered;
  readonly identity: Entry<Numbered>['identity'];
  readonly sequence: number | undefined;
}

type Step =
  | 'push'
  | 'send'
  | 'process'
  | 'refuse-now'
  | 'refuse-for-good'
  | 'late-stored'
  | 'late-lost'
  | 'break'
  | 'answer'
  | 'answer-last'
  | 'lose-connection'
  | 'zombie'
  | 'expire'
  | 'forget';

class Simulation {
  readonly log = new ModelLog();
  readonly sender = new PartitionSender<Numbered>({ isIdempotent: true, canRetry: true, maxInFlight: 5 });
  readonly outcomes = new Map<number, Settled<Numbered>>();
  #pushed = 0;
  #ids = 0;
  #now = 0;
  /** Requests in flight to the log, in order. */
  #sent: Sent[] = [];
  #responses: { entry: Entry<Numbered>; outcome: Outcome }[] = [];
  /** Requests from lost connections that may still reach the log. */
  #zombies: Sent[] = [];

  play(step: Step): void {
    this.#steps[step]();
  }

  readonly #steps: Readonly<Record<Step, () => void>> = {
    push: () => {
      for (let count = 0; count < 3; count++) this.sender.push(batch(this.#pushed++, 1, this.#now + 40));
    },
    send: () => {
      for (let count = 0; count < 3; count++) this.#send();
    },
    process: () => this.#process((sent) => this.log.receive(sent)),
    'refuse-now': () => this.#process(() => overloaded),
    'refuse-for-good': () => this.#process(() => rejected),
    'late-stored': () => this.#process((sent) => (this.log.receive(sent).kind === 'stored' ? timedOut : gap)),
    'late-lost': () => this.#process(() => timedOut),
    break: () => this.#process((sent) => (this.log.receive(sent).kind === 'stored' ? internalError : gap)),
    answer: () => this.#answer(this.#responses.shift()),
    'answer-last': () => this.#answer(this.#responses.pop()),
    'lose-connection': () => {
      this.#zombies.push(...this.#sent);
      this.#sent = [];
      this.#responses = [];
      this.#settle(this.sender.handleConnectionLost());
    },
    zombie: () => {
      const zombie = this.#zombies.shift();
      if (zombie !== undefined) this.log.receive(zombie);
    },
    expire: () => {
      this.#now += 10;
      this.#settle(this.sender.expire(this.#now));
    },
    // Forget only once, and only while every stored batch is acknowledged. No client could avoid duplicates if the log
    // forgot earlier.
    forget: () => {
      if (this.log.hasForgotten || this.#zombies.length > 0 || this.log.batches.some(({ number }) => !this.outcomes.has(number)))
        return;
      this.log.forget();
    },
  };

  #send(): void {
    if (this.sender.needsIdentity) this.sender.setIdentity({ producerId: this.#ids++, producerEpoch: 0 });
    const entry = this.sender.take(this.#now);
    if (entry === undefined) return;
    this.#sent.push({ entry, batch: entry.batch, identity: entry.identity, sequence: entry.sequence });
  }

  #process(respond: (sent: Sent) => Outcome): void {
    const sent = this.#sent.shift();
    if (sent !== undefined) this.#responses.push({ entry: sent.entry, outcome: respond(sent) });
  }

  #answer(answer: { entry: Entry<Numbered>; outcome: Outcome } | undefined): void {
    if (answer !== undefined) this.#settle(this.sender.handleResponse(answer.entry, answer.outcome, this.#now));
  }

  #settle(settled: readonly Settled<Numbered>[]): void {
    for (const one of settled) {
      if (this.outcomes.has(one.batch.number)) throw new Error(`${one.batch.number} was settled twice`);
      this.outcomes.set(one.batch.number, one);
    }
  }

  /** Runs without faults until every remaining batch is settled. */
  finish(): void {
    this.play('lose-connection');
    for (let rounds = 0; !this.sender.isEmpty; rounds++) {
      if (rounds > 10_000) throw new Error('stuck');
      for (const step of ['send', 'process', 'answer'] as const) this.play(step);
    }
    while (this.#zombies.length > 0) this.play('zombie');
  }

  check(): void {
    const timesStored = (number: number) => this.log.batches.filter((one) => one.number === number).length;
    const isUncertain = (number: number) => this.outcomes.get(number)?.error?.code === 'delivery-uncertain';
    expect(this.outcomes.size).toBe(this.#pushed);
    for (const [number, { error }] of this.outcomes) {
      if (error === undefined) expect([number, timesStored(number)]).toEqual([number, 1]);
      else if (isUncertain(number)) expect(timesStored(number)).toBeLessThanOrEqual(1);
      else expect([number, error.code, timesStored(number)]).toEqual([number, error.code, 0]);
    }
    // Batches with an uncertain outcome may arrive late. All others must be stored in order.
    const certain = this.log.batches.map(({ number }) => number).filter((number) => !isUncertain(number));
    expect(certain).toEqual([...certain].sort((a, b) => a - b));
  }
}

const step = fc.oneof(
  { weight: 4, arbitrary: fc.constantFrom<Step>('push', 'send', 'process', 'process', 'answer', 'answer') },
  { weight: 2, arbitrary: fc.constantFrom<Step>('refuse-now', 'late-stored', 'lose-connection', 'answer-last', 'zombie') },
  { weight: 1, arbitrary: fc.constantFrom<Step>('refuse-for-good', 'late-lost', 'break', 'expire', 'forget') },
);

test('under random faults, never duplicates, reorders or falsely acknowledges a batch', async () => {
  const property = fc.property(fc.array(step, { maxLength: 120, size: 'max' }), (steps) => {
    const simulation = new Simulation();
    for (const one of steps) simulation.play(one);
    simulation.finish();
    simulation.check();
  });
  await fc.assert(property, { numRuns: 3000 });
});

test('without permanent rejections, every batch is eventually stored', async () => {
  const transientSteps = fc.constantFrom<Step>(
    ...([
      'push',
      'send',
      'process',
      'answer',
      'refuse-now',
      'late-stored',
      'late-lost',
      'answer-last',
      'lose-connection',
    ] as const),
  );
  const property = fc.property(fc.array(transientSteps, { maxLength: 150, size: 'max' }), (steps) => {
    const simulation = new Simulation();
    for (const one of steps) simulation.play(one);
    simulation.finish();
    simulation.check();
    for (const { batch, error } of simulation.outcomes.values())
      expect([batch.number, error?.code]).toEqual([batch.number, undefined]);
  });
  await fc.assert(property, { numRuns: 2000 });
});
