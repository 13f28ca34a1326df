import { expect, test } from 'vitest';
import { partitionOfGroup } from './partition-of-group.js';

// Expected values come from Java, with Kafka's default of 50 partitions for the topic.
test.each([
  ['', 0],
  ['g', 3],
  ['console-consumer-12345', 6],
  ['polygenelubricants', 0],
  ['grüppe-€', 23],
  ['😀', 49],
  ['connect-cluster', 13],
])('maps group "%s" to partition %i', (groupId, partition) => {
  expect(partitionOfGroup(groupId, 50)).toBe(partition);
});
