import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect, type Table, text } from '@millrace/client';
import { decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { sharedCluster } from '../../support/shared-nodes.js';

const patience = { timeout: 30_000 };

test('a stopping node refuses connections, and serves its tables until each client has a new connection', async () => {
  const cluster = await sharedCluster();
  const [first = '', ...others] = cluster.gateways;
  const backend = await connect(others);
  onTestFinished(() => backend.destroy());
  await backend.admin.createTopic('t', { partitions: 3, replicationFactor: 3, configs: { 'retention.ms': '-1' } });
  const producer = backend.producer();
  const gaps: number[] = [];
  const tables: Table<string, string | null>[] = [];
  // There are more clients on each thread than may move at once.
  for (let index = 0; index < 200; index++) {
    const client = await connect(cluster.gateways, { directConnections: false });
    onTestFinished(() => client.destroy());
    client.onConnectionChange(() => queueMicrotask(() => client.isConnected || gaps.push(index)));
    tables.push(client.table('t', { valueDeserializer: text.deserialize }));
  }
  await Promise.all(tables.map((table) => table.ready()));

  // This client stays after its goodbye.
  const socket = new WebSocket(`ws://${first}/v1`, 'millrace.v1');
  const received: (string | undefined)[] = [];
  socket.on('message', (bytes: Buffer) => {
    const decoded = decodeServerMessage(bytes);
    const body = decoded.ok ? decoded.value.body : undefined;
    received.push(body);
    if (body === 'goodbye') void producer.write({ topic: 't', key: 'a', value: 'during' });
  });
  await once(socket, 'open');
  socket.send(encodeClientMessage({ requestId: 1, hello: { version: 1 } }));
  socket.send(encodeClientMessage({ requestId: 2, openTable: { subscriptionId: 1, topic: 't', credit: 1 << 20 } }));
  await producer.send({ topic: 't', key: 'a', value: 'before' });
  await expect.poll(() => received, patience).toContain('rows');

  let attemptsCount = 0;
  const onAttempt = () => attemptsCount++;
  subscribe('millrace:connection.connecting', onAttempt);
  onTestFinished(() => void unsubscribe('millrace:connection.connecting', onAttempt));
  const exited = cluster.node(1).kill('SIGTERM');
  await expect.poll(() => received, patience).toContain('goodbye');
  expect(
    await fetch(`http://${first}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    ),
  ).toBe(false);
  expect(await exited).toBe(0);
  expect(received.slice(received.indexOf('goodbye'))).toContain('rows');
  await expect.poll(() => tables.filter((table) => table.get('a') === 'during').length, patience).toBe(200);
  expect(gaps).toEqual([]);
  expect(attemptsCount).toBeLessThan(400);
});
