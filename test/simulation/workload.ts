// What the optional kinds of client have in common. A plan enables each in only a share of the seeds, to keep runs cheap.

import type { Client } from '@millrace/client';
import type { ConnectionSettings } from '../../ts/kafka-client/connection.js';
import type { Random } from '../fault/crash/kill/random.mjs';
import type { SimulatedNode } from './nodes.js';
import type { Plan } from './plan.mjs';
import type { Report } from './report.js';

/** How long a client retries. It is longer than any run, so no client gives up. */
export const patienceMs = 3_600_000;

export interface WorkloadContext {
  readonly plan: Plan;
  /** The options that an SDK client needs unless it comes from `connect`. */
  readonly login: object;
  /** The brokers and the login for a Kafka client. */
  readonly kafka: ConnectionSettings;
  readonly nodes: readonly SimulatedNode[];
  /** The only node of a second cluster. It is down until a workload starts it. */
  readonly remote: SimulatedNode;
  readonly random: Random;
  readonly report: Report;
  /** The client with direct connections, and the client that makes its node proxy. */
  readonly clients: readonly [Client, Client];
  connect(options?: object): Promise<Client>;
  isProducing(): boolean;
  /** Reports a violation if the task rejects. */
  watch(name: string, task: Promise<unknown>): void;
  /**
   * Call this while a request is on its way that could undo later work, such as a config change. The `late-bytes` fault waits for
   * the call, and then delays that request until the client has retried it and sent newer ones.
   */
  onRiskyRequest(): void;
}

export interface Workload {
  readonly progress: Progress;
  /** The topics whose replicas must be equal at the end. */
  readonly topics: readonly string[];
  /** Whether the workload may have open transactions until it has finished. */
  readonly hasTransactions?: boolean;
  /** How many operations of each kind have completed, for a campaign's summary. */
  counts?(): Readonly<Record<string, number>>;
  /** Describes what is still missing after the producers have stopped. */
  findUnfinished?(): Promise<string | undefined> | string | undefined;
}

/** The start time of the latest completed operation, for each name. */
export class Progress {
  readonly #startedMs = new Map<string, number>();

  expect(name: string): void {
    this.#startedMs.set(name, -1);
  }

  complete(name: string, startedMs: number): void {
    this.#startedMs.set(name, Math.max(startedMs, this.#startedMs.get(name) ?? -1));
  }

  findWaiting(sinceMs: number): string | undefined {
    const waiting = [...this.#startedMs].find(([, startedMs]) => startedMs < sinceMs);
    return waiting && `no recent ${waiting[0]}`;
  }
}
