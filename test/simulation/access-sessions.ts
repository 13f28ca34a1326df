// The sessions of restricted clients, on each protocol. A session logs in with one credential, reads and writes for some seconds,
// and checks every outcome against the policies that its nodes may have had meanwhile.

import { Agent, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { AuthorizationError, type Client, connect, MillraceError, partitionForKey, text } from '@millrace/client';
import { systemClock } from '@millrace/common/clock';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { SourceCluster } from '../../ts/kafka-client/cluster.js';
import { topic } from './access-admin.js';
import type { Policy, PolicyHistory } from './access-policy.js';
import type { SimulatedNode } from './nodes.js';
import { oneOf } from './plan.mjs';
import type { WorkloadContext } from './workload.js';

export const keys = ['users/vera/1', 'users/pia/1', 'users/lea/1', 'teams/red/1', 'teams/blue/1'];
const requestTimeoutMs = 3000;
const readOptions = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

/** A read without a key is a request for whatever the client may read. */
export interface Action {
  readonly operation: 'log in' | 'read' | 'write';
  readonly key?: string | undefined;
}

/** A credential that was issued during a change is neither sure to work afterwards, nor sure to be revoked. */
export interface Credential {
  readonly name: string;
  readonly auth: { readonly username: string; readonly password: string } | { readonly token: string };
  /** Set for a token, on the clients' monotonic clock. */
  readonly expiresMs?: number;
  mayLogIn(policy: Policy): boolean;
  mustLogIn(policy: Policy): boolean;
  allows(policy: Policy, action: Action): boolean;
}

interface Sent {
  readonly key: string;
  readonly sentMs: number;
  /** Absent for the trusted writer. */
  readonly session?: Session;
}

/** What all sessions of a run share. */
export interface Stage extends WorkloadContext {
  readonly history: PolicyHistory;
  /** Each record that was sent, by its value. */
  readonly sent: Map<string, Sent>;
  /** The offset of the latest record that the trusted reader has seen in each partition. */
  readonly lastOffsets: number[];
  readonly counts: Record<string, number>;
}

export function newValue({ sent }: Stage, key: string, session?: Session): string {
  const value = `<record ${sent.size}>`;
  sent.set(value, { key, sentMs: performance.now(), ...(session && { session }) });
  return value;
}

export class Session {
  readonly startedMs = performance.now();
  readonly stage: Stage;
  readonly credential: Credential;
  /** The nodes that the session may connect to. */
  readonly nodes: readonly SimulatedNode[];
  /** Whether it has read or written a record. */
  wasServed = false;
  readonly #protocol: string;
  #endMs: number;

  constructor(stage: Stage, protocol: string, credential: Credential, nodes: readonly SimulatedNode[], durationMs: number) {
    [this.stage, this.#protocol, this.credential, this.nodes] = [stage, protocol, credential, nodes];
    this.#endMs = this.startedMs + durationMs;
  }

  /** Repeats `work` until the session ends. */
  async repeat(work: () => Promise<unknown>): Promise<void> {
    for (; performance.now() < this.#endMs; await sleep(this.stage.random.between(100, 900))) await work();
  }

  end(): void {
    this.#endMs = 0;
  }

  /** Mostly a key that the credential can be allowed to use. */
  pickKey(): string {
    const { random, history } = this.stage;
    const allowed = keys.filter((key) => this.credential.allows(history.latest, { operation: 'read', key }));
    return oneOf(random, allowed.length > 0 && random.chance(0.6) ? allowed : keys);
  }

  /** An action has succeeded, which a node decided at some time since `sinceMs`. */
  onServed(action: Action, sinceMs: number): void {
    const [{ history }, { credential, nodes }] = [this.stage, this];
    const hasExpired = sinceMs > (credential.expiresMs ?? sinceMs) + 100 && !history.hadWrongClockSince(this.startedMs, nodes);
    const loggedIn = history.possibleSince(sinceMs, nodes).filter((policy) => !hasExpired && credential.mayLogIn(policy));
    if (loggedIn.length === 0) this.#fail('revoked-login', 'could', action, sinceMs);
    else if (!loggedIn.some((policy) => this.#allows(policy, action))) this.#fail('forbidden-access', 'could', action, sinceMs);
    this.wasServed ||= action.operation !== 'log in';
    this.#count('served');
  }

  /** A record cannot have been read before it was sent, however long its delivery took. */
  onRecord(value: string | null | undefined, sinceMs: number): void {
    const record = this.stage.sent.get(value ?? '');
    if (record !== undefined) this.onServed({ operation: 'read', key: record.key }, Math.max(sinceMs, record.sentMs));
  }

  onDenied(action: Action, sinceMs: number): void {
    const [{ history }, { credential, nodes }] = [this.stage, this];
    const { expiresMs } = credential;
    const mayHaveExpired =
      expiresMs !== undefined && (performance.now() > expiresMs - 100 || history.hadWrongClockSince(sinceMs, nodes));
    const mustServe = (policy: Policy) => credential.mustLogIn(policy) && this.#allows(policy, action);
    if (!mayHaveExpired && history.possibleSince(sinceMs, nodes).every(mustServe))
      this.#fail('wrongly-denied', 'could not', action, sinceMs);
    this.#count('denied');
  }

  /** The login was rejected at some time during the session. */
  onRejected(): void {
    this.onDenied({ operation: 'log in' }, this.startedMs);
    this.end();
  }

  #allows(policy: Policy, action: Action): boolean {
    return action.operation === 'log in' || this.credential.allows(policy, action);
  }

  #count(outcome: string): void {
    const [{ counts }, name] = [this.stage, `${outcome} over ${this.#protocol}`];
    counts[name] = (counts[name] ?? 0) + 1;
  }

  #fail(kind: string, verb: string, { operation, key }: Action, sinceMs: number): void {
    const where = `over ${this.#protocol} at nodes ${this.nodes.map(({ id }) => id)}`;
    const what = `${operation}${key === undefined ? '' : ` ${key}`}`;
    const when = `within the last ${Math.round(performance.now() - sinceMs)} ms`;
    this.stage.report.onViolation(kind, `${this.credential.name} ${verb} ${what} ${where}, ${when}`);
  }
}

/** Runs a consumer and a table, and meanwhile looks up keys and writes. With one node, that node proxies. */
export async function useSdk(session: Session): Promise<void> {
  const { stage, credential, nodes } = session;
  const attempt = async (action: Action, work: (startedMs: number) => Promise<unknown>) => {
    const startedMs = performance.now();
    await work(startedMs).catch((error) => {
      if (!(error instanceof MillraceError)) throw error;
      if (error instanceof AuthorizationError) session.onDenied(action, startedMs);
      else if (error.code === 'authentication-failed') session.onRejected();
    });
  };
  let client = undefined as Client | undefined;
  await attempt({ operation: 'log in' }, async (startedMs) => {
    const addresses = nodes.map((node) => node.address('gateway'));
    const options = { connectTimeoutMs: requestTimeoutMs, requestTimeoutMs, directConnections: nodes.length > 1 };
    client = await connect(addresses, { ...options, auth: credential.auth });
    session.onServed({ operation: 'log in' }, startedMs);
  });
  if (client === undefined) return;
  const opened = client;
  const closing = new AbortController();
  const { signal } = closing;
  const consume = async (startedMs: number) => {
    for await (const { value } of opened.consumer({ topics: [topic], ...readOptions, signal }))
      session.onRecord(value, startedMs);
  };
  const watchTable = (startedMs: number) =>
    new Promise((resolve, reject) => {
      const table = opened.table(topic, { ...readOptions, signal });
      table.on('change', ({ value }) => session.onRecord(value, startedMs));
      table.on('error', reject);
      signal.addEventListener('abort', resolve);
    });
  const producer = opened.producer({ deliveryTimeoutMs: 2 * requestTimeoutMs, requestTimeoutMs });
  const readOrWrite = () => {
    const action = { operation: stage.random.pick<'read' | 'write'>(['read', 'write']), key: session.pickKey() };
    const { key } = action;
    return attempt(action, async (startedMs) => {
      if (action.operation === 'read') await opened.get(topic, key);
      else await producer.send({ topic, key, value: newValue(stage, key, session) });
      session.onServed(action, startedMs);
    });
  };
  for (const read of [consume, watchTable])
    stage.watch(
      credential.name,
      session.repeat(() => attempt({ operation: 'read' }, read)),
    );
  await session.repeat(readOrWrite);
  closing.abort();
  void opened.close().catch(() => undefined);
}

/** Fetches from and produces to one partition, on two connections to its leader. */
export async function useKafka(session: Session, partition: number): Promise<void> {
  const { stage, credential, nodes } = session;
  if ('token' in credential.auth) throw new Error('the Kafka client cannot log in with a token');
  const broker = (nodes[0] as SimulatedNode).address('kafka');
  const sasl = { mechanism: stage.random.pick<'PLAIN' | 'SCRAM-SHA-256'>(['PLAIN', 'SCRAM-SHA-256']), ...credential.auth };
  const profile = { clientId: 'restricted', brokerName: 'broker', requestTimeoutMs };
  const cluster = new SourceCluster({ bootstrap: [broker], sasl, profile }, systemClock);
  const [reader, writer] = [cluster.connect(broker), cluster.connect(broker)];
  const attempt = (action: Action, send: (startedMs: number) => Promise<number | undefined>) => async () => {
    const startedMs = performance.now();
    const code = await send(startedMs).catch((error: Error) =>
      error.message.includes('logging in failed') ? session.onRejected() : session.end(),
    );
    if (code === 0) session.onServed(action, startedMs);
    else if (code === kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code) session.onDenied(action, startedMs);
  };
  const read = async (startedMs: number) => {
    // Every other fetch waits for a record.
    const fetchOffset = (stage.lastOffsets[partition] ?? -1) + stage.random.between(0, 1);
    const topics = [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: 10_000 }] }];
    const { responses } = await reader.request(fetch, [11, 12], () => ({
      maxWaitMs: 2000,
      minBytes: 1,
      maxBytes: 10_000,
      topics,
    }));
    const response = responses[0]?.partitions[0];
    for (const [value] of Buffer.from(response?.records ?? [])
      .toString('latin1')
      .matchAll(/<record \d+>/g))
      session.onRecord(value, startedMs);
    return response?.errorCode;
  };
  const key = keys.find((each) => partitionForKey(Buffer.from(each), 2) === partition) as string;
  const write = async () => {
    const batch = new BatchPlan([
      { timestamp: Date.now(), key: Buffer.from(key), value: Buffer.from(newValue(stage, key, session)) },
    ]);
    const records = new Uint8Array(batch.size);
    batch.write(records, crc32c);
    const topicData = [{ name: topic, partitionData: [{ index: partition, records }] }];
    const { responses } = await writer.request(produce, [9, 9], () => ({
      transactionalId: null,
      acks: -1,
      timeoutMs: 2000,
      topicData,
    }));
    return responses[0]?.partitionResponses[0]?.errorCode;
  };
  await Promise.all([
    session.repeat(attempt({ operation: 'read' }, read)),
    session.repeat(attempt({ operation: 'write', key }, write)),
  ]);
  for (const connection of [reader, writer]) connection.close();
}

/** Looks up keys and writes, with the credential in every request. */
export async function useRest(session: Session): Promise<void> {
  const { stage, credential, nodes } = session;
  const { auth } = credential;
  const authorization = 'token' in auth ? `Bearer ${auth.token}` : `Basic ${btoa(`${auth.username}:${auth.password}`)}`;
  const [agent, headers] = [new Agent({ keepAlive: true }), { authorization, 'content-type': 'application/json' }];
  const statusOf = (method: string, path: string, body?: object) =>
    new Promise<number | undefined>((resolve) => {
      const url = `http://${nodes[0]?.address('gateway')}/api/v1/topics/${topic}/${path}`;
      request(url, { method, headers, agent, signal: AbortSignal.timeout(requestTimeoutMs) }, (response) =>
        resolve(response.resume().on('error', () => undefined).statusCode),
      )
        .on('error', () => resolve(undefined))
        .end(body && JSON.stringify(body));
    });
  await session.repeat(async () => {
    const [startedMs, key, operation] = [
      performance.now(),
      session.pickKey(),
      stage.random.pick<'read' | 'write'>(['read', 'write']),
    ];
    const status = await (operation === 'read'
      ? statusOf('GET', `latest?key=${encodeURIComponent(key)}`)
      : statusOf('POST', 'records', { records: [{ key, value: newValue(stage, key, session) }] }));
    if (status === 200) session.onServed({ operation, key }, startedMs);
    else if (status === 403) session.onDenied({ operation, key }, startedMs);
    else if (status === 401) session.onDenied({ operation: 'log in' }, startedMs);
    if (status === 401) session.end();
  });
  agent.destroy();
}
