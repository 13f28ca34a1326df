import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import { logDefaults } from '../../../ts/model/config/topic-settings.js';
import { AssignmentHandler } from '../../../ts/shard/assignment-handler.js';
import { Handovers } from '../../../ts/shard/handovers.js';
import { Operations } from '../../../ts/shard/operations.js';
import { Removals } from '../../../ts/shard/removals.js';
import { RequestIds } from '../../../ts/shard/request-ids.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { openLogWithoutRole, clock as storeClock, tickUntil } from '../../support/store.js';

removeDirectoriesAfterwards();

test('an adoption that ends as the node stops fails like one on an offline shard, and the next start has the partition', async () => {
  const data = await newDirectory();
  const { directory, store, topic, events } = openLogWithoutRole(data);
  tickUntil(store, events, () => events.completed.length === 1);
  const nothing = () => undefined;
  const clock = { ...storeClock, after: () => nothing };
  const requestIds = new RequestIds();
  const assignments = new AssignmentHandler({
    store,
    requestIds,
    partitions: new Map(),
    operations: new Operations(store, requestIds, clock),
    removals: new Removals(store, requestIds, clock, nothing),
    roles: { added: nothing, dropped: nothing, deleted: nothing },
    keyIndexes: { configure: nothing, close: nothing },
  });
  const handovers = new Handovers({ store, clock, requestIds, assignments, wake: nothing });
  const partition = { topicId: topic.id as TopicId, partition: 0, settings: logDefaults };

  const released = handovers.serve({ step: 'release', partition });
  tickUntil(store, events, () => {
    handovers.tick();
    return handovers.deadlineMs() === Number.POSITIVE_INFINITY;
  });
  expect(await released).toMatchObject({ ok: true });

  const adopted = handovers.serve({ step: 'adopt', partition });
  expect(store.close(events)).toBeUndefined();
  expect(handovers.ended(events.completed[1] as number)).toBe(true);
  // For any other error, a move between drives would assume that the copy is unused.
  expect(await adopted).toMatchObject({ ok: false, error: { error: 'storage-failed' } });
  directory.close();

  const next = openLogWithoutRole(data);
  expect(next.store.close(next.events)).toBeUndefined();
  expect(next.events.completed, 'nothing had to be created').toEqual([]);
  next.directory.close();
});
