// Administrators that take turns to raise two numbers: a topic's config, and the offset of a group without members. Each change
// begins after the one before has ended, also if that failed. A number that falls has been undone by a late request.

import { setTimeout as sleep } from 'node:timers/promises';
import { MillraceError } from '@millrace/client';
import { type Admin, adminClient } from '@millrace/client/admin';
import { oneOf } from './plan.mjs';
import { scheduler } from './runtime/scheduler.js';
import { Progress, type Workload, type WorkloadContext } from './workload.js';

const [topic, group, config] = ['administered', 'administered', 'retention.bytes'];
const firstValue = 2 ** 30;

export async function startChanges(context: WorkloadContext): Promise<Workload> {
  const { plan, nodes, clients, login, random, report, isProducing, watch, onRiskyRequest } = context;
  const rest = adminClient(
    nodes.map((node) => node.address('gateway')),
    login,
  );
  const [{ admin }] = clients;
  await admin.createTopic(topic, { partitions: 1, configs: { [config]: String(firstValue) } });
  const progress = new Progress();
  const counts = { 'administrative changes': 0 };

  /** Resolves with `undefined` if the outcome is unknown. */
  const attempt = <T>(call: Promise<T>) =>
    call.catch((error) => (error instanceof MillraceError && error.retriable ? undefined : Promise.reject(error)));

  const raise = async (name: string, admins: readonly Admin[], write: (admin: Admin, value: number) => Promise<unknown>) => {
    progress.expect(name);
    for (let value = firstValue + 1; isProducing(); await sleep(random.between(10, 600))) {
      const [startedMs, chosen] = [performance.now(), oneOf(random, admins)];
      // The SDK sends a ping to get the node's time, and then the change. Waiting one network delay lets the ping through, so that
      // `late-bytes` delays the change itself. REST is left out: the node would close the idle connection before it arrived.
      if (chosen !== rest) scheduler.main.after(plan.network.latencyMs, onRiskyRequest);
      if ((await attempt(write(chosen, value++).then(() => true))) === undefined) continue;
      counts['administrative changes'] += 1;
      progress.complete(name, startedMs);
    }
  };

  const observe = async (name: string, pauseMs: number, read: () => Promise<number | undefined>) => {
    for (let highest = 0; isProducing(); await sleep(pauseMs)) {
      const value = (await attempt(read())) ?? highest;
      if (value < highest) report.onViolation('change-undone', `the ${name} has fallen from ${highest} to ${value}`);
      highest = value;
    }
  };

  const connected = clients.map((client) => client.admin);
  const setConfig = (each: Admin, value: number) => each.alterTopicConfigs(topic, { [config]: String(value) });
  const readConfig = async () => {
    const found = [...report.controlPlane.latestImage.topics.values()].find(({ name }) => name === topic);
    return found && Number(found.configs[config]);
  };
  const setOffset = (each: Admin, offset: number) => each.commitOffsets(group, [{ topic, partition: 0, offset }]);
  const readOffset = async () => (await admin.fetchOffsets(group)).get(topic)?.get(0)?.offset;
  watch('config changes', raise('change of a config', [...connected, rest], setConfig));
  watch('config reader', observe('config', 10, readConfig));
  watch('offset changes', raise('change of an offset', connected, setOffset));
  watch('offset reader', observe('offset', 200, readOffset));
  return { progress, topics: [], counts: () => counts };
}
