import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { CommittedOffset } from '../../../model/groups/group-requests.js';
import { TopicOffsets } from './topic-offsets.js';

const aCommit = fc.record({
  offset: fc.maxSafeNat(),
  leaderEpoch: fc.constantFrom(undefined, 0, 7),
  metadata: fc.constantFrom('', 'note'),
  topicId: fc.constantFrom('a', 'b', undefined),
  committedAtMs: fc.maxSafeNat(),
  expiresAtMs: fc.constantFrom(undefined, 5),
}) as fc.Arbitrary<CommittedOffset>;

test('behaves as a map from partitions to offsets', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(6), fc.option(aCommit)), { size: 'medium' }), (changes) => {
      const offsets = new TopicOffsets('a' as TopicId);
      const model = new Map<number, CommittedOffset>();
      for (const [partition, committed] of changes) {
        for (const each of [offsets, model]) committed === null ? each.delete(partition) : each.set(partition, committed);
        expect(offsets.get(partition)).toEqual(model.get(partition));
      }
      expect([[...offsets], offsets.size]).toEqual([[...model].sort(([a], [b]) => a - b), model.size]);
    }),
  );
});
