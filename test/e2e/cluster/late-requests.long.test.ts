import { once } from 'node:events';
import { type AddressInfo, createServer, connect as dial, type Socket } from 'node:net';
import { connect } from '@millrace/client';
import { type Admin, adminClient } from '@millrace/client/admin';
import { schemaRegistry } from '@millrace/client/registry';
import { describe, expect, type TestContext, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { client, cluster, shareCluster } from './queue-cluster.js';

// A client loses its connection with a request in flight. The request reaches the node after a later one has taken effect.

removeDirectoriesAfterwards();
shareCluster();

/** A proxy for node 2. To hold a request, it keeps the bytes and resets the client's end. The node's end stays open. */
async function startProxy({ onTestFinished }: TestContext) {
  const [host = '', port = ''] = cluster.addressesOf(2).gateway.split(':');
  const sockets: Socket[] = [];
  let isHolding = false;
  let held: { readonly far: Socket; readonly bytes: Buffer } | undefined;
  const server = createServer((near) => {
    const far = dial({ host, port: Number(port) }).on('error', () => undefined);
    sockets.push(near, far);
    far.on('data', (bytes: Buffer) => near.destroyed || near.write(bytes));
    near.on('error', () => undefined);
    near.on('data', (bytes: Buffer) => {
      // A ping is a frame of 12 bytes or less.
      if (!isHolding || bytes.length <= 12 || bytes.includes('GET /')) return void far.write(bytes);
      [held, isHolding] = [{ far, bytes }, false];
      near.resetAndDestroy();
    });
  });
  await once(server.listen(0, host), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return {
    address: `${host}:${(server.address() as AddressInfo).port}`,
    holdNextRequest() {
      isHolding = true;
    },
    /** Resolves with the node's response. */
    async release(): Promise<string> {
      const { far, bytes } = held ?? expect.unreachable();
      far.write(bytes);
      return String(await once(far, 'data'));
    },
  };
}

async function connectTo(address: string, { onTestFinished }: TestContext) {
  const connected = await connect(address, { directConnections: false });
  onTestFinished(() => connected.close());
  return connected;
}

const admins: Readonly<Record<string, (address: string, context: TestContext) => Promise<Admin>>> = {
  rest: async (address) => adminClient(address),
  websocket: async (address, context) => (await connectTo(address, context)).admin,
};
const refusal = 'the request arrived after its deadline';

describe.concurrent.for(Object.entries(admins))('over %s', ([protocol, open]) => {
  test('a late deletion spares the topic that another client has created since', async (context) => {
    const [proxy, topic] = [await startProxy(context), `deleted-${protocol}`];
    const admin = await open(proxy.address, context);
    await admin.createTopic(topic);
    proxy.holdNextRequest();
    await expect(admin.deleteTopic(topic)).rejects.toMatchObject({ retriable: true });
    await client.admin.deleteTopic(topic);
    await client.admin.createTopic(topic);
    const response = await proxy.release();
    expect((await client.admin.listTopics()).map(({ name }) => name)).toContain(topic);
    expect(response).toContain(refusal);
  });

  test('the first copy of a repeated request is not applied', async (context) => {
    const proxy = await startProxy(context);
    const admin = await open(proxy.address, context);
    proxy.holdNextRequest();
    await admin.undoDrain({ node: 3 });
    expect(await proxy.release()).toContain(refusal);
  });
});

test.concurrent("a late commit does not move a group's offset back", async (context) => {
  const [proxy, topic] = [await startProxy(context), 'committed'];
  const { admin } = await connectTo(proxy.address, context);
  await admin.createTopic(topic);
  proxy.holdNextRequest();
  await expect(admin.commitOffsets(topic, [{ topic, partition: 0, offset: 1 }])).rejects.toMatchObject({ retriable: true });
  await admin.commitOffsets(topic, [{ topic, partition: 0, offset: 2 }]);
  await proxy.release();
  expect((await admin.fetchOffsets(topic)).get(topic)?.get(0)?.offset).toBe(2);
});

test.concurrent('a transactional producer is not fenced by the first copy of its own start', async (context) => {
  const [proxy, topic] = [await startProxy(context), 'transacted'];
  await client.admin.createTopic(topic);
  const producer = (await connectTo(proxy.address, context)).producer({ transactionalId: topic });
  proxy.holdNextRequest();
  await producer.transaction(async (transaction) => {
    await transaction.send({ topic, value: 'a' });
    await proxy.release();
  });
});

test.concurrent('the first copy of a repeated change of the schema registry does not undo a later one', async (context) => {
  const proxy = await startProxy(context);
  const registry = schemaRegistry(proxy.address);
  await registry.setCompatibility('FULL');
  proxy.holdNextRequest();
  await registry.setCompatibility('NONE');
  await registry.setCompatibility('FORWARD');
  await proxy.release();
  expect(await registry.getCompatibility()).toBe('FORWARD');
});
