// The cluster level of Millrace's own small Kafka client: it fetches metadata and finds the leaders of partitions. Mirrors use it
// to read the cluster that they copy, and `millrace load` to drive a cluster. In both cases that cluster is called the source.

import type { Clock } from '@millrace/common/clock';
import { type Address, formatAddress, parseAddress } from '@millrace/common/quantities';
import type { TopicId, TopicPartition } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { type ConnectionSettings, errorText, SourceConnection } from './connection.js';

export interface SourceLeader {
  /** HOST:PORT. */
  readonly broker: string;
  readonly leaderEpoch: number;
}

export interface SourceTopic {
  /** Kafka has topic IDs from version 2.8. */
  readonly topicId: TopicId | undefined;
  readonly partitionsCount: number;
  readonly leaders: ReadonlyMap<number, SourceLeader>;
  readonly error: string | undefined;
  /** The Kafka error code behind `error`, or 0. */
  readonly errorCode: number;
}

export interface SourceMetadata {
  readonly clusterId: string;
  /** The broker that sent this metadata. */
  readonly sender: string;
  readonly brokers: readonly string[];
  /** The node ID of each of `brokers`. */
  readonly nodeIds: readonly number[];
  readonly topics: ReadonlyMap<string, SourceTopic>;
}

const brokersMax = 1_000;
/** How long a broker may take to send metadata before the next one is tried as well. */
const nextBrokerDelayMs = 1_000;

/** Finds the brokers of a source cluster, and keeps a connection to each for requests other than fetches. */
export class SourceCluster {
  readonly #source: ConnectionSettings;
  readonly #clock: Clock;
  readonly #clusterId: string | undefined;
  readonly #connections = new Map<string, SourceConnection>();
  /** Where to request metadata, in order of preference. */
  #candidates: readonly string[];
  #isClosed = false;

  /** With `clusterId`, brokers of any other cluster are rejected. */
  constructor(source: ConnectionSettings, clock: Clock, clusterId?: string) {
    this.#source = source;
    this.#clock = clock;
    this.#clusterId = clusterId;
    this.#candidates = source.bootstrap;
  }

  /** Describes the named topics, or all. It never creates a topic. */
  async metadata(topics?: readonly string[]): Promise<SourceMetadata> {
    const attempts: Promise<SourceMetadata>[] = [];
    // A broker that has closed the connection is asked last, because it may be cut off and have outdated metadata.
    const [first = '', ...others] = this.#candidates;
    if (this.#connections.get(first)?.isClosed === true) this.#candidates = [...others, first];
    for (const broker of this.#candidates) {
      attempts.push(this.#metadataFrom(broker, topics));
      if (await this.#succeedsSoon(Promise.any(attempts))) break;
    }
    const found = await Promise.any(attempts).catch(({ errors }: AggregateError) => Promise.reject(errors[0]));
    this.#candidates = [...new Set([found.sender, ...found.brokers, ...this.#source.bootstrap])];
    this.#closeAllBut(this.#candidates);
    return found;
  }

  /** Makes the next request for metadata go to another broker than the last. */
  preferNextBroker(): void {
    const sorted = this.#candidates.toSorted();
    const next = sorted.find((broker) => broker > (this.#candidates[0] ?? '')) ?? sorted[0] ?? '';
    this.#candidates = [...new Set([next, ...this.#candidates])];
  }

  /** The shared connection to a broker. */
  connection(broker: string): SourceConnection {
    const existing = this.#connections.get(broker);
    if (existing?.isClosed === false) return existing;
    const connection = this.connect(broker);
    this.#connections.set(broker, connection);
    return connection;
  }

  /** Opens a connection that the caller must close. */
  connect(broker: string): SourceConnection {
    if (this.#isClosed) throw new Error('the client has been closed');
    const address: Address | undefined = parseAddress(broker);
    if (address === undefined) throw new Error(`the source advertises the invalid address ${broker}`);
    return new SourceConnection(address, this.#source, this.#clock);
  }

  close(): void {
    this.#isClosed = true;
    this.#closeAllBut([]);
  }

  #closeAllBut(kept: readonly string[]): void {
    for (const [broker, connection] of this.#connections) {
      if (kept.includes(broker)) continue;
      connection.close();
      this.#connections.delete(broker);
    }
  }

  #succeedsSoon(attempt: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#clock.after(nextBrokerDelayMs, () => resolve(false));
      attempt.finally(cancel).then(
        () => resolve(true),
        () => resolve(false),
      );
    });
  }

  async #metadataFrom(broker: string, names: readonly string[] | undefined): Promise<SourceMetadata> {
    const topics = names?.map((name) => ({ name })) ?? null;
    const response = await this.connection(broker).request(metadata, [7, 12], () => ({ topics, allowAutoTopicCreation: false }));
    const found = metadataOf(broker, response);
    if (this.#clusterId === undefined || found.clusterId === this.#clusterId) return found;
    throw new Error(
      `${broker} now belongs to the cluster ${found.clusterId}, not to ${this.#clusterId}; if the source was recreated, promote or delete the mirror`,
    );
  }
}

function metadataOf(sender: string, response: Decoded<typeof metadata.response.fields>): SourceMetadata {
  const { clusterId } = response;
  if (clusterId === null || !/^[!-~]{1,100}$/.test(clusterId)) throw new Error(`${sender} reports no valid cluster ID`);
  if (response.brokers.length === 0 || response.brokers.length > brokersMax)
    throw new Error(`${sender} reports ${response.brokers.length} brokers, but a source must have 1 to ${brokersMax}`);
  const brokers = new Map(response.brokers.map((broker) => [broker.nodeId, formatAddress(broker)]));
  const topics = new Map<string, SourceTopic>();
  for (const { name, topicId, errorCode, partitions } of response.topics) {
    if (name === null || errorCode === kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code) continue;
    const leaders = new Map<number, SourceLeader>();
    for (const { partitionIndex, leaderId, leaderEpoch } of partitions) {
      const broker = brokers.get(leaderId);
      if (broker !== undefined) leaders.set(partitionIndex, { broker, leaderEpoch });
    }
    const error = errorCode === 0 ? undefined : errorText(metadata.name, errorCode);
    topics.set(name, {
      topicId: /^0+$/.test(topicId) ? undefined : topicId,
      partitionsCount: partitions.length,
      leaders,
      error,
      errorCode,
    });
  }
  return { clusterId, sender, brokers: [...brokers.values()], nodeIds: [...brokers.keys()], topics };
}

/** Throws if the partition has no leader. */
export function leaderOf({ topics }: SourceMetadata, { topic, partition }: TopicPartition): SourceLeader {
  const found = topics.get(topic);
  if (found === undefined) throw new Error('the topic no longer exists at the source; its copy is kept until you delete it');
  const leader = found.leaders.get(partition);
  if (leader === undefined) throw new Error(found.error ?? 'the partition has no leader at the source');
  return leader;
}
