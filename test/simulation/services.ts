// Queue workers, and servers with a caller.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, MillraceError, NoServerError, RecordError, TimeoutError, text } from '@millrace/client';
import { Progress, patienceMs, type Workload, type WorkloadContext } from './workload.js';

const partitions = [0, 1];
const valueDeserializer = text.deserialize;
/** The timeout of a request. */
const timeoutMs = 5000;
/** A client's estimate of the cluster's time is off by the delay of its link, and a node's by that of the links to its peers. */
const clockErrorMsMax = 1000;

/** Two workers share a queue. Every acknowledged job must be handled at least once, and no job that was never sent. */
export async function startQueue({ clients, random, report, isProducing, watch }: WorkloadContext): Promise<Workload> {
  const [topic, progress] = ['jobs', new Progress()];
  await clients[0].admin.createTopic(topic, { partitions: partitions.length });
  const producer = clients[0].producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs: 4000 });
  const sentMs = new Map<string | null, number>();
  // The producer never gives up, so each of these jobs is acknowledged in the end.
  const unhandled = new Set<string | null>();
  const nameOf = (partition: number) => `job handled in ${topic}-${partition}`;
  const produce = async (partition: number) => {
    for (progress.expect(nameOf(partition)); isProducing(); await sleep(random.between(200, 2000))) {
      const value = `job ${sentMs.size}`;
      sentMs.set(value, performance.now());
      unhandled.add(value);
      await producer.send({ topic, partition, value });
    }
  };
  for (const partition of partitions) watch('queue producer', produce(partition));
  const onError = (error: unknown) => report.note('clients', `queue worker: ${error}`);
  for (const client of clients) {
    const running = client.queue({ group: 'workers', topics: [topic], from: 'beginning', valueDeserializer, onError }).run({
      concurrency: 4,
      async eachMessage({ partition, value }) {
        if (!sentMs.has(value)) report.onViolation('invented-record', `the queue has delivered "${value}", which was never sent`);
        await sleep(random.pick([1, 20, 500]));
        unhandled.delete(value);
        progress.complete(nameOf(partition), sentMs.get(value) ?? -1);
      },
    });
    watch('queue worker', running);
  }
  const findUnfinished = () => (unhandled.size === 0 ? undefined : `the queue has not delivered ${[...unhandled]}`);
  return { progress, topics: [topic], findUnfinished };
}

/**
 * Two servers restart in turn, so one always runs. A request may time out, but gets neither a wrong reply nor `NoServerError`.
 * No server skips it before its deadline.
 */
export async function startRequests({
  clients,
  random,
  report,
  connect,
  isProducing,
  watch,
}: WorkloadContext): Promise<Workload> {
  const [topic, progress] = ['calls', new Progress()];
  const topics = [topic, `${topic}.replies`];
  const caller = await connect({ clientId: 'caller', directConnections: random.chance(0.5) });
  for (const name of topics) await caller.admin.createTopic(name, { partitions: name === topic ? partitions.length : 1 });
  const onError = (error: unknown) => {
    report.note('clients', `server: ${error}`);
    if (!(error instanceof RecordError) || !error.message.includes('its deadline passed')) return;
    // The value of a request is its partition and the time of the call.
    const value = Buffer.from(error.value ?? []).toString();
    const remainingMs = Number(value.split(' ').at(-1)) + timeoutMs - performance.now();
    if (remainingMs > clockErrorMsMax)
      report.onViolation('skipped-request', `the request "${value}" had ${Math.round(remainingMs)} ms left, but: ${error}`);
  };
  const serve = async (client: Client) => {
    const server = client.serve({ topic, group: 'servers', valueDeserializer, onError }, async ({ value }) => {
      await sleep(random.pick([1, 20, 500]));
      return `reply to ${value}`;
    });
    watch('server', server.closed);
    await server.ready();
    return { client, server };
  };
  let [older, newer] = [await serve(clients[0]), await serve(clients[1])];
  const restartServers = async () => {
    for (await sleep(5000); isProducing(); await sleep(random.between(3000, 20_000))) {
      await older.server.close({ timeoutMs: random.pick([100, 3000]) });
      await sleep(random.between(0, 2000));
      [older, newer] = [newer, await serve(older.client)];
    }
  };
  const call = async (partition: number) => {
    const name = `reply to a request in ${topic}-${partition}`;
    for (progress.expect(name); isProducing(); await sleep(random.between(200, 2000))) {
      const startedMs = performance.now();
      const value = `${partition} at ${startedMs}`;
      try {
        const reply = await caller.request({ topic, partition, value }, { timeoutMs, valueDeserializer });
        if (reply.value !== `reply to ${value}`) report.onViolation('wrong-reply', `the request "${value}" got "${reply.value}"`);
        progress.complete(name, startedMs);
      } catch (error) {
        if (error instanceof NoServerError) report.onViolation('no-server', `a server is running, but the caller got ${error}`);
        else if (!(error instanceof TimeoutError || (error instanceof MillraceError && error.retriable))) throw error;
      }
    }
  };
  watch('server', restartServers());
  for (const partition of partitions) watch('caller', call(partition));
  return { progress, topics };
}
