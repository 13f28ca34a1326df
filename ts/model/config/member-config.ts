import { metadataVersions } from '../cluster.js';

/** The settings of a node as one member of a cluster. */
export const memberSettings = {
  rack: {
    kind: 'text',
    value: 'NAME',
    help: "Rack or availability zone of this node. A partition's replicas are placed in different racks where possible, and Kafka consumers with the same client.rack read from this node. Kafka calls it broker.rack.",
  },
  'unclean.recovery.timeout.ms': {
    kind: 'count',
    value: 'MS',
    default: 300_000,
    min: 0,
    help: 'How long a partition stays offline to wait for absent replicas, if those that are running have crashed and may have lost records. Afterwards the longest available log is elected.',
  },
  'controller.quorum.recovery.timeout.ms': {
    kind: 'count',
    value: 'MS',
    default: 10_000,
    min: 0,
    help: 'How long a voter that has just started waits for absent voters before it helps to elect a controller without them. They may hold metadata that its disk has lost.',
  },
  'clock.max.skew.ms': {
    kind: 'count',
    default: 10_000,
    min: 0,
    help: "How far a node's clock may be from the majority's. Beyond that, the node reports it and uses the majority's time. A node that finds no majority expires nothing by age. With 0, this node trusts its own clock, which deletes records on all replicas if it is ahead.",
  },
  'metadata-version-max': {
    kind: 'count',
    default: metadataVersions.max,
    min: metadataVersions.min,
    max: metadataVersions.max,
    help: "Highest metadata version that this node accepts. During an upgrade, set it to the cluster's current one to keep a rollback possible after the last node is upgraded.",
  },
} as const;
