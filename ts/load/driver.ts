// What the load generator of `millrace load` needs from a cluster, independent of the protocol. A "driver" provides it:
// kafka-driver.ts over the Kafka protocol, and websocket-driver.ts through Millrace's SDK.

import type { ConnectOptions } from '@millrace/client';
import type { BatchWriter } from '@millrace/protocol/records/batch-writer';
import type { ConnectionSettings } from '../kafka-client/connection.js';
import type { Workload } from './workload.js';

export interface GatewayTarget extends Pick<ConnectOptions, 'ssl' | 'auth'> {
  readonly protocol: 'websocket';
  readonly bootstrap: readonly string[];
}

/** How to reach the cluster under test. A target holds credentials, so it never leaves this process. */
export type Target = GatewayTarget | ({ readonly protocol: 'kafka' } & ConnectionSettings);

/** The parts of a workload that decide what kind of clients a driver opens. */
export type ClientKinds = Partial<Pick<Workload, 'delivery' | 'compression' | 'isTransactional' | 'hasVisitors'>>;

export interface ClusterFacts {
  readonly clusterId: string;
  readonly nodesCount: number;
}

export interface Topology {
  /** The nodes that the cluster lists as alive. */
  readonly nodeIds: readonly number[];
  /** The partitions that have a leader, as TOPIC-PARTITION, each with that node. */
  readonly leaders: readonly (readonly [string, number])[];
}

export interface TopicSettings {
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly configs: Readonly<Record<string, string>>;
}

/** An idempotent producer for one topic, with its own connections. It waits for all in-sync replicas. */
export interface Writer {
  /** An empty batch with room for `size` bytes. Its memory may be used again once it has been acknowledged. */
  newBatch(size: number): BatchWriter;
  /**
   * Sends a batch, and retries through leader changes. `onAcknowledged` runs once the batch is stored, in the order of the
   * partition's batches. It receives the batch's base offset, if the protocol's driver reports one.
   */
  send(partition: number, batch: BatchWriter, onAcknowledged: (baseOffset?: number) => void): void;
}

/** The records that one consumer reads, from the beginning of the topic. */
export interface Selection {
  readonly topic: string;
  readonly partitions: readonly number[];
  /** Only records with this key are delivered. */
  readonly key?: string | undefined;
  /** The consumer joins this group, whose members divide `partitions`. */
  readonly group?: string | undefined;
}

/** Receives a record, whose value is the range `from` to `end` of `bytes`. The records of one batch have the same `bytes`. */
export type OnRecord = (bytes: Uint8Array, from: number, end: number, partition: number, offset: number) => void;

/** Receives what goes wrong in a driver's writers and readers. */
export interface DriverEvents {
  /** A writer or reader has stopped for good. */
  onFailure(message: string): void;
  /** Reports an event that may explain a result, such as a retry. */
  onNote(message: string): void;
}

export interface Driver {
  describeCluster(): Promise<ClusterFacts>;
  topology(topics: readonly string[]): Promise<Topology>;
  /** The nodes that refuse connections, if the driver connects to each node when `topology` is called. */
  readonly refusingIds?: ReadonlySet<number>;
  /** Resolves to false if the topic exists already. */
  createTopic(name: string, settings: TopicSettings): Promise<boolean>;
  /** The topic's effective configs, or at least those that decide its durability and retention. */
  topicConfigs(name: string): Promise<ReadonlyMap<string, string>>;
  /** The log start offset or the high watermark of a partition, by default of partition 0. */
  offsetAt(topic: string, position: 'beginning' | 'end', partition?: number): Promise<number>;
  /** Fetches once, with retries. Resolves to the next offset, or to undefined if `offset` is outside the log. */
  fetch(topic: string, partition: number, offset: number, onRecord: OnRecord): Promise<number | undefined>;
  /** Succeeds if the topic does not exist. */
  deleteTopic(name: string): Promise<void>;
  /** Succeeds if the group does not exist. */
  deleteGroup(name: string): Promise<void>;
  openWriter(topic: string, partitionsCount: number): Promise<Writer>;
  /** Starts a consumer with its own connections. It reads until the driver is closed. */
  openReader(selection: Selection, onRecord: OnRecord): Promise<void>;
  /**
   * Closes the connections of all pages, which are the simulated browser tabs that each show one key in a table. Returns the
   * longest time for which a page was out of date, in milliseconds. Only the WebSocket driver has this method.
   */
  closePages?(): number;
  /** Ends all writers and readers. Batches that are not acknowledged are abandoned. */
  close(): Promise<void>;
}

export const deletedRecordsNote = 'Records were deleted before a consumer had read them, for example by retention.';

export const clientId = 'millrace-load';
/** How long a writer retries a batch. This is the default `delivery.timeout.ms` of Kafka's producer. */
export const deliveryTimeoutMs = 120_000;
/** How often the members of a consumer group commit their offsets. */
export const commitIntervalMs = 1_000;
/** How long closing a driver waits for members to leave their groups. */
export const closeTimeoutMs = 5_000;

/** Writes one record to partition 0, and resolves when it is acknowledged. It never settles if the writer fails. */
export function writeRecord(writer: Writer, value: Uint8Array, key: Uint8Array | null = null): Promise<void> {
  const batch = writer.newBatch(value.length);
  batch.append(Date.now(), key, value);
  return new Promise((resolve) => writer.send(0, batch, () => resolve()));
}

export interface SentBatch {
  readonly partition: number;
  readonly batch: BatchWriter;
  readonly onAcknowledged: () => void;
}

/**
 * The `send` of a transactional writer. Each transaction takes the batches that were sent during the previous one, and they count
 * as acknowledged when it has committed. The first failure stops the writer.
 */
export function sendInTransactions(
  transact: (batches: readonly SentBatch[]) => Promise<unknown>,
  onFailure: (error: unknown) => void,
): Writer['send'] {
  const waiting: SentBatch[] = [];
  let isRunning = false;
  const run = async () => {
    while (waiting.length > 0) {
      const batches = waiting.splice(0);
      await transact(batches);
      for (const { onAcknowledged } of batches) onAcknowledged();
    }
    isRunning = false;
  };
  return (partition, batch, onAcknowledged) => {
    waiting.push({ partition, batch, onAcknowledged });
    if (!isRunning) queueMicrotask(() => void run().catch(onFailure));
    isRunning = true;
  };
}
