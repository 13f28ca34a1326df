import { failed, ok } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { expect, test } from 'vitest';
import { watchRequest } from '../../requests/queue.js';
import { listOffsetsHandler } from './02-list-offsets.js';
import type { RequestContext } from './handler.js';

/** Asks a new leader whose high watermark has not reached the start of its epoch. */
function askNewLeader(timestamp: number, version: number): unknown {
  const route = { leader: 1, leaderEpoch: 4, handle: 0, replicas: [1, 2] };
  const port = {
    describe: (_handle: number, done: (result: unknown) => void) =>
      done(ok({ logStart: 3, highWatermark: 5, leaderEpoch: 4, isHighWatermarkKnown: false })),
  };
  const calls = {
    ...port,
    find: (_handle: number, _timestampMs: number, _isolation: unknown, done: (result: unknown) => void) =>
      done(failed({ error: 'offset-not-available' })),
  };
  const routing = { view: { nodeId: 1, topic: () => ({ partitions: [route] }) }, find: () => ok({ route, calls }) };
  const request = { topics: [{ name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp }] }] };
  let response: unknown;
  const leaders = { syncView: (done: (isSynced: boolean) => void) => done(true), isCurrent: () => true };
  const context = { operations: { routing, leaders }, access: { check: () => undefined } } as unknown as RequestContext;
  const handled = listOffsetsHandler.handle(
    context,
    request,
    (given) => {
      response = given;
    },
    version,
  );
  watchRequest(handled);
  return response;
}

test.each([
  ['the latest offset', -1, 5, { errorCode: kafkaErrors.OFFSET_NOT_AVAILABLE.code }],
  ['the latest offset', -1, 4, { errorCode: kafkaErrors.LEADER_NOT_AVAILABLE.code }],
  ['a time after its high watermark', 1000, 5, { errorCode: kafkaErrors.OFFSET_NOT_AVAILABLE.code }],
  ['the earliest offset', -2, 5, { errorCode: 0, offset: 3 }],
])('KIP-207: a new leader is asked for %s (%i) in version %i and responds with %o', (_, timestamp, version, expected) => {
  expect(askNewLeader(timestamp, version)).toMatchObject({ topics: [{ partitions: [expected] }] });
});
