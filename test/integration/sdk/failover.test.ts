import { type Client, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../support/control-plane/scheduler.js';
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

  test('clients with a token spread over the nodes, and those of a dead node spread over the others', async () => {
    const model = new ModelNodes();
    const random = new SeededRandom(1);
    model.random = () => random.below(1000) / 1000;
    const clients = Array.from({ length: 300 }, () => model.newClient({ auth: { token: 'a' } }));
    const pinned = model.newClient({ auth: { token: 'a' }, shuffleAddresses: false }, 'node:3,node:2,node:1');
    await model.run(0);
    const on = (nodeId: number, among = clients) => among.filter((client) => client.nodeId === nodeId);
    expect(Math.min(on(1).length, on(2).length, on(3).length)).toBeGreaterThan(75);
    const displaced = on(1);
    model.nodes[0].kill();
    await model.run(0);
    expect(Math.min(on(2, displaced).length, on(3, displaced).length)).toBeGreaterThan(30);
    expect(pinned.nodeId).toBe(3);
  });

  test('a slow attempt still wins after the next address has been dialed', async () => {
    const model = new ModelNodes();
    const client = model.newClient();
    const release = model.nodes[0].congest();
    model.nodes[1].state = 'frozen';
    await model.run(7000);
    release();
    expect([client.nodeId, model.nodes.map(({ links }) => links.size), model.dialed.length]).toEqual([1, [1, 0, 0], 2]);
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
    const first = read(client, { topic: 't', partition: 0, endOffset: 0 }).next();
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
  test('leaves a frozen node within 3 s, and passes over another within 1.5 s', async () => {
    const { model, client, nodes } = await connected();
    nodes[0].state = 'frozen';
    nodes[1].state = 'frozen';
    await model.run(4500);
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
    expect([client.nodeId, model.losses, nodes[1].dialsCount]).toEqual([1, [], 7]);
    nodes[1].isIsolated = false;
    await model.run(5000);
    expect(client.nodeId).toBe(2);
  });
});

describe('behind a load balancer', () => {
  async function balanced(paceMs = 0) {
    const model = new ModelNodes();
    for (const node of model.nodes) node.paceMs = paceMs;
    const connection = await model.open();
    const events: string[] = [];
    connection.listen({
      onLost: (isHandover) => events.push(isHandover ? 'handover' : 'lost'),
      onOpen: ({ nodeId }) => events.push(`node ${nodeId}`),
      onPush: () => events.push('push'),
    });
    await model.run(1200);
    return { model, nodes: model.nodes, connection, events };
  }

  test('leaves a frozen node within 3 s, on the connection that found another', async () => {
    const { model, nodes, events } = await balanced();
    nodes[0].state = 'frozen';
    await model.run(3000);
    expect([events, model.dialed.length]).toEqual([['lost', 'node 2'], 2]);
  });

  test('tries again if the balancer chooses the frozen node', async () => {
    const { model, nodes, events } = await balanced();
    model.balanced = [3, 1, 1];
    nodes[0].state = 'frozen';
    await model.run(5000);
    expect(events).toEqual(['lost', 'node 3']);
  });

  test('leaves an isolated node for one that is not', async () => {
    const { model, nodes, events } = await balanced();
    nodes[0].isIsolated = true;
    nodes[1].isIsolated = true;
    await model.run(2000);
    expect(events).toEqual(['lost', 'node 3']);
  });

  test('moves a few times at most while each new connection starts with a message that takes 8 s', async () => {
    const { model, nodes, connection } = await balanced();
    for (let session = 0; session < connection.session && session < 10;) {
      session = connection.session;
      const release = nodes[(connection.welcome?.nodeId ?? 0) - 1]?.congest();
      for (let ms = 0; ms < 8000 && connection.session === session; ms += 100) await model.run(100);
      if (connection.session === session) release?.();
    }
    await model.run(10_000);
    expect(connection.session).toBeLessThanOrEqual(4);
  });

  test('keeps receiving after a goodbye until another node has welcomed it', async () => {
    const { model, nodes, connection, events } = await balanced(15_000);
    nodes[0].sayGoodbye(500);
    await new Promise(setImmediate);
    model.clock.advance(0);
    const release = nodes[1].congest();
    await model.run(5000);
    model.server.notify({ push: {} });
    await model.run(0);
    expect([events, connection.welcome]).toEqual([['push'], undefined]);
    release();
    expect([events.slice(0, 3), nodes[0].links.size, model.dialed.length]).toEqual([['push', 'handover', 'node 2'], 0, 2]);
  });

  test('drops the connection after a goodbye if no node takes the client, and keeps trying', async () => {
    const { model, nodes, events } = await balanced();
    for (const node of nodes) node.state = 'dead';
    nodes[0].sayGoodbye(500);
    await model.run(200);
    expect([events[0], nodes[0].links.size]).toEqual(['lost', 0]);
    nodes[2].state = 'up';
    await model.run(5000);
    expect(events.at(-1)).toBe('node 3');
  });

  test('pings every 5 s while messages arrive, and less often in a crowd', async () => {
    for (const [paceMs, expected] of [
      [0, 6],
      [15_000, 2],
    ] as const) {
      const { model, nodes } = await balanced(paceMs);
      nodes[0].pingsCount = 0;
      for (let second = 0; second < 30; second++) {
        model.server.notify({ push: {} });
        await model.run(1000);
      }
      expect(nodes[0].pingsCount).toBe(expected);
    }
  });

  test('a visitor in a crowd leaves a frozen node within 9 s of a late heartbeat, however often that is reported', async () => {
    const { model, nodes, connection, events } = await balanced(15_000);
    model.random = () => 0.999;
    nodes[0].state = 'frozen';
    for (let ms = 0; ms < 9000; ms += 100) {
      connection.suspect();
      await model.run(100);
    }
    expect([events, model.dialed.length]).toEqual([['lost', 'node 2'], 2]);
  });

  test('a visitor of a killed node waits for a busy node without trying again', async () => {
    const { model, nodes, events } = await balanced(15_000);
    nodes[0].kill();
    nodes[1].state = 'frozen';
    await model.run(15_000);
    expect([events, model.dialed.length]).toEqual([['lost'], 2]);
  });

  test('a wake-up ends the pause between attempts', async () => {
    const { model, nodes, connection } = await balanced();
    for (const node of nodes) node.kill();
    await model.run(20_000);
    expect(model.dialed.length).toBeLessThan(13);
    for (const node of nodes) node.state = 'up';
    connection.wake();
    await model.run(0);
    expect(connection.welcome).toBeDefined();
  });

  test('stays connected if timers fire once a minute, as in a hidden page', async () => {
    const { model, events } = await balanced();
    for (let minute = 0; minute < 5; minute++) {
      model.clock.nowMs += 60_000;
      await model.run(0);
    }
    expect([events, model.dialed.length]).toEqual([[], 1]);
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
