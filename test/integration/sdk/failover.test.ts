import { type Client, text } from '@millrace/client';
import { describe, expect, test } from 'vitest';
import { ModelNodes } from './model-nodes.js';
import { wireError } from './model-session.js';

// A client with the addresses of three nodes. All times are simulated.

async function connected() {
  const model = new ModelNodes();
  model.server.create('t', 1);
  const client = await model.connect();
  await model.run(2000);
  return { model, client, nodes: model.nodes, dials: () => model.nodes.map(({ dialsCount }) => dialsCount) };
}

function collect(client: Client, resumeToken?: string) {
  const start = resumeToken === undefined ? { from: 'beginning' as const } : { resumeToken };
  const consumer = client.consumer({ topics: ['t'], valueDeserializer: text.deserialize, ...start });
  const values: (string | null)[] = [];
  void (async () => {
    for await (const { value } of consumer) values.push(value);
  })();
  return { consumer, values };
}

describe('choosing a node', () => {
  test('uses the first address, and passes over dead nodes without a delay', async () => {
    const { model, client, nodes } = await connected();
    expect(client.nodeId).toBe(1);
    nodes[0].kill();
    nodes[1].kill();
    await model.run(0);
    expect(client.nodeId).toBe(3);
  });

  test('backs off only after a full round, and reports why each address failed', async () => {
    const { model, client, nodes, dials } = await connected();
    for (const node of nodes) node.kill();
    await model.run(100);
    expect(dials()).toEqual([2, 1, 1]);
    await model.run(50);
    expect(dials()).toEqual([3, 2, 2]);
    const failure = client.waitUntilConnected(10).catch(({ message }) => message);
    await model.run(50);
    expect(await failure).toContain('node:1: ECONNREFUSED; node:2: ECONNREFUSED; node:3: ECONNREFUSED');
  });

  test('backs off when every node drops the connection right after the handshake', async () => {
    const { model, nodes, dials } = await connected();
    for (let round = 0; round < 20; round++) {
      for (const node of nodes) node.dropConnections();
      await model.run(0);
    }
    expect(dials()).toEqual([2, 1, 1]);
  });

  test("moves on after a goodbye without waiting for the node's restart, and resends a change that the node refused", async () => {
    const { model, client, nodes } = await connected();
    const administer = model.server.administer.bind(model.server);
    model.server.administer = () => {
      model.server.administer = administer;
      nodes[0].sayGoodbye(5000);
      return { error: wireError('shutting-down') };
    };
    const created = client.admin.createTopic('new');
    await model.run(50);
    expect([client.nodeId, model.losses]).toEqual([2, ['the node is shutting down']]);
    expect(await created).toMatchObject({ name: 'new' });
  });

  test('repeats an offset lookup that a node cut short because it is shutting down', async () => {
    const { model, client, nodes } = await connected();
    const administer = model.server.administer.bind(model.server);
    model.server.administer = () => {
      model.server.administer = administer;
      nodes[0].sayGoodbye(5000);
      return { listOffsets: { offsets: [{ error: wireError('leader-not-available') }] } };
    };
    const offsets = client.admin.listOffsets('t', 'end');
    await model.run(50);
    expect(await offsets).toMatchObject([{ offset: 0, error: undefined }]);
  });

  test('a read waits for a new leader that does not know the high watermark yet', async () => {
    const { model, client } = await connected();
    const administer = model.server.administer.bind(model.server);
    model.server.administer = () => {
      model.server.administer = administer;
      return { listOffsets: { offsets: [{ error: wireError('offset-not-available') }] } };
    };
    const first = client.read({ topic: 't', partition: 0, endOffset: 0 }).next();
    await model.run(1000);
    expect(await first).toMatchObject({ done: true });
  });

  test('a new client passes over a frozen node and an isolated node', async () => {
    const model = new ModelNodes();
    model.nodes[0].state = 'frozen';
    model.nodes[1].isIsolated = true;
    const client = model.newClient();
    await model.run(1500);
    expect([client.nodeId, model.losses.at(-1)]).toEqual([3, 'the node knows no controller']);
  });

  test('a new client settles for an isolated node if all are', async () => {
    const model = new ModelNodes();
    for (const node of model.nodes) node.isIsolated = true;
    const client = model.newClient();
    await model.run(200);
    expect(client.nodeId).toBe(1);
  });

  test('passes over a node of another cluster, and closes when all addresses lead to one', async () => {
    const { model, client, nodes } = await connected();
    nodes[1].clusterId = 'other';
    nodes[0].kill();
    await model.run(0);
    expect([client.nodeId, model.losses.at(-1)]).toEqual([3, 'the node belongs to cluster other, not to model']);
    nodes[2].kill();
    await model.run(1000);
    const ping = client.admin.ping().catch((error) => error);
    for (const node of nodes) Object.assign(node, { state: 'up', clusterId: 'other' });
    await model.run(5000);
    expect(await ping).toMatchObject({ name: 'ClusterChangedError', message: expect.stringContaining('from model to other') });
  });
});

describe('leaving a node whose connection stays open', () => {
  test('leaves a frozen node within 3 s, for one that responds', async () => {
    const { model, client, nodes } = await connected();
    nodes[0].state = 'frozen';
    nodes[1].state = 'frozen';
    await model.run(3000);
    expect([client.nodeId, model.losses]).toEqual([3, ['the node stopped responding']]);
    expect(nodes.map(({ links }) => links.size)).toEqual([0, 0, 1]);
  });

  test('stays with a node behind a slow link', async () => {
    const { model, client, nodes, dials } = await connected();
    const release = nodes[0].congest();
    await model.run(20_000);
    release();
    await model.run(2000);
    expect([client.nodeId, model.losses, dials().slice(1)]).toEqual([1, [], [0, 0]]);
    expect(nodes[0].dialsCount).toBeLessThanOrEqual(5);
  });

  test('waits longer after each move, until a push gets through a link that is too slow for probes as well', async () => {
    const { model, client, nodes } = await connected();
    // On each new connection, a push takes 6 s, and holds back the responses to probes of that node.
    let isDelivered = false;
    for (let move = 0; move < 6 && !isDelivered; move++) {
      const node = nodes[(client.nodeId ?? 0) - 1] as (typeof nodes)[number];
      node.state = 'frozen';
      for (let ms = 0; ms < 6000 && model.losses.length === move; ms += 250) await model.run(250);
      node.state = 'up';
      isDelivered = model.losses.length === move;
    }
    expect(isDelivered).toBe(true);
  });

  test('with one address, a table is stale for as long as its node is isolated', async () => {
    const model = new ModelNodes();
    model.server.create('t', 1);
    const table = (await model.connect({}, 'node:1')).table('t');
    const statuses: string[] = [];
    table.on('status', (status) => statuses.push(status));
    await model.run(100);
    model.nodes[0].isIsolated = true;
    await model.run(25_000);
    expect(statuses).toEqual(['live', 'stale']);
    model.nodes[0].isIsolated = false;
    await model.run(11_000);
    expect(statuses).toEqual(['live', 'stale', 'live']);
  });

  test('stays when its own event loop is blocked again and again', async () => {
    const { model, client } = await connected();
    for (let turn = 0; turn < 100; turn++) {
      // One late timer runs before each turn of I/O.
      model.clock.nowMs += 4000;
      model.clock.advance(0);
      await new Promise(setImmediate);
    }
    expect([client.nodeId, model.losses]).toEqual([1, []]);
  });

  test('leaves an isolated node within a second, for one that is neither isolated nor of another cluster', async () => {
    const { model, client, nodes } = await connected();
    nodes[0].isIsolated = true;
    nodes[1].clusterId = 'other';
    await model.run(1000);
    expect([client.nodeId, model.losses]).toEqual([3, ['the node is cut off from the rest of the cluster']]);
  });

  test('leaves a node that cannot reach a leader, for one that can', async () => {
    const { model, client, nodes } = await connected();
    nodes[0].hasUnreachableLeader = true;
    nodes[1].hasUnreachableLeader = true;
    await model.run(1000);
    expect(client.nodeId).toBe(3);
  });

  test('stays while no node has a controller, probes less often, and leaves once another has one', async () => {
    const { model, client, nodes } = await connected();
    for (const node of nodes) node.isIsolated = true;
    await model.run(20_000);
    expect([client.nodeId, model.losses, nodes[1].dialsCount]).toEqual([1, [], 8]);
    nodes[1].isIsolated = false;
    await model.run(5000);
    expect(client.nodeId).toBe(2);
  });
});

describe('producers and consumers', () => {
  test('every record is stored and delivered once and in order across a kill, a freeze and a goodbye', async () => {
    const { model, client, nodes } = await connected();
    const { consumer, values } = collect(client);
    const producer = client.producer({ lingerMs: 0, maxBatchSize: 256 });
    const sent: string[] = [];
    const write = () => {
      for (let index = 0; index < 100; index++) void producer.write({ topic: 't', value: `record ${sent.push('') - 1}` });
    };
    const faults = [() => nodes[0].kill(), () => Object.assign(nodes[1], { state: 'frozen' }), () => nodes[2].sayGoodbye(500)];
    for (const [index, fault] of faults.entries()) {
      write();
      // The fault strikes with batches in flight.
      for (let turn = 0; turn < 6; turn++) await new Promise(setImmediate);
      fault();
      write();
      await model.run(3100);
      expect(client.nodeId).toBe(((index + 1) % 3) + 1);
      if (index === 1) nodes[0].state = 'up';
    }
    const expected = sent.map((_, index) => `record ${index}`);
    expect(model.server.values('t', 0)).toEqual(expected);
    expect(values).toEqual(expected);

    nodes[0].kill();
    nodes[1].state = 'up';
    const other = await model.connect();
    const resumed = collect(other, consumer.resumeToken());
    void producer.write({ topic: 't', value: 'last' });
    await model.run(100);
    expect([other.nodeId, resumed.values]).toEqual([2, ['last']]);
  });

  test('a producer is acknowledged within 300 ms of the end of a four-second failover, without a duplicate', async () => {
    const { model, client } = await connected();
    let attempts = 0;
    model.server.fault = () =>
      attempts++ === 0 ? { error: 'leader-changed', isStored: true } : { error: 'leader-not-available', isStored: false };
    let offset: number | undefined;
    void client
      .producer()
      .send({ topic: 't', value: 'once' })
      .then((delivery) => {
        offset = delivery.offset;
      });
    await model.run(4000);
    model.server.fault = () => undefined;
    await model.run(300);
    expect([offset, model.server.values('t', 0)]).toEqual([0, ['once']]);
  });

  test('a new leader that does not know the producer gets its batches in order', async () => {
    const { model, client } = await connected();
    const failures: unknown[] = [];
    const producer = client.producer({ lingerMs: 0, maxBatchSize: 256, onError: (failure) => failures.push(failure) });
    void producer.write({ topic: 't', value: 'truncated' });
    await model.run(0);
    model.server.fault = () => ({ error: 'leader-not-available', isStored: false });
    const values = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(200));
    for (const value of values) void producer.write({ topic: 't', value });
    await model.run(200);
    // The new leader takes over just after the next attempt. It accepts any sequence number as the producer's first.
    model.server.create('t', 1);
    let attempts = 0;
    model.server.fault = () => (attempts++ === 0 ? { error: 'not-leader', isStored: false } : undefined);
    await model.run(500);
    expect([failures, model.server.values('t', 0)]).toEqual([[], values]);
  });

  test('a delivery that times out after a change of leader is reported as uncertain', async () => {
    const { model, client } = await connected();
    model.server.fault = () => ({ error: 'leader-changed', isStored: false });
    const sending = client.producer({ deliveryTimeoutMs: 500 }).send({ topic: 't', value: 'x' });
    const failure = sending.catch((error) => error);
    await model.run(2000);
    expect(await failure).toMatchObject({ name: 'DeliveryUncertainError', message: expect.stringContaining('leader changed') });
  });
});
