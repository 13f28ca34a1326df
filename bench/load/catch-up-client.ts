// A client process of the catch-up scenario. It writes to the quiet topic and times arrivals, reads the backlog, or does both.

import assert from 'node:assert';
import { execFile } from 'node:child_process';
import { connect, type Socket } from 'node:net';
import { promisify } from 'node:util';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { startClientProcess } from '../harness/client-process.js';
import { sleep } from '../harness/scenario.js';
import { batchOf } from './batches.js';
import { backlogBatch, backlogCount, consumers, type ReadBacklog, recordsPerBatch, topics } from './catch-up-consumers.js';
import { until } from './cluster/until.js';

export const produceRequestOf = (name: string, records: Uint8Array) => ({
  acks: -1,
  timeoutMs: 60_000,
  topicData: [{ name, partitionData: [{ index: 0, records }] }],
});

export interface Run {
  readonly seconds: number;
  /** If present, the client reads the backlog over and over, and evicts these files from the page cache before each pass. */
  readonly evictedFiles?: readonly string[] | undefined;
}

export const startCatchUpClient = () => startClientProcess(import.meta.url, CatchUpClient);

/** @public The child process imports this class by its name. */
export class CatchUpClient {
  #readBacklog!: ReadBacklog;
  #producer: Socket | undefined;
  /** The send time of each record of the quiet topic, by offset. */
  readonly #sentMs: number[] = [];
  readonly #latenciesMs: number[] = [];

  /** With the address of a Kafka listener, the client also writes to the quiet topic and follows it. */
  async connect(kind: keyof typeof consumers, address: string, kafkaAddress?: string): Promise<void> {
    const [host = '', port] = kafkaAddress?.split(':') ?? [];
    this.#producer = port === undefined ? undefined : connect({ host, port: Number(port), noDelay: true }).resume();
    this.#readBacklog = await consumers[kind](address, this.#producer && ((next) => this.#onArrived(next)));
  }

  async run({ seconds, evictedFiles }: Run) {
    const endMs = performance.now() + seconds * 1000;
    const [latenciesMs, read] = await Promise.all([
      this.#producer ? this.#produce(this.#producer, endMs) : [],
      this.#catchUp(evictedFiles ?? [], evictedFiles ? endMs : 0),
    ]);
    return { latenciesMs, ...read };
  }

  /** Sends a record about once a millisecond, without waiting for responses. */
  async #produce(socket: Socket, endMs: number): Promise<readonly number[]> {
    const request = produceRequestOf(topics.quiet, batchOf(1, 100));
    const { bytes } = encodeRequest(produce, 9, { correlationId: 0, clientId: 'bench' }, request);
    const first = this.#sentMs.length;
    while (performance.now() < endMs) {
      this.#sentMs.push(performance.now());
      socket.write(bytes);
      await sleep(1);
    }
    const missing = () => (this.#latenciesMs.length < this.#sentMs.length ? 'a record was not delivered' : undefined);
    assert.ifError(await until(60, missing));
    return this.#latenciesMs.slice(first);
  }

  #onArrived(next: number): void {
    for (const sentMs of this.#sentMs.slice(this.#latenciesMs.length, next)) this.#latenciesMs.push(performance.now() - sentMs);
  }

  /** Every pass is finished. Evicting pages that were read ahead would make the node suspend read-ahead. */
  async #catchUp(evictedFiles: readonly string[], endMs: number) {
    let [count, readingMs] = [0, 0];
    while (performance.now() < endMs) {
      for (const file of evictedFiles) await promisify(execFile)('dd', [`if=${file}`, 'iflag=nocache', 'count=0']);
      const startMs = performance.now();
      await this.#readBacklog();
      count += backlogCount;
      readingMs += performance.now() - startMs;
    }
    return { megabytes: ((count / recordsPerBatch) * backlogBatch.length) / 1e6, readingSeconds: readingMs / 1000 };
  }
}
