import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ApplicationOptions, serdes, Topology } from '@millrace/streams';
import { expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { patience, StreamsFixture } from '../../support/streams.js';

removeDirectoriesAfterwards();
StreamsFixture.closeAfterEach();

const never = () => new Promise<void>(() => undefined);

function copy(wait: (value: unknown, signal: AbortSignal) => unknown, prepare?: () => Promise<void>): Topology {
  const topology = new Topology({ onError: 'skip' });
  const deserialize = Object.assign((bytes: Uint8Array | null) => Buffer.from(bytes ?? []).toString(), { prepare });
  const mapper = async (value: unknown, _key: unknown, signal: AbortSignal) => {
    await wait(value, signal);
    return Number(value);
  };
  topology
    .stream('in', { value: { ...serdes.string, deserialize } })
    .mapAsync(mapper, { concurrency: 1 })
    .to('out');
  return topology;
}

test.each<[string, Topology, Partial<ApplicationOptions>, RegExp]>([
  ['mapAsync', copy((value) => value === '2' && never()), {}, /in-0 at offset 1.*maxPollIntervalMs/],
  [
    'mapAsync in a transaction',
    copy((value) => value === '2' && never()),
    { guarantee: 'exactly-once' },
    /offset 1.*maxPollIntervalMs/,
  ],
  [
    'mapAsync, which transaction timeouts restart,',
    copy((value, signal) => value === '2' && once(signal, 'abort')),
    { guarantee: 'exactly-once', transactionTimeoutMs: 1000, maxPollIntervalMs: 2500 },
    /without a commit/,
  ],
  ['prepare', copy(() => undefined, never), {}, /prepare.*maxPollIntervalMs/],
])('an instance that is stuck in %s stops, and another one processes all records', async (_, topology, options, message) => {
  const fixture = await StreamsFixture.create({ in: 1 });
  const stuck = await fixture.start(topology, { maxPollIntervalMs: 500, closeTimeoutMs: 1000, ...options });
  const stopped = stuck.closed.catch(String);
  await fixture.start(copy(() => undefined));
  await fixture.send('in', [
    ['a', '1'],
    ['b', '2'],
    ['c', '3'],
  ]);
  expect(await stopped).toMatch(message);
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 1, b: 2, c: 3 });
});

test('calls that only together outlast maxPollIntervalMs do not stop the instance', async () => {
  const fixture = await StreamsFixture.create({ in: 1 });
  await fixture.send(
    'in',
    Array.from({ length: 60 }, (_, index) => ['a', `${index}`]),
  );
  const application = await fixture.start(
    copy(() => sleep(20)),
    { maxPollIntervalMs: 500, guarantee: 'exactly-once' },
  );
  await expect.poll(() => fixture.latest('out'), patience).toEqual({ a: 59 });
  await application.close();
});
