// The types and lookups that the controller commands in this folder share. A command reads the *image* (the cluster's metadata in
// memory) and returns a `Decision`: either a failure, or the records to append to the metadata log together with a response.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import type { SecurityTableName } from '../../model/security/tables.js';
import type { Image, NodeImage, TopicImage } from '../metadata/image.js';
import type { SecurityEntrySet } from '../metadata/records/generated/schema.js';
import type { MetadataRecord } from '../metadata/records/record.js';

/**
 * The record that sets an entry in a security table, such as the users or the ACLs, or deletes it if `value` is undefined. Both
 * strings must be well-formed Unicode.
 */
export function securityEntry(table: SecurityTableName, key: string, value: string | undefined): SecurityEntrySet {
  return { type: 'security-entry-set', table, key, value };
}

/**
 * The outcome of a command: the records to commit, and the response to send once they are committed. With no records, the
 * command is already complete.
 */
export interface CommandOutcome<A> {
  readonly records: readonly MetadataRecord[];
  readonly response: A;
}

export type Decision<A> = Result<CommandOutcome<A>, Failure>;

/** The decision of a command that creates, changes or deletes one topic. */
export type TopicDecision = Decision<{ readonly topicId: TopicId }>;

export const invalidRequest = (message: string) => failed<Failure>({ error: 'invalid-request', message });

/** The defaults and limits of the node that decides a command. */
export interface ClusterDefaults {
  readonly partitions: number;
  /** If undefined, new topics get 3 replicas in a cluster of three or more nodes, and otherwise 1. */
  readonly replicationFactor: number | undefined;
  /** Maximum number of replicas on each node. */
  readonly partitionsMax: number;
  /** Whether the node has a bucket for tiered storage. */
  readonly hasRemoteStorage?: boolean;
}

/** Identifies one run of a node, from the start of its process to its exit. */
export interface NodeRun {
  readonly nodeId: number;
  readonly brokerEpoch: number;
}

/** Returns the node, unless it has registered again since this run. */
export function nodeOfRun({ nodes }: Image, { nodeId, brokerEpoch }: NodeRun): NodeImage | undefined {
  const node = nodes.get(nodeId);
  return node?.brokerEpoch === brokerEpoch ? node : undefined;
}

export function areSameValues(a: Readonly<Record<string, string>>, b: Readonly<Record<string, string>>): boolean {
  return Object.keys(a).length === Object.keys(b).length && Object.entries(a).every(([key, value]) => b[key] === value);
}

/**
 * Looks up a topic for an operation that is forbidden on internal topics. Adding partitions to the offsets topic would
 * remap groups, and deleting it would lose them.
 */
export function clientTopicOfName(image: Image, name: string): Result<TopicImage, Failure> {
  return isInternalTopic(name)
    ? failed({ error: 'invalid-topic', message: `This operation is not allowed on internal topic '${name}'.` })
    : topicOfName(image, name);
}

export function topicOfName(image: Image, name: string): Result<TopicImage, Failure> {
  const topic = image.byName.get(name);
  return topic === undefined ? failed({ error: 'unknown-topic', message: `Topic '${name}' does not exist.` }) : ok(topic);
}
