// Encodes and decodes the records in an entry or snapshot of the metadata log. Records are concatenated, each as kind u16 ·
// size u32 · bytes.
//
// native/src/storage/journal/metadata/records.rs implements the same framing. Recovery also reads kinds 1 to 4
// (native/src/storage/topics/record.rs), and kinds from 256 belong to the consensus engine. test/fixtures/metadata-records.txt
// holds the encoding of each kind.

import { failed, ok, type Result } from '@millrace/common/result';
import {
  type ClusterNamed,
  clusterNamed,
  type GroupConfigsSet,
  groupConfigsSet,
  type MetadataVersionSet,
  metadataVersionSet,
  type ProducerIdsTaken,
  producerIdsTaken,
  type RebalanceSet,
  type RecoverySet,
  rebalanceSet,
  recoverySet,
  type SecurityEntrySet,
  securityEntrySet,
  type VotersChosen,
  votersChosen,
} from './cluster.js';
import { type NodeDrivesSet, nodeDrivesSet, type ReplicaDrivesSet, replicaDrivesSet } from './drives.js';
import { BadField, FieldReader, FieldWriter, type Kind } from './fields.js';
import {
  type NodeConfigsSet,
  type NodeDepartureSet,
  type NodeDiskChanged,
  type NodeLinksSet,
  type NodeRegistered,
  type NodeRemoved,
  type NodeStarted,
  type NodeStateChanged,
  nodeConfigsSet,
  nodeDepartureSet,
  nodeDiskChanged,
  nodeLinksSet,
  nodeRegistered,
  nodeRemoved,
  nodeStarted,
  nodeStateChanged,
} from './nodes.js';
import {
  type PartitionsChanged,
  type PartitionsReassigned,
  partitionsChanged,
  partitionsReassigned,
  type ReplicaShardsSet,
  replicaShardsSet,
} from './partitions.js';
import {
  type TopicConfigsSet,
  type TopicConfigured,
  type TopicCreated,
  type TopicDefaultsSet,
  type TopicDeleted,
  type TopicGrown,
  type TopicReadByKey,
  type TopicWasBuffered,
  topicConfigsSet,
  topicConfigured,
  topicCreated,
  topicDefaultsSet,
  topicDeleted,
  topicGrown,
  topicReadByKey,
  topicWasBuffered,
} from './topics.js';

export type MetadataRecord =
  | TopicCreated
  | TopicGrown
  | TopicConfigured
  | TopicDeleted
  | TopicConfigsSet
  | NodeStarted
  | ProducerIdsTaken
  | ClusterNamed
  | RebalanceSet
  | NodeRegistered
  | NodeStateChanged
  | NodeDepartureSet
  | NodeDiskChanged
  | NodeLinksSet
  | NodeDrivesSet
  | ReplicaDrivesSet
  | NodeRemoved
  | RecoverySet
  | VotersChosen
  | PartitionsChanged
  | PartitionsReassigned
  | NodeConfigsSet
  | ReplicaShardsSet
  | TopicDefaultsSet
  | MetadataVersionSet
  | TopicWasBuffered
  | TopicReadByKey
  | GroupConfigsSet
  | SecurityEntrySet;

type KindOf<T extends MetadataRecord['type']> = Kind<Extract<MetadataRecord, { type: T }>>;

const kinds: { readonly [T in MetadataRecord['type']]: KindOf<T> } = {
  'topic-created': topicCreated,
  'topic-grown': topicGrown,
  'topic-configured': topicConfigured,
  'topic-deleted': topicDeleted,
  'topic-configs-set': topicConfigsSet,
  'node-started': nodeStarted,
  'producer-ids-taken': producerIdsTaken,
  'cluster-named': clusterNamed,
  'rebalance-set': rebalanceSet,
  'node-registered': nodeRegistered,
  'node-state-changed': nodeStateChanged,
  'node-departure-set': nodeDepartureSet,
  'node-disk-changed': nodeDiskChanged,
  'node-links-set': nodeLinksSet,
  'node-drives-set': nodeDrivesSet,
  'replica-drives-set': replicaDrivesSet,
  'node-removed': nodeRemoved,
  'recovery-set': recoverySet,
  'voters-chosen': votersChosen,
  'partitions-changed': partitionsChanged,
  'partitions-reassigned': partitionsReassigned,
  'node-configs-set': nodeConfigsSet,
  'replica-shards-set': replicaShardsSet,
  'topic-defaults-set': topicDefaultsSet,
  'metadata-version-set': metadataVersionSet,
  'topic-was-buffered': topicWasBuffered,
  'topic-read-by-key': topicReadByKey,
  'group-configs-set': groupConfigsSet,
  'security-entry-set': securityEntrySet,
};

const byKind: ReadonlyMap<number, Kind<MetadataRecord>> = new Map(
  Object.values(kinds).map((kind) => [kind.kind, kind as Kind<MetadataRecord>]),
);

/** The highest kind that each metadata version has, from version 1. Higher kinds belong to the version after the last. */
const lastKinds: readonly number[] = [];

/** The lowest metadata version in which the record may be written. */
export function metadataVersionOf({ type }: MetadataRecord): number {
  return 1 + lastKinds.filter((last) => last < kinds[type].kind).length;
}

export interface UnreadableRecord {
  /** "newer" means that a later version of Millrace wrote the record. */
  readonly reason: 'newer' | 'corrupt';
  readonly message: string;
}

export function encodeRecords(records: readonly MetadataRecord[]): Uint8Array {
  const framed = new FieldWriter();
  for (const record of records) {
    const kind = kinds[record.type] as Kind<MetadataRecord>;
    const fields = new FieldWriter();
    kind.encode(record, fields);
    framed.u16(kind.kind).sized(fields.bytes);
  }
  return framed.bytes;
}

export function decodeRecords(bytes: Uint8Array): Result<readonly MetadataRecord[], UnreadableRecord> {
  const framed = new FieldReader(bytes);
  const records: MetadataRecord[] = [];
  try {
    while (framed.remaining > 0) {
      const number = framed.u16();
      const fields = new FieldReader(framed.sized());
      const kind = byKind.get(number);
      if (kind === undefined)
        return failed({ reason: 'newer', message: `unknown metadata record kind ${number}; it was written by a newer version` });
      records.push(kind.decode(fields));
      if (fields.remaining > 0) throw new BadField(`a record of kind ${number} has trailing bytes`);
    }
  } catch (error) {
    if (!(error instanceof BadField)) throw error;
    return failed({ reason: 'corrupt', message: `the metadata log is corrupt: ${error.message}` });
  }
  return ok(records);
}
