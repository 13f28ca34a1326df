// Runs a producer and two consumers while their node is repeatedly killed and restarted. At the end, every acknowledged
// record must be in the log exactly once and in send order, and both consumers must have seen the log without gaps or
// duplicates. One consumer runs throughout; the other stops with the node and resumes from its token. Topics created just
// before a kill must exist, with their records.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { startNode } from '../../../support/node-process.mjs';
import { ResumingConsumer } from './resuming.mjs';

/** @typedef {Awaited<ReturnType<typeof connect>>} Client */
/** @typedef {{ offset: number, sequence: number }} Seen */

/**
 * @typedef {object} KillOptions
 * @property {string} data
 * @property {number} rounds
 * @property {number} partitions
 * @property {(round: number) => number} uptimeMs how long the node runs in each round
 * @property {Readonly<Record<string, string>>} configs the topic's settings
 */

const topic = 'survivors';
const inFlightMax = 2000;

/** @param {KillOptions} options */
export async function runKills({ data, rounds, partitions, uptimeMs, configs }) {
  let node = await startNode(data);
  const address = node.gateway;
  const client = await connect(address, { reconnect: { initialMs: 10, maxMs: 100 } });
  await client.admin.createTopic(topic, { partitions, configs });
  const live = emptyLogs(partitions);
  const resumed = emptyLogs(partitions);
  const resuming = new ResumingConsumer(address, topic, (record) => collect(record, resumed));
  const stop = new AbortController();
  const reading = read(client, stop.signal, live);
  const load = new Load(client, partitions);
  const sending = load.run();
  resuming.start();
  for (let round = 0; round < rounds; round += 1) {
    await sleep(uptimeMs(round));
    await client.producer().send({ topic: recentTopic(round), value: String(round) });
    await node.kill('SIGKILL');
    await resuming.end();
    node = await startNode(data, ['--gateway', address]);
    resuming.start();
  }
  await sleep(uptimeMs(rounds));
  await load.stop();
  await sending;
  const { acknowledged } = load;
  const found = await readAll(address, partitions, acknowledged);
  const hasAll = (/** @type {readonly Seen[]} */ seen, /** @type {number} */ partition) =>
    seen.length >= (found[partition]?.length ?? 0);
  await until(() => live.every(hasAll) && resumed.every(hasAll));
  stop.abort();
  await Promise.all([reading, resuming.end()]);
  const missing = await checkRecentTopics(client, rounds);
  await client.close();
  await node.kill('SIGTERM');
  const problems = found.flatMap((log, partition) => [
    ...problemsOf(partition, log, acknowledged[partition] ?? []),
    ...differences(partition, log, live[partition] ?? [], 'living'),
    ...differences(partition, log, resumed[partition] ?? [], 'resuming'),
  ]);
  const all = [...problems, ...missing, ...load.failures];
  return { acknowledged: sumOf(acknowledged), found: sumOf(found), runs: resuming.runs, problems: all };
}

/**
 * The name of the topic that is created and written to just before this round's kill.
 * @param {number} round
 */
function recentTopic(round) {
  return `young-${round}`;
}

/** @param {Client} client @param {number} rounds */
async function checkRecentTopics(client, rounds) {
  const names = Array.from({ length: rounds }, (_, round) => recentTopic(round));
  const existing = new Set((await client.admin.listTopics(names)).map(({ name }) => name));
  /** @type {string[]} */
  const problems = [];
  for (const name of names) {
    const count = existing.has(name) ? (await client.admin.describeTopic(name)).usage[0]?.highWatermark : undefined;
    if (count !== 1) problems.push(`topic ${name} has ${count} records instead of 1`);
  }
  return problems;
}

/** Sends records with increasing sequence numbers to each partition, with a bounded number in flight. */
class Load {
  /** @type {number[][]} */
  acknowledged;
  /** @type {string[]} */
  failures = [];
  #producer;
  #inFlight = 0;
  #isStopped = false;

  /** @param {Client} client @param {number} partitions */
  constructor(client, partitions) {
    this.#producer = client.producer({ lingerMs: 1, maxBatchSize: 4096 });
    this.acknowledged = Array.from({ length: partitions }, () => []);
  }

  async run() {
    for (let sequence = 0; !this.#isStopped; sequence += 1) {
      for (const [partition, acknowledged] of this.acknowledged.entries()) this.#send(partition, sequence, acknowledged);
      while (this.#inFlight >= inFlightMax) await sleep(1);
      if (sequence % 10 === 0) await sleep(0);
    }
  }

  /** @param {number} partition @param {number} sequence @param {number[]} acknowledged */
  #send(partition, sequence, acknowledged) {
    this.#inFlight += 1;
    this.#producer
      .send({ topic, partition, value: String(sequence) })
      .then(() => acknowledged.push(sequence))
      .catch((error) => this.failures.push(`sending ${sequence} to ${partition} failed: ${error}`))
      .finally(() => {
        this.#inFlight -= 1;
      });
  }

  async stop() {
    this.#isStopped = true;
    await this.#producer.flush();
    await until(() => this.#inFlight === 0);
  }
}

/** @param {number} partitions @returns {Seen[][]} */
function emptyLogs(partitions) {
  return Array.from({ length: partitions }, () => []);
}

const decoder = new TextDecoder();

/** @param {import('./resuming.mjs').Taken} record @param {Seen[][]} into */
function collect({ partition, offset, value }, into) {
  into[partition]?.push({ offset, sequence: Number(decoder.decode(value ?? new Uint8Array())) });
}

/** @param {Client} client @param {AbortSignal} signal @param {Seen[][]} into */
async function read(client, signal, into) {
  for await (const record of client.consumer({ topics: [topic], from: 'beginning', signal })) collect(record, into);
}

/** @param {string} address @param {number} partitions @param {readonly (readonly number[])[]} acknowledged */
async function readAll(address, partitions, acknowledged) {
  const all = emptyLogs(partitions);
  const client = await connect(address);
  const stop = new AbortController();
  const reading = read(client, stop.signal, all);
  // Every record that was sent is eventually acknowledged, so each partition ends with its last acknowledged record.
  await until(() => all.every((seen, partition) => seen.at(-1)?.sequence === acknowledged[partition]?.at(-1)));
  stop.abort();
  await reading;
  await client.close();
  return all;
}

/** @param {number} partition @param {readonly Seen[]} log @param {readonly number[]} acknowledged */
function problemsOf(partition, log, acknowledged) {
  /** @type {string[]} */
  const problems = [];
  for (const [index, { offset, sequence }] of log.entries()) {
    if (offset !== index) problems.push(`partition ${partition}: found offset ${offset}, expected ${index}`);
    if (sequence !== index) problems.push(`partition ${partition}: record ${sequence} at offset ${offset}`);
  }
  const lost = acknowledged.filter((sequence) => sequence >= log.length);
  if (lost.length > 0)
    problems.push(`partition ${partition}: ${lost.length} acknowledged records are lost, starting with ${lost[0]}`);
  return problems.slice(0, 5);
}

/** @param {number} partition @param {readonly Seen[]} log @param {readonly Seen[]} live @param {string} reader */
function differences(partition, log, live, reader) {
  const at = live.findIndex(({ offset, sequence }, index) => log[index]?.offset !== offset || log[index]?.sequence !== sequence);
  if (at >= 0) return [`partition ${partition}: the ${reader} reader got ${JSON.stringify(live[at])} as its record ${at}`];
  return live.length === log.length ? [] : [`partition ${partition}: the ${reader} reader got ${live.length} of ${log.length}`];
}

/** @param {() => boolean} condition */
async function until(condition, waitMs = 30_000) {
  const end = performance.now() + waitMs;
  while (!condition() && performance.now() < end) await sleep(5);
}

/** @param {readonly (readonly unknown[])[]} lists */
function sumOf(lists) {
  return lists.reduce((sum, { length }) => sum + length, 0);
}
