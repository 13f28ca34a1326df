import { setImmediate } from 'node:timers/promises';
import { createMetricsBuffer, valuesIn } from '@millrace/common/metrics/buffer';
import { failed, ok, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { offset } from '@millrace/protocol/offset';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import { describe, expect, test } from 'vitest';
import { producerEpochMax } from '../../../ts/coordinator/transactions/machine/transaction.js';
import { transactionMetrics } from '../../../ts/coordinator/transactions/metrics.js';
import { encodeRecord, Replay } from '../../../ts/coordinator/transactions/records.js';
import { type TransactionSettings, transactionDefaults } from '../../../ts/coordinator/transactions/settings.js';
import { ShardTransactions } from '../../../ts/coordinator/transactions/shard-transactions.js';
import type { CoordinatorLog, LogRecord } from '../../../ts/model/groups/group-ports.js';
import type { TransactionCall, TransactionOperation, TransactionRequest } from '../../../ts/model/transactions.js';
import { Process, Scheduler } from '../../support/control-plane/scheduler.js';

type Response = Result<unknown, Failure>;

/** One coordinator. Appends complete at once unless they are held, and markers when the test says so. */
class Harness {
  readonly records: LogRecord[] = [];
  readonly markers: { partition: number; marker: TransactionMarker; done: (result: Response) => void }[] = [];
  readonly problems: string[] = [];
  readonly metricsBuffer = createMetricsBuffer(transactionMetrics);
  readonly coordinators: ShardTransactions;
  heldAppends: (() => void)[] | undefined;
  readonly #scheduler = new Scheduler();
  readonly clock = new Process(this.#scheduler, () => undefined);
  #leaderEpoch = 0;
  #lastProducerId = 0;

  constructor(settings: Partial<TransactionSettings>) {
    const log: Pick<CoordinatorLog, 'append' | 'load' | 'close'> = {
      append: (records, done) => {
        const store = () => done(ok(offset(this.records.push(...records) - records.length)));
        if (this.heldAppends === undefined) queueMicrotask(store);
        else this.heldAppends.push(store);
      },
      load: (onChunk, done) => {
        onChunk(this.records);
        queueMicrotask(() => done(ok(offset(0))));
      },
      close: () => undefined,
    };
    this.coordinators = new ShardTransactions({
      openLog: () => log as CoordinatorLog,
      partitions: {
        exists: ({ topic }) => (topic === 'bug' ? JSON.parse('') : topic === 't'),
        writeMarker: ({ partition }, marker, done) => void this.markers.push({ partition, marker, done }),
      },
      allocateProducer: async () => ok({ producerId: ++this.#lastProducerId, producerEpoch: 0 }),
      clock: this.clock,
      settings: { ...transactionDefaults, ...settings },
      metricsBuffer: this.metricsBuffer,
      logger: { debug: () => undefined, info: () => undefined },
      onProblem: (problem) => void this.problems.push(problem),
    });
  }

  /** Starts the next coordinator epoch. */
  async elect(): Promise<void> {
    this.coordinators.lead([{ partition: 0, handle: 0, leaderEpoch: ++this.#leaderEpoch, replicas: [1, 2, 3] }], 1);
    await setImmediate();
  }

  async advance(durationMs: number): Promise<void> {
    this.#scheduler.advance(durationMs);
    await setImmediate();
  }

  /** Returns an object whose `response` is set once there is one. */
  async start<V extends TransactionOperation>(operation: V, request: TransactionRequest<V>) {
    const pending: { response?: Response } = {};
    this.coordinators.send({ operation, request } as TransactionCall, (response) => {
      pending.response = response;
    });
    await setImmediate();
    return pending;
  }

  /** Returns the value or the name of the error, or `pending`. */
  async send<V extends TransactionOperation>(operation: V, request: TransactionRequest<V>): Promise<unknown> {
    const { response } = await this.start(operation, request);
    if (response === undefined) return 'pending';
    return response.ok ? response.value : response.error.error;
  }

  async answerMarkers(error?: ErrorName): Promise<void> {
    for (const { done } of this.markers.splice(0)) done(error === undefined ? ok(undefined) : failed({ error }));
    await setImmediate();
  }

  get stored() {
    const replay = new Replay();
    replay.applyAll(this.records);
    return replay.transactions;
  }
}

const id = { transactionalId: 'id' };
const init = { ...id, timeoutMs: 10_000 };
const as = (producerEpoch: number, producerId = 1) => ({ producerId, producerEpoch });
const add = (producer = as(0), numbers = [0, 1]) =>
  ({ ...id, ...producer, transactionVersion: 2, partitions: numbers.map((partition) => ({ topic: 't', partition })) }) as const;
const end = (isCommit: boolean, producer = as(0), transactionVersion: 0 | 2 = 2) => ({
  ...id,
  ...producer,
  transactionVersion,
  isCommit,
});

/** A coordinator whose ID has an ongoing transaction on two partitions. */
async function ongoing(settings: Partial<TransactionSettings> = {}, producerEpoch = 0): Promise<Harness> {
  const harness = new Harness(settings);
  await harness.elect();
  expect(await harness.send('init', init)).toEqual(as(0));
  const transaction = harness.stored.get('id');
  harness.records.push(encodeRecord({ ...id, transaction: transaction && { ...transaction, producerEpoch } }, 0));
  await harness.elect();
  expect(await harness.send('add', add(as(producerEpoch)))).toBeUndefined();
  return harness;
}

test('neither the response to a commit nor its markers leave before the decision is durable', async () => {
  const harness = await ongoing();
  harness.heldAppends = [];
  const ending = await harness.start('end', end(true));
  expect([ending.response, harness.markers]).toEqual([undefined, []]);
  harness.heldAppends.shift()?.();
  await setImmediate();
  expect(ending.response).toEqual(ok(as(1)));
  const marker = { ...as(1), coordinatorEpoch: 2, isCommit: true, transactionVersion: 2 };
  expect(harness.markers).toMatchObject([0, 1].map((partition) => ({ partition, marker })));
});

test('a retry or a rejection also waits for an append, which a deposed coordinator cannot complete', async () => {
  const harness = await ongoing();
  await harness.send('end', end(true, as(0), 0));
  await harness.answerMarkers();
  harness.heldAppends = [];
  const pending = [await harness.start('end', end(true, as(0), 0)), await harness.start('add', add(as(5)))];
  await harness.advance(transactionDefaults.replicationTimeoutMs);
  expect(pending).toEqual(Array(2).fill({ response: failed({ error: 'coordinator-not-available' }) }));
});

test('the next transaction waits for the markers, and gets concurrent-transactions if they take too long', async () => {
  const harness = await ongoing();
  await harness.send('end', end(true));
  expect(await harness.send('verify', { ...id, ...as(1), topic: 't', partition: 0 })).toBe('concurrent-transactions');
  const early = await harness.start('add', add(as(1)));
  await harness.advance(transactionDefaults.completionWaitMs);
  expect(early.response).toEqual(failed({ error: 'concurrent-transactions' }));
  const later = await harness.start('add', add(as(1), [2]));
  await harness.answerMarkers();
  expect(later.response).toEqual(ok(undefined));
  expect(await harness.send('describe', id)).toMatchObject({ state: 'Ongoing', partitions: [{ partition: 2 }] });
});

test('a marker is repeated only after a failure, and not for a deleted partition', async () => {
  const harness = await ongoing();
  const ending = await harness.start('end', { ...end(false), waitsForMarkers: true });
  expect(ending.response).toBeUndefined();
  await harness.advance(60_000);
  expect([ending.response, harness.markers.length]).toEqual([ok(as(1)), 2]);
  await harness.answerMarkers('leader-not-available');
  await harness.advance(1000);
  expect(harness.markers).toHaveLength(2);
  await harness.answerMarkers('unknown-topic');
  expect(harness.stored.get('id')?.state).toBe('CompleteAbort');
  const counted = (['aborts', 'commits', 'markerRetries'] as const).map((key) =>
    valuesIn([harness.metricsBuffer], transactionMetrics, key),
  );
  expect(counted).toEqual([[1], [0], [2]]);
});

test.for([
  [0, true, true, as(0)],
  [0, true, false, 'no-transaction'],
  [0, false, true, 'no-transaction'],
  [2, true, true, as(1)],
  [2, false, false, as(1)],
  [2, true, false, 'no-transaction'],
  [2, false, true, 'producer-fenced'],
] as const)(
  'in flow %i, after an end with commit=%s, a repeat with commit=%s gets %j',
  async ([version, first, second, expected]) => {
    const harness = await ongoing();
    await harness.send('end', end(first, as(0), version));
    for (const step of [() => undefined, () => harness.answerMarkers(), () => harness.elect()]) {
      await step();
      expect(await harness.send('end', end(second, as(0), version))).toEqual(expected);
    }
  },
);

test('in the new flow, a transaction without writes can be aborted but not committed', async () => {
  const harness = new Harness({});
  await harness.elect();
  await harness.send('init', init);
  expect([await harness.send('end', end(true)), await harness.send('end', end(false))]).toEqual(['no-transaction', as(1)]);
  expect(harness.stored.get('id')?.state).toBe('CompleteAbort');
});

describe('InitProducerId with the current epoch', () => {
  test('aborts the transaction and raises the epoch once, however often it is repeated', async () => {
    const harness = await ongoing();
    const first = await harness.start('init', { ...init, current: as(0) });
    await harness.answerMarkers();
    await harness.elect();
    expect([first.response, await harness.send('init', { ...init, current: as(0) })]).toEqual([ok(as(1)), as(1)]);
  });

  test('does not let a zombie abort the transaction of its successor', async () => {
    const harness = await ongoing({}, 3);
    expect(await harness.send('init', { ...init, current: as(2) })).toBe('producer-fenced');
    expect(harness.stored.get('id')?.state).toBe('Ongoing');
  });

  test('does not bring back a producer that an operator has aborted', async () => {
    const harness = await ongoing();
    const aborting = await harness.start('abort', id);
    await harness.answerMarkers();
    expect([aborting.response, await harness.send('abort', id)]).toEqual([ok(true), false]);
    expect(await harness.send('init', { ...init, current: as(0) })).toBe('producer-fenced');
    expect(await harness.send('end', end(false))).toBe('producer-fenced');
  });
});

describe('when the epochs are used up', () => {
  const last = as(producerEpochMax);

  test('a commit writes its markers under the old producer ID and continues under a new one', async () => {
    const harness = await ongoing({}, producerEpochMax);
    expect(await harness.send('end', end(true, last))).toEqual(as(0, 2));
    expect(harness.markers[0]?.marker).toMatchObject(as(producerEpochMax + 1));
    await harness.answerMarkers();
    await harness.elect();
    expect(await harness.send('end', end(true, last))).toEqual(as(0, 2));
    expect([await harness.send('add', add(last)), await harness.send('add', add(as(0, 2)))]).toEqual([
      'producer-fenced',
      undefined,
    ]);
  });

  test.for(['init', 'end'] as const)('a producer that timed out gets a new producer ID from %s', async (operation) => {
    const harness = await ongoing({}, producerEpochMax);
    await harness.advance(init.timeoutMs);
    await harness.answerMarkers();
    expect(await harness.send('add', add(as(producerEpochMax + 1)))).toBe('producer-fenced');
    const recover = () =>
      operation === 'init' ? harness.send('init', { ...init, current: last }) : harness.send('end', end(false, last));
    expect([await recover(), await recover()]).toEqual([as(0, 2), as(0, 2)]);
  });
});

test('the timeout counts from the first partition, also across a change of coordinator', async () => {
  const harness = await ongoing();
  await harness.advance(6000);
  await harness.send('add', add(as(0), [2]));
  await harness.elect();
  await harness.advance(3999);
  expect(harness.markers).toEqual([]);
  await harness.advance(1);
  expect(harness.markers).toMatchObject(Array(3).fill({ marker: { ...as(1), isCommit: false } }));
});

test('a new coordinator whose clock is unconfirmed gives a transaction its whole timeout', async () => {
  const harness = await ongoing();
  Object.assign(harness.clock, { wallMs: () => 30 * 86_400_000, expiryMs: () => Number.NEGATIVE_INFINITY });
  await harness.elect();
  await harness.advance(9999);
  expect(harness.markers).toEqual([]);
  await harness.advance(1);
  expect(harness.markers).not.toEqual([]);
});

test('an idle ID expires with a tombstone and makes room for another, but one with an open transaction stays', async () => {
  const harness = await ongoing({ idExpiryMs: 1000, sweepIntervalMs: 1000, sizeMax: 1000 });
  expect(await harness.send('init', { ...init, transactionalId: 'idle' })).toEqual(as(0, 2));
  expect(await harness.send('init', { ...init, transactionalId: 'new' })).toBe('policy-violation');
  await harness.advance(1000);
  expect([...harness.stored.keys()]).toEqual(['id']);
  expect(await harness.send('add', { ...add(as(0, 2)), transactionalId: 'idle' })).toBe('invalid-producer-id-mapping');
  expect(await harness.send('init', { ...init, transactionalId: 'new' })).toEqual(as(0, 3));
});

test('rejects partitions that the coordinator does not know, or that would not fit in the record', async () => {
  const harness = await ongoing({ recordSizeMax: 200 });
  expect(await harness.send('add', { ...add(), partitions: [{ topic: 'new', partition: 0 }] })).toBe('unknown-partition');
  expect(await harness.send('add', add(as(0), [...Array(20).keys()]))).toBe('policy-violation');
  expect(await harness.send('end', end(true))).toEqual(as(1));
  expect(harness.markers).toHaveLength(2);
});

test('an unreadable record takes the coordinator offline instead of losing its ID', async () => {
  const harness = await ongoing();
  harness.records.push({ ...encodeRecord({ ...id, transaction: undefined }, 0), value: Uint8Array.of(0, 1, 2) });
  await harness.elect();
  expect(await harness.send('init', init)).toBe('coordinator-not-available');
  expect(harness.problems).toEqual([expect.stringContaining('could not decode a record')]);
});

test('an exception fails its request and reloads the log, which still has the transaction', async () => {
  const harness = await ongoing();
  expect(await harness.send('add', { ...add(), partitions: [{ topic: 'bug', partition: 0 }] })).toBe('internal');
  expect(harness.problems).toEqual([expect.stringContaining('the request "add" for transactional ID "id": SyntaxError')]);
  expect(await harness.send('end', end(true))).toBe('coordinator-not-available');
  await harness.advance(1000);
  expect(await harness.send('end', end(true))).toEqual(as(1));
  expect(harness.markers).toHaveLength(2);
});

test('an ID whose records pile up is told to retry, and another ID is not', async () => {
  const harness = await ongoing();
  await harness.send('add', add(as(0), [...Array(30_000).keys()]));
  harness.heldAppends = [];
  let count = 0;
  while (count < 100 && (await harness.send('add', add())) === 'pending') count += 1;
  expect(count).toBe(70);
  expect(await harness.send('init', { ...init, transactionalId: 'other' })).toBe('pending');
});
