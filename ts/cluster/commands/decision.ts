import type { Failure } from '../../model/errors.js';
import type { Result } from '../../model/result.js';
import type { TopicDefaults } from '../../model/topic-config.js';
import type { MetadataRecord } from '../metadata/records/record.js';

/**
 * The outcome of a command: the records to commit, and the response to send once they are committed. With no records, the
 * command is already complete.
 */
export interface CommandOutcome<A> {
  readonly records: readonly MetadataRecord[];
  readonly response: A;
}

export type Decision<A> = Result<CommandOutcome<A>, Failure>;

/** The defaults and limits of the node that decides a command. */
export interface ClusterDefaults {
  readonly nodeId: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  /** Maximum number of partitions across all topics. */
  readonly partitionsMax: number;
  /**
   * The broker's defaults for configs that a topic does not set. If nodes have different defaults, every node's logs use
   * those of the node that decided last, because log settings are committed to the metadata. Listeners use their own node's
   * defaults.
   */
  readonly topicDefaults: TopicDefaults;
}
