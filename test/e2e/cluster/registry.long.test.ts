import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type RegisteredSchema, schemasTopic } from '../../../ts/model/schema-registry.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { avroRecord, RegistryRest } from '../../support/registry/rest.js';
import { rest } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);
vi.setConfig({ testTimeout: 400_000 });

const patience = { timeout: 180_000, interval: 100 };
const topicPath = `/api/v1/topics/${schemasTopic}`;
let cluster: ProcessCluster;

const through = (nodeId: number) => new RegistryRest(cluster.node(nodeId).url);
const everything = (nodeId: number) =>
  vi.waitFor(() => through(nodeId).ok<RegisteredSchema[]>('GET /schemas?deleted=true'), patience);

beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory());
});

test('what one node has acknowledged is visible through the others at once, from the first schema on', async () => {
  for (const nodeId of cluster.nodeIds) expect(await everything(nodeId)).toEqual([]);
  for (let round = 0; round < 30; round++) {
    const next = (step: number) => through(1 + ((round + step) % 3));
    const stored = await next(0).register(`seen-${round}`, avroRecord(`Seen${round}`));
    const reads = [next(1).ok(`GET /schemas/ids/${stored.id}`), next(2).ok(`GET /subjects/seen-${round}/versions/latest`)];
    expect(await Promise.all(reads)).toMatchObject([{ schema: stored.schema }, stored]);
  }
});

test('of three schemas that exclude each other and arrive at three nodes, exactly one is registered', async () => {
  for (let round = 0; round < 10; round++) {
    const sent = cluster.nodeIds.map((nodeId) =>
      through(nodeId).send(`POST /subjects/race-${round}/versions`, avroRecord(`Race${round}_${nodeId}`)),
    );
    expect((await Promise.all(sent)).map(({ status }) => status).sort()).toEqual([200, 409, 409]);
  }
});

/** Like a real client, this moves on to the next node after a lost connection or a status that invites a retry. */
async function registerAnywhere(firstNode: number, subject: string, content: object): Promise<RegisteredSchema> {
  let attempt = firstNode;
  const { status, body } = await vi.waitFor(async () => {
    const response = await through(1 + (attempt++ % 3)).send(`POST /subjects/${subject}/versions`, content);
    expect([429, 503, 504]).not.toContain(response.status);
    return response;
  }, patience);
  expect(status, JSON.stringify(body)).toBe(200);
  return body as RegisteredSchema;
}

test("with writers on three nodes and the topic's leader killed twice, IDs are unique and nothing acknowledged is lost", async () => {
  const acknowledged = await everything(1);
  let isDone = false;
  async function write(writer: number): Promise<void> {
    for (let index = 0; !isDone && index < 3000; index++) {
      const content = avroRecord('R', { name: `f${writer}_${index}`, type: 'int', default: 0 });
      acknowledged.push(await registerAnywhere(writer, index % 2 === 0 ? 'shared' : `own-${writer}`, content));
    }
  }
  const progress = (goal = acknowledged.length + 50) => vi.waitUntil(() => acknowledged.length >= goal, patience);
  async function killLeaderTwice(): Promise<void> {
    for (let round = 0; round < 2; round++) {
      await progress();
      const leader = await vi.waitUntil(leaderOnceInSync, patience);
      await cluster.node(leader).kill('SIGKILL');
      await progress();
      await cluster.start(leader);
    }
    await progress();
    isDone = true;
  }
  await Promise.all([killLeaderTwice(), ...[0, 1, 2, 3, 4, 5].map(write)]);

  const byId = (rows: readonly RegisteredSchema[]) => rows.toSorted((left, right) => left.id - right.id);
  expect(byId(acknowledged).map(({ id }) => id)).toEqual(acknowledged.map((_, index) => index + 1));
  for (const nodeId of cluster.nodeIds) expect(byId(await everything(nodeId))).toEqual(byId(acknowledged));
});

async function leaderOnceInSync(): Promise<number | undefined> {
  const { body } = await rest(cluster.node(1).url, undefined, `GET ${topicPath}`);
  const { partitions } = body as { partitions?: { leaderId: number; inSyncReplicas: number[] }[] };
  return partitions?.find(({ inSyncReplicas }) => inSyncReplicas.length === 3)?.leaderId;
}
