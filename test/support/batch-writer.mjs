// Produces whole batches to a real node over the Kafka protocol, so that a test knows the offsets and checksum of each one.

import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { layout } from '@millrace/protocol/records/header';
import { systemClock } from '#ts/broker/clock';
import { SourceConnection } from '#ts/kafka-client/connection';
import { startNode } from './node-process.mjs';

/** @typedef {{ topic: string, partition: number, base: number, last: number, crc: number }} AckedBatch */
/** @typedef {readonly (string | Uint8Array)[]} Values */

/**
 * @typedef {object} WriteOptions
 * @property {string} [topic] It is created or altered to have the partitions and configs below.
 * @property {number} [partitions] The batches go to this many partitions in turn.
 * @property {Readonly<Record<string, string>>} [configs]
 * @property {number} [inFlightMax] Batches that await their response.
 * @property {(ack: AckedBatch, values: Values) => void} [onAck]
 */

/** The node responded to a batch with an error, as opposed to closing the connection. */
export class BatchRejected extends Error {}

/**
 * Resolves when every batch is acknowledged.
 * @param {import('./node-process.mjs').RunningNode} node
 * @param {Iterable<Values>} batches
 * @param {WriteOptions} options
 */
export async function writeBatches(
  node,
  batches,
  { topic = 'lines', partitions = 1, configs = {}, inFlightMax = 16, onAck } = {},
) {
  await prepareTopic(node.url, topic, partitions, configs);
  const [host = '', port] = node.kafka.split(':');
  const profile = { clientId: 'batch-writer', brokerName: 'node', requestTimeoutMs: 60_000 };
  const connection = new SourceConnection({ host, port: Number(port) }, { bootstrap: [node.kafka], profile }, systemClock());
  const remaining = batches[Symbol.iterator]();
  /** @type {AckedBatch[]} */
  const acks = [];
  let sentCount = 0;
  const sendInTurn = async () => {
    for (let next = remaining.next(); next.done !== true; next = remaining.next()) {
      const ack = await send(connection, topic, sentCount++ % partitions, next.value);
      acks.push(ack);
      onAck?.(ack, next.value);
    }
  };
  await Promise.all(Array.from({ length: inFlightMax }, sendInTurn)).finally(() => connection.close());
  return acks;
}

/**
 * Starts a node, writes the batches and stops the node.
 * @param {string} data
 * @param {Iterable<Values>} batches
 * @param {WriteOptions & { nodeOptions?: readonly string[], signal?: NodeJS.Signals, main?: string }} options
 */
export async function writeThroughNode(data, batches, { nodeOptions = [], signal = 'SIGTERM', main, ...options } = {}) {
  const node = await startNode(data, [...smallJournals, ...nodeOptions], main === undefined ? {} : { main });
  const acks = await writeBatches(node, batches, options).finally(() => node.kill(signal));
  const code = await node.exited;
  if (signal !== 'SIGKILL' && code !== 0) throw new Error(`the node exited with ${code}:\n${node.log.join('\n')}`);
  return acks;
}

/** Journals that are quick to create and to copy, and that a few megabytes fill. */
const smallJournals = ['--journal', '4MiB', '--message-size-max', '1MiB'];

/**
 * Groups `count` numbered lines into batches.
 * @param {number} count
 * @param {number} batchCount
 */
export function numberedBatches(count, batchCount) {
  const lines = Array.from({ length: count }, (_, index) => `line ${index}`);
  return Array.from({ length: Math.ceil(count / batchCount) }, (_, at) => lines.slice(at * batchCount, (at + 1) * batchCount));
}

/**
 * Uses REST, because the SDK would wait for a killed node to return.
 * @param {string} url
 * @param {string} topic
 * @param {number} partitions
 * @param {Readonly<Record<string, string>>} configs
 */
async function prepareTopic(url, topic, partitions, configs) {
  const topics = `${url}/api/v1/topics`;
  const described = await fetch(`${topics}/${topic}`);
  const known = /** @type {{ partitions: readonly unknown[] }} */ (await described.json());
  if (described.status === 404) return change('POST', topics, { name: topic, partitions, configs });
  if (known.partitions.length < partitions) await change('POST', `${topics}/${topic}/partitions`, { partitions });
  if (Object.keys(configs).length > 0) await change('PATCH', `${topics}/${topic}/configs`, { set: configs });
}

/** @param {string} method @param {string} url @param {object} body */
async function change(method, url, body) {
  const response = await fetch(url, { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${url}: ${text}`);
}

/**
 * @param {SourceConnection} connection
 * @param {string} topic
 * @param {number} partition
 * @param {Values} values
 * @returns {Promise<AckedBatch>}
 */
async function send(connection, topic, partition, values) {
  const plan = new BatchPlan(values.map((value) => ({ timestamp: Date.now(), key: null, value: Buffer.from(value) })));
  const bytes = Buffer.alloc(plan.size);
  plan.write(bytes, crc32c);
  const records = { bytes, size: bytes.length };
  const request = { acks: -1, timeoutMs: 60_000, topicData: [{ name: topic, partitionData: [{ index: partition, records }] }] };
  const { responses } = await connection.request(produce, [3, 9], () => request, { isPipelined: true });
  const result = responses[0]?.partitionResponses[0];
  if (result?.errorCode !== 0)
    throw new BatchRejected(`a batch for ${topic} ${partition} failed with error ${result?.errorCode}`);
  const base = result.baseOffset;
  return { topic, partition, base, last: base + values.length - 1, crc: bytes.readUInt32BE(layout.crc) };
}
