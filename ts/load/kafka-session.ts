// What the Kafka driver's writers and readers share: connections, the partitions' leaders and the rules for retrying.

import { backoffMs, retry, sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { formatAddress } from '@millrace/common/quantities';
import { messageOf } from '@millrace/common/result';
import type { Api, Versions } from '@millrace/protocol/kafka/api';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { SourceCluster, type SourceLeader, type SourceTopic } from '../kafka-client/cluster.js';
import { type ConnectionSettings, codeText, type SourceConnection } from '../kafka-client/connection.js';
import { clientId, type DriverEvents, deliveryTimeoutMs } from './driver.js';

/** The default `request.timeout.ms` of Kafka's clients. */
export const requestTimeoutMs = 30_000;
const backoff = { initialMs: 20, maxMs: 250 };
const retriableCodes = new Set<number>(Object.values(kafkaErrors).flatMap(({ code, isRetriable }) => (isRetriable ? code : [])));

/** An error code in a broker's response. Any other error of a request comes from its connection, and is retriable. */
export class BrokerError extends Error {
  readonly code: number;

  constructor(request: string, code: number, detail?: string | null) {
    super(`${request} returned ${codeText(code)}${detail ? `: ${detail.slice(0, 500)}` : ''}`);
    this.code = code;
  }
}

export const isRetriable = (error: unknown) => !(error instanceof BrokerError) || retriableCodes.has(error.code);

export class KafkaSession {
  readonly cluster: SourceCluster;
  readonly #events: DriverEvents;
  #isClosed = false;
  readonly #connections = new Set<SourceConnection>();
  /** The latest metadata request for each topic, and the time at which it was made. */
  readonly #lookups = new Map<string, { readonly atMs: number; readonly topic: Promise<SourceTopic | undefined> }>();

  constructor(settings: ConnectionSettings, events: DriverEvents) {
    this.cluster = new SourceCluster({ ...settings, profile: { clientId, brokerName: 'broker', requestTimeoutMs } }, systemClock);
    this.#events = events;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Opens a connection, which ends with the session at the latest. */
  connect(broker: string): SourceConnection {
    for (const connection of this.#connections) if (connection.isClosed) this.#connections.delete(connection);
    const connection = this.cluster.connect(broker);
    this.#connections.add(connection);
    return connection;
  }

  /** Repeats `attempt` after retriable errors, for up to `timeoutMs`. */
  retrying<T>(attempt: () => Promise<T>, timeoutMs = requestTimeoutMs): Promise<T> {
    const endMs = systemClock.monotonicMs() + timeoutMs;
    return retry(systemClock, attempt, (error, failuresCount) =>
      !this.isClosed && isRetriable(error) && systemClock.monotonicMs() < endMs ? backoffMs(backoff, failuresCount) : undefined,
    );
  }

  /** Waits until the partition has a leader. With `failuresCount`, it backs off first and does not use earlier metadata. */
  async leader(topic: string, partition: number, failuresCount = 0): Promise<SourceLeader> {
    let notBeforeMs = failuresCount === 0 ? Number.NEGATIVE_INFINITY : systemClock.monotonicMs();
    if (failuresCount > 0) await sleep(systemClock, backoffMs(backoff, failuresCount - 1));
    return this.retrying(async () => {
      const lookup = this.#lookUp(topic, notBeforeMs);
      notBeforeMs = systemClock.monotonicMs();
      const found = await lookup;
      const leader = found?.leaders.get(partition);
      if (leader !== undefined) return leader;
      if (found?.errorCode) throw new BrokerError('Metadata', found.errorCode);
      throw new Error(found === undefined ? 'the topic does not exist' : `partition ${partition} has no leader`);
    }, deliveryTimeoutMs);
  }

  /** Shares one metadata request among all partitions that need it at about the same time. */
  #lookUp(name: string, notBeforeMs: number): Promise<SourceTopic | undefined> {
    const latest = this.#lookups.get(name);
    if (latest !== undefined && latest.atMs > notBeforeMs) return latest.topic;
    const topic = this.cluster.metadata([name]).then(({ topics }) => topics.get(name));
    this.#lookups.set(name, { atMs: systemClock.monotonicMs(), topic });
    return topic;
  }

  note(message: string): void {
    if (!this.isClosed) this.#events.onNote(message);
  }

  fail(activity: string, error: unknown): void {
    if (!this.isClosed) this.#events.onFailure(`${activity} failed: ${messageOf(error)}`);
  }

  close(): void {
    this.#isClosed = true;
    this.cluster.close();
    for (const connection of this.#connections) connection.close();
  }
}

export const codeOf = ({ errorCode }: { readonly errorCode: number }) => errorCode;

/** The first error code among the results, or 0. */
export const firstError = (results: readonly { readonly errorCode: number }[] = []) =>
  results.find(({ errorCode }) => errorCode !== 0)?.errorCode ?? 0;

/** A connection to the coordinator of a group or of a transactional ID, which follows it to other brokers. */
export class Coordinator {
  readonly #session: KafkaSession;
  readonly #lookup: { readonly key: string; readonly keyType: number };
  #connection: SourceConnection | undefined;

  constructor(session: KafkaSession, kind: 'group' | 'transaction', key: string) {
    this.#session = session;
    this.#lookup = { key, keyType: kind === 'group' ? 0 : 1 };
  }

  /** Repeats a request while `codeIn` finds a retriable error in its response, and throws any other error. */
  request<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    versions: Versions,
    body: Encodable<Request>,
    codeIn: (response: Decoded<Response>) => number,
    timeoutMs = deliveryTimeoutMs,
  ): Promise<Decoded<Response>> {
    return this.#session.retrying(async () => {
      if (this.#connection?.isClosed !== false) this.#connection = await this.#connect();
      const response = await this.#connection.request(api, versions, () => body);
      const code = codeIn(response);
      if (code === 0) return response;
      if (code === kafkaErrors.NOT_COORDINATOR.code || code === kafkaErrors.COORDINATOR_NOT_AVAILABLE.code) this.close();
      throw new BrokerError(api.name, code);
    }, timeoutMs);
  }

  close(): void {
    this.#connection?.close();
  }

  async #connect(): Promise<SourceConnection> {
    const { cluster } = this.#session;
    const { sender } = await cluster.metadata([]);
    const found = await cluster.connection(sender).request(findCoordinator, [1, 3], () => this.#lookup);
    if (found.errorCode !== 0) throw new BrokerError(findCoordinator.name, found.errorCode);
    return this.#session.connect(formatAddress(found));
  }
}
