import { once } from 'node:events';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { untilSettled } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { metricsOf, valuesBy } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Tests the connection counts that a node reports. Each test needs its own node.

removeDirectoriesAfterwards();
afterEach(killAll);

test('Kafka connections that are rejected or closed are counted by reason', async () => {
  const strict = await startNode(await newDirectory(), ['--shards', '1', '--connections-per-address-max', '1']);
  const unknownApi = Uint8Array.from([0x7f, 0, 0, 0, 0, 0, 0, 1, 0, 0]);
  const first = await KafkaSocket.open(strict.kafka);
  const second = await KafkaSocket.open(strict.kafka);
  await once(second.socket, 'close');
  await expect(first.roundTrip(unknownApi)).rejects.toThrow();
  const counted = async () => {
    const values = await metricsOf(strict.url);
    const by = (what: string) => valuesBy('reason', `millrace_gateway_kafka_connections_${what}_total`, values);
    return { rejected: by('rejected'), closed: by('closed') };
  };
  await expect.poll(counted, untilSettled).toEqual({ rejected: { 'too-many-per-address': 1 }, closed: { protocol: 1 } });
});

test('the node description counts the connections of both protocols on all threads', async () => {
  const own = await startNode(await newDirectory());
  const sockets = await Promise.all(Array.from({ length: 12 }, () => KafkaSocket.open(own.kafka)));
  const clients = await Promise.all(Array.from({ length: 12 }, () => Client.open(Number(new URL(own.url).port))));
  const description = async () => (await fetch(`${own.url}/api/v1/node`)).json();
  await expect.poll(description, untilSettled).toMatchObject({ connections: 24 });
  for (const each of [...sockets, ...clients]) each.close();
});
