// Visitors on three secured nodes go through a rolling restart and a `kill -9` while rows change and are deleted. This is not a
// benchmark: test/e2e/security/visitor-crowd.long.test.ts runs it.
//
// After each fault the writes pause, and every visitor must be live with exactly the right rows. The program also fails if a visitor
// ever receives another's row, or if a live row goes back to an older version. It prints a line of JSON for each step.
// ```
// node dist/bench/scenarios/visitors-faults.js --directory DIR --native PROGRAM [--visitors N] [--partitions N]
// ```
import { randomInt } from 'node:crypto';
import { parseScenarioContext, sleep } from '../harness/scenario.js';
import { Crowd } from '../load/visitors/crowd.js';
import { MillraceSite, sharedKeys } from '../load/visitors/site.js';

const context = parseScenarioContext({ visitors: '20000', partitions: '24' });
const site = await MillraceSite.start(context.directory, Number(context.own.partitions));
const { servers } = site;
const crowd = await Crowd.prepare(site, Number(context.own.visitors), context);

const someOf = (keys: readonly string[], count: number) =>
  Array.from({ length: count }, () => keys[randomInt(keys.length)] ?? '');

/** Changes 200 visitors' rows a second and a shared row every two seconds. A fifth of the changes are deletions. */
async function keepWriting(isOver: () => boolean): Promise<void> {
  const writes: Promise<unknown>[] = [];
  for (let round = 0; !isOver(); round++, await sleep(100)) {
    const keys = [...someOf(crowd.ownKeys, 20), ...someOf(sharedKeys, round % 20 === 0 ? 1 : 0)];
    writes.push(randomInt(5) === 0 ? site.delete(keys) : site.change(keys));
  }
  await Promise.all(writes);
}

async function step(name: string, work: () => Promise<unknown>): Promise<readonly number[]> {
  await crowd.mark();
  let isOver = false;
  const [startMs, writing] = [Date.now(), keepWriting(() => isOver)];
  await work();
  await crowd.whenLive();
  isOver = true;
  await writing;
  const { lastLiveMs, ...status } = await crowd.whenCurrent();
  console.log(JSON.stringify({ step: name, untilLiveMs: lastLiveMs - startMs, ...status }));
  return status.liveCounts;
}

/** A rolling restart goes on only when the node has caught up. */
async function whenInSync(): Promise<void> {
  for (const topic of ['prices', 'orders'])
    while ((await site.admin.admin.describeTopic(topic)).partitions.some(({ inSyncReplicas }) => inSyncReplicas.length < 3))
      await sleep(250);
}

let liveCounts = await step('arrival', () => crowd.connect());
for (const { nodeId } of servers.nodes)
  liveCounts = await step(`restart of node ${nodeId}`, async () => {
    await servers.server(nodeId).end();
    await servers.restart(nodeId);
    await whenInSync();
  });
const fullestId = 1 + liveCounts.indexOf(Math.max(...liveCounts));
await step(`kill of node ${fullestId}`, async () => {
  await servers.server(fullestId).end('SIGKILL');
  await sleep(1000);
});
await step(`return of node ${fullestId}`, () => servers.restart(fullestId).then(whenInSync));
crowd.end();
await site.end();
