import { expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { patience, StreamsFixture, wordCount } from '../../support/streams.js';

removeDirectoriesAfterwards();
StreamsFixture.closeAfterEach();

test('an application counts words exactly once, and continues from its local state after a restart', async () => {
  const fixture = await StreamsFixture.create({ lines: 2 });
  await fixture.send('lines', [[null, 'to be or not to be']]);
  const first = await fixture.start(wordCount(), { guarantee: 'exactly-once' });
  await expect.poll(() => fixture.latest('word-counts'), patience).toEqual({ to: 2, be: 2, or: 1, not: 1 });
  await first.close();

  await fixture.send('lines', [[null, 'let it be']]);
  const second = await fixture.start(wordCount(), { guarantee: 'exactly-once' });
  const counts = async () => (await second.query('counts', { from: 'be', to: 'let' })).map(({ key, value }) => `${key} ${value}`);
  await expect.poll(counts, patience).toEqual(['be 3', 'it 1', 'let 1']);
  expect(second.status()).toMatchObject({ instanceId: first.status().instanceId, restoredRecords: 0 });
});
