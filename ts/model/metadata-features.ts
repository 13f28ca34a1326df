// The metadata version gates everything that a node of an older release would not understand: kinds of metadata records,
// requests between nodes and new fields in them. The cluster raises it once all its nodes support the next one.

import type { ClusterVersions } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import type { ClusterNode } from './cluster.js';

/** The first metadata version that has each feature. A key completes the sentence "… needs metadata version N". */
export const metadataFeatures = {
  security: 2,
  'setting group configs': 2,
  'reading from followers': 3,
  'reassigning partitions': 3,
  'changing the voters': 3,
  'draining or removing a node': 3,
  'repairing a replica': 3,
  'making backups': 4,
  'importing batches': 4,
  'tiered storage': 4,
  mirroring: 4,
  'schema ID validation': 4,
  'keeping idle replicas eligible': 5,
  'keeping full replicas in sync': 5,
  'a token with a subject or keys': 6,
  'a dead-letter topic': 7,
  'postponing a record': 7,
  'mirroring ACLs, quotas or schemas': 8,
  'choosing the voters': 8,
  'a node with several drives': 8,
  'changing settings at run time': 8,
  'a topic config of Kafka 4.4': 8,
  'sharing a backup among the nodes': 8,
  'skipping a record': 8,
  "listing a topic's groups": 8,
  'a key index on every replica': 9,
  'tracking servers and workers': 10,
  'avoiding failing links': 10,
  "revoking an issuer's tokens": 11,
  'revoking more than 10,000 subjects': 11,
  "limiting each visitor's producer IDs": 11,
  'forwarding through any data thread': 11,
} as const;

export type MetadataFeature = keyof typeof metadataFeatures;

/** The metadata image, or a gateway's view of it. */
interface Versioned {
  readonly metadataVersion: number;
}

/** Whether every node of the cluster understands the feature. Work that starts by itself waits until this is true. */
export function hasFeature({ metadataVersion }: Versioned, feature: MetadataFeature): boolean {
  return metadataVersion >= metadataFeatures[feature];
}

/** The error for a request that needs the feature, or `undefined` if the cluster has it. */
export function checkFeature(cluster: Versioned, feature: MetadataFeature): Failure | undefined {
  return checkMetadataVersion(cluster, metadataFeatures[feature], feature);
}

export function checkMetadataVersion({ metadataVersion }: Versioned, needed: number, subject: string): Failure | undefined {
  if (metadataVersion >= needed) return undefined;
  return {
    error: 'unsupported-version',
    message: `${subject} needs metadata version ${needed}, but the cluster uses ${metadataVersion}; upgrade every node (see \`millrace cluster versions\`)`,
  };
}

export function clusterVersions(cluster: Versioned & { readonly nodes: readonly ClusterNode[] }): ClusterVersions {
  const features = Object.keys(metadataFeatures) as MetadataFeature[];
  return {
    metadataVersion: cluster.metadataVersion,
    nodes: cluster.nodes.map(({ nodeId, version, metadataVersions }) => ({
      nodeId,
      version,
      metadataVersionMax: metadataVersions.max,
    })),
    unavailableFeatures: features.filter((feature) => !hasFeature(cluster, feature)),
  };
}
