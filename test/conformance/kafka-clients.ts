import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from '@millrace/client';
import { BatchHeader } from '@millrace/protocol/records/header';
import { newDirectory } from '../support/directory.js';
import { Client } from '../support/gateway/client.js';
import { currentMetricsOf, totalOf } from '../support/metrics.js';
import { type RunningNode, startNode } from '../support/node-process.mjs';

// Helpers shared by the Kafka client tests: nodes, topics, batches and kcat.

const commandSecondsMax = 40;

/** Starts a node with no initial rebalance delay. */
export async function newNode(options: readonly string[] = []) {
  return startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0', ...options]);
}

/** Creates a topic over WebSocket, which supports every config, even those that the client under test cannot set. */
export async function createTopic(gateway: string, name: string, configs: Readonly<Record<string, string>> = {}, partitions = 1) {
  const client = await connect(gateway);
  await client.admin.createTopic(name, { partitions, configs });
  await client.close();
}

/** Fetches a partition's batches over WebSocket, as views on the response frame. */
export async function webSocketBatches(gateway: string, topic: string): Promise<readonly Uint8Array[]> {
  const [host = '', port] = gateway.split(':');
  const client = await Client.open(Number(port), { host });
  const reply = await client.request({ fetch: { topic, partition: 0, offset: 0, maxBytes: 16 << 20 } });
  client.close();
  if (reply.body !== 'fetch') throw new Error(JSON.stringify(reply));
  return batchesIn(reply.fetch.batches);
}

/** Returns the records that the SDK decodes from a subscription. */
export async function pushedRecords(gateway: string, topic: string, count: number): Promise<readonly object[]> {
  const client = await connect(gateway);
  const read: object[] = [];
  for await (const { offset, timestamp, key, value, headers } of client.consumer({ topics: [topic], from: 'beginning' })) {
    const named = headers.map((header) => [header.name, asText(header.value)]);
    read.push({ offset, timestamp, key: asText(key), value: asText(value), headers: named });
    if (read.length === count) break;
  }
  await client.close();
  return read;
}

function asText(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : Buffer.from(bytes).toString();
}

/** Returns the number of fetches that are waiting for data. */
export async function waitingFetches({ url }: RunningNode): Promise<number> {
  return totalOf('millrace_gateway_delayed_fetches', await currentMetricsOf(url));
}

export function batchesIn(bytes: Uint8Array): readonly Uint8Array[] {
  const batches: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += batches.at(-1)?.length ?? 0) {
    const { size } = headerOf(bytes.subarray(at));
    batches.push(bytes.subarray(at, at + size));
  }
  return batches;
}

export function headerOf(batch: Uint8Array): BatchHeader {
  const parsed = BatchHeader.parse(batch);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

export interface ProcessResult {
  readonly code: number | null;
  readonly out: string;
  readonly errors: string;
}

/** Writes `input` to a child's stdin and waits for it to exit. */
export async function runToExit(child: ChildProcessWithoutNullStreams, input: string | Uint8Array = ''): Promise<ProcessResult> {
  // A failed write means that the child has exited, which its exit code reports.
  child.stdin.on('error', () => undefined).end(input);
  const closed = new Promise<number | null>((resolve, reject) => child.on('error', reject).on('close', resolve));
  const [out, errors, code] = await Promise.all([text(child.stdout), text(child.stderr), closed]);
  return { code, out, errors };
}

export function runKcat(kafka: string, args: readonly string[], input?: string | Uint8Array): Promise<ProcessResult> {
  return runToExit(spawnKcat(kafka, args), input);
}

/** Runs kcat and returns its output. Throws if it fails. */
export async function kcat(kafka: string, args: readonly string[], input: string | Uint8Array = ''): Promise<string> {
  const { code, out, errors } = await runKcat(kafka, args, input);
  if (code !== 0) throw new Error(`kcat ${args.join(' ')} exited with ${code}:\n${errors}`);
  return out;
}

export function spawnKcat(kafka: string, args: readonly string[]) {
  return spawn('kcat', ['-b', kafka, ...args], { timeout: commandSecondsMax * 1000, killSignal: 'SIGKILL' });
}

/** A record as kcat prints it with -J. */
export interface KcatRecord {
  readonly partition: number;
  readonly offset: number;
  readonly ts: number;
  readonly headers?: readonly string[];
  readonly key: string | null;
  readonly payload: string | null;
}

/** Reads all records of a topic starting at `from`: an offset, `beginning` or `s@MS`. */
export async function kcatRead(kafka: string, topic: string, from = 'beginning'): Promise<readonly KcatRecord[]> {
  // kcat detects the end of a topic by a fetch that times out, so keep that wait short.
  const lines = await kcat(kafka, ['-C', '-t', topic, '-o', from, '-e', '-q', '-J', '-X', 'fetch.wait.max.ms=10']);
  return lines
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line));
}
