import type { Client } from '@millrace/client';
import * as sdk from '@millrace/client';
import { sleep } from '../../harness/scenario.js';
import type { Report } from '../checks/history.js';
import { churnMs, roundMs, topics } from '../plan.js';
import type { Load } from './load.js';

const topic = topics.events.name;

/** Joins the group again and again, through each node in turn. `slot` is 1 or 2. */
export async function consumeInGroup({ cluster, report }: Load, slot: number): Promise<never> {
  const name = `sdk-group:${slot}`;
  for (let attempt = slot; ; attempt++) {
    try {
      const client = await cluster.connect('reader', attempt, false);
      await consumeAsMember(client, name, slot * churnMs, report).finally(() => client.close());
      report('did sdk-group members replaced');
    } catch (error) {
      report(`note ${name}: ${error}`);
    }
    await sleep(roundMs);
  }
}

async function consumeAsMember(client: Client, name: string, stayMs: number, report: Report): Promise<void> {
  const uncommitted = new Map<number, number>();
  const onError = (error: unknown) => report(`note ${name}: ${error}`);
  const member = client.consumer({
    ...{ group: 'soak-sdk', topics: [topic], autoCommit: false, keyDeserializer: sdk.text.deserialize, onError },
    from: 'beginning',
    onPartitionsAssigned: (added) => {
      for (const { partition } of added) report(`assigned ${name} ${partition}`);
    },
    onPartitionsRevoked: (removed) => {
      for (const { partition } of removed) uncommitted.delete(partition);
    },
  });
  const commit = async () => {
    const offsets = [...uncommitted].map(([partition, offset]) => ({ topic, partition, offset }));
    uncommitted.clear();
    await member.commit(offsets);
    for (const { partition, offset } of offsets) report(`committed ${name} ${partition} ${offset}`);
  };
  let commitMs = 0;
  let leaveMs: number | undefined;
  for await (const { partition, offset, key } of member) {
    report(`read ${name} ${partition} ${offset} ${key}`);
    uncommitted.set(partition, offset + 1);
    if (performance.now() < commitMs) continue;
    await commit().catch(onError);
    commitMs = performance.now() + roundMs;
    leaveMs ??= performance.now() + stayMs;
    if (performance.now() > leaveMs) break;
  }
  await member.close();
}
