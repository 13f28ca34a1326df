// Source connectors copy records from an external system into topics.

import type { ConfigOf, Fields } from './config.js';
import type { ConnectorContext, ConnectorDefinition, TaskContext } from './connector.js';
import type { Header, JsonObject, SourceRecord } from './records.js';

export interface SourceOffset {
  /** A part of the external system, such as `{ table: 'orders' }`. Only one task at a time may use it. */
  readonly partition: JsonObject;
  /** Where reading resumes. Null deletes the stored offset. Do not modify the object after yielding it. */
  readonly offset: JsonObject | null;
}

/**
 * Records and the offsets after them. Both are committed, or neither. A transaction holds one or more whole batches and may end
 * after any batch. A batch may hold only offsets. A few hundred kilobytes is a good size.
 */
export interface SourceBatch {
  readonly records: readonly SourceRecord[];
  readonly offsets: readonly SourceOffset[];
}

export interface SourceContext<Config> extends TaskContext<Config> {
  /** The committed offsets of all the connector's tasks. They are read after earlier instances of this task have been fenced. */
  readonly offsets: readonly { readonly partition: JsonObject; readonly offset: JsonObject }[];
  offsetOf(partition: JsonObject): JsonObject | undefined;
  /**
   * Calls `listener` after each commit, with the latest offset of each partition in it. Only then may the external system discard
   * that data. Commits happen in order, also while `read` is waiting. A crash can lose the call; the offsets are then in
   * `offsets` at the next start.
   */
  onCommit(listener: (offsets: readonly SourceOffset[]) => void): void;
  /**
   * Reports that a change in the external system could still be missed, and what the task does or waits for. The task is STARTING
   * instead of RUNNING until it calls `heartbeat` and the batches before that call are committed. A source that begins at the
   * present must call this first.
   */
  starting(activity: string): void;
}

/**
 * What a source creates in its external system and what remains there after the connector is deleted, such as a replication slot.
 */
export interface ExternalState<Config> {
  /** Returns the warning that a user sees when deleting the connector: what remains, what it costs, and how to remove it. */
  warning(config: Config): string;
  /**
   * Removes what the connector left in the external system, for `connector delete --purge`. Returns a report. Must be safe to
   * repeat.
   */
  purge(context: ConnectorContext<Config>): Promise<string>;
}

export interface SourceConnector<Declared extends Fields = Fields> extends ConnectorDefinition<Declared> {
  readonly kind: 'source';
  readonly externalState?: ExternalState<ConfigOf<Declared>>;
  /**
   * Returns a header with what readers need to know from a record's schemas, such as the scale of a decimal. The worker adds it
   * after the transforms, and only if the converter writes no schema.
   */
  schemaHeader?(record: SourceRecord): Header | undefined;
  /**
   * Runs one task, usually as an async generator that releases its resources in `finally`. The worker asks for the next batch
   * only when it has room for it. If this throws, the task is restarted from its committed offsets. If it returns, the task has
   * finished its work.
   */
  read(context: SourceContext<ConfigOf<Declared>>): AsyncIterable<SourceBatch>;
}

export function defineSource<Declared extends Fields>(
  definition: Omit<SourceConnector<Declared>, 'kind'>,
): SourceConnector<Declared> {
  return { ...definition, kind: 'source' };
}
