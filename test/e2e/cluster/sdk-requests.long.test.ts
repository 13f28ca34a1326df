import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, TimeoutError, text } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const auth = { username: 'admin', password };
const patience = { timeout: 120_000 };
const roundsCount = 8;

/** Starts a server in its own process. Its handler takes up to 100 ms, so that a kill always finds requests in progress. */
function startServer(gateways: readonly string[]): ChildProcess {
  const program = `
    const { connect, text } = await import('@millrace/client');
    const client = await connect(${JSON.stringify(gateways)}, { auth: ${JSON.stringify(auth)}, connectTimeoutMs: 60_000 });
    await client.serve({ topic: 'echo', group: 'echo', valueDeserializer: text.deserialize, onError() {} }, async ({ value }) => {
      await new Promise((resolve) => setTimeout(resolve, 100 * Math.random()));
      return 'reply to ' + value;
    }).closed;`;
  const server = spawn(process.execPath, ['--input-type=module', '--eval', program], { stdio: 'inherit', timeout: 600_000 });
  onTestFinished(() => void server.kill('SIGKILL'));
  return server;
}

test('under node and server kills, each call gets its own reply or a timeout, and a long timeout loses no reply', async () => {
  const options = [...(await securityOptions()), ...smallInternalTopics];
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 4, votersCount: 3, options });
  const startingAt = (index: number) => [...cluster.gateways.slice(index % 4), ...cluster.gateways.slice(0, index % 4)];
  const backend = await connect(cluster.gateways, { auth });
  for (const topic of ['echo', 'echo.replies']) await backend.admin.createTopic(topic, { partitions: 4, replicationFactor: 3 });
  // Each visitor has two clients with the same keys. One of them uses a single node at a time, as a browser does.
  const callers: { readonly client: Client; readonly subject: string }[] = [{ client: backend, subject: 'backend' }];
  for (const subject of ['ann', 'ben']) {
    const keyPrefixes = [`${subject}/`];
    const limits = { writeTopics: [{ topic: 'echo', keyPrefixes }], readTopics: [{ topic: 'echo.replies', keyPrefixes }] };
    const { token } = await backend.admin.issueToken({ subject, ...limits });
    for (const directConnections of [false, true])
      callers.push({ client: await connect(startingAt(callers.length), { auth: { token }, directConnections }), subject });
  }
  onTestFinished(async () => void (await Promise.all(callers.map(({ client }) => client.destroy()))));
  const servers = [startServer(startingAt(1)), startServer(startingAt(2))];
  await backend.request({ topic: 'echo', value: '' }, { waitForServer: true, timeoutMs: patience.timeout });

  const problems: string[] = [];
  let [sentCount, timeoutsCount, isRunning] = [0, 0, true];
  const callRepeatedly = async (
    { client, subject }: (typeof callers)[number],
    timeoutMs: number,
    progress: { count: number },
  ) => {
    while (isRunning && problems.length === 0) {
      const value = `${subject} ${sentCount++}`;
      const record = { topic: 'echo', key: `${subject}/${sentCount % 16}`, value };
      try {
        const reply = await client.request(record, { timeoutMs, valueDeserializer: text.deserialize });
        if (reply.value !== `reply to ${value}`) problems.push(`${value} got ${reply.value}`);
        progress.count++;
      } catch (error) {
        if (timeoutMs < patience.timeout && error instanceof TimeoutError) timeoutsCount++;
        else problems.push(`${value} failed with ${error}`);
      }
    }
  };
  const progresses = callers.map(() => ({ count: 0 }));
  const loops = callers.flatMap((caller, index) =>
    [300, patience.timeout, patience.timeout, patience.timeout].map((timeoutMs) =>
      callRepeatedly(caller, timeoutMs, progresses[index] as { count: number }),
    ),
  );
  const awaitReplies = async () => {
    for (const progress of progresses) progress.count = 0;
    await expect.poll(() => problems.length > 0 || progresses.every(({ count }) => count >= 20), patience).toBe(true);
    expect(problems).toEqual([]);
  };
  const isInSync = async () =>
    (await backend.admin.listTopics()).every(({ partitions }) =>
      partitions.every(({ inSyncReplicas, replicas }) => inSyncReplicas.length === replicas.length),
    );

  await awaitReplies();
  for (let round = 0; round < roundsCount; round++) {
    const nodeId = 1 + (round % 4);
    const [server] = servers.splice(0, 1) as [ChildProcess];
    expect(server.exitCode).toBe(null);
    // The server dies together with the node in half of the rounds, and otherwise during the failover.
    const killServer = sleep(round < 4 ? 0 : 200).then(() => server.kill('SIGKILL'));
    await Promise.all([cluster.node(nodeId).kill('SIGKILL'), killServer, once(server, 'exit')]);
    servers.push(startServer(startingAt(round + 1)));
    await awaitReplies();
    await cluster.start(nodeId);
    await expect.poll(() => isInSync().catch(() => false), patience).toBe(true);
  }
  isRunning = false;
  await Promise.all(loops);
  expect(problems).toEqual([]);
  // Late replies to these calls arrived while later calls were waiting.
  expect(timeoutsCount).toBeGreaterThan(0);
}, 600_000);
