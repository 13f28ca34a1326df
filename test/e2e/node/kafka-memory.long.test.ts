import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

test('requests held back by the memory limit complete once the client reads', async () => {
  const node = await startNode(await newDirectory(), ['--memory', '192MiB']);
  const client = await KafkaSocket.open(node.kafka);
  client.socket.pause();
  const names = Array.from({ length: 3000 }, (_, index) => ({ name: `no-such-topic-${index}-${'x'.repeat(200)}` }));
  const responses = Array.from({ length: 20 }, () =>
    client.request(metadata, 9, { topics: names, allowAutoTopicCreation: false }),
  );
  await new Promise((resolve) => setTimeout(resolve, 300));
  client.socket.resume();
  for (const { topics } of await Promise.all(responses)) expect(topics).toHaveLength(3000);
});
