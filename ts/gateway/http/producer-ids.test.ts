import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import { expect, test } from 'vitest';
import { idsMax, ProducerIds } from './producer-ids.js';

type Allocated = Result<ProducerIdentity, Failure>;

function harness(allocate?: () => Promise<Allocated>) {
  let lastId = 0;
  const timers: (() => void)[] = [];
  const after = (_: number, callback: () => void) => {
    timers.push(callback);
    return () => undefined;
  };
  const allocateProducer = allocate ?? (async () => ok({ producerId: ++lastId, producerEpoch: 0 }));
  return { ids: new ProducerIds({ allocateProducer }, { monotonicMs: () => 0, wallMs: () => 0, after }), timers };
}

test('an ID is reused with the next producer epoch, and replaced after the last one', async () => {
  const { ids } = harness();
  ids.release((await ids.acquire()) ?? expect.unreachable());
  expect(await ids.acquire()).toEqual({ producerId: 1, producerEpoch: 1 });
  ids.release({ producerId: 1, producerEpoch: 0x7fff });
  expect(await ids.acquire()).toEqual({ producerId: 2, producerEpoch: 0 });
});

test('concurrent requests get different IDs, and none beyond the limit', async () => {
  const { ids } = harness();
  const acquired = await Promise.all(Array.from({ length: idsMax + 1 }, () => ids.acquire()));
  expect([new Set(acquired.map((each) => each?.producerId)).size, acquired.at(-1)]).toEqual([idsMax + 1, undefined]);
});

test('a request does not wait for a slow controller, and the late ID serves the next request', async () => {
  const responses: ((allocated: Allocated) => void)[] = [];
  const { ids, timers } = harness(() => new Promise((resolve) => responses.push(resolve)));
  const [slow, rejected] = [ids.acquire(), ids.acquire()];
  timers[0]?.();
  expect(await slow).toBeUndefined();
  responses[0]?.(ok({ producerId: 7, producerEpoch: 0 }));
  responses[1]?.(failed({ error: 'no-controller' }));
  expect(await rejected).toBeUndefined();
  expect(await ids.acquire()).toEqual({ producerId: 7, producerEpoch: 0 });
});
