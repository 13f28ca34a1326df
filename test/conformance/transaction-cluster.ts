import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { expect } from 'vitest';
import { eventually, type KafkaCluster } from '../support/kafka/cluster.js';
import { eagerOptions } from '../support/transactions/workload.mjs';

// Helpers for the tests of transactions on three nodes.

export const transactionOptions = [
  ...eagerOptions,
  ...['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'],
];

export const bootstrapOf = (cluster: KafkaCluster) => cluster.processes.kafkaAddresses.join(',');

export async function transactionCoordinatorOf(cluster: KafkaCluster, transactionalId: string): Promise<number> {
  let nodeId = -1;
  await eventually(async () => {
    const { coordinators } = await cluster.request(1, findCoordinator, { keyType: 1, coordinatorKeys: [transactionalId] });
    nodeId = coordinators[0]?.nodeId ?? -1;
    expect(nodeId).toBeGreaterThan(0);
  });
  return nodeId;
}

/** Kills a node with SIGKILL, runs `meanwhile`, and restarts the node. Resolves once all replicas are in sync again. */
export async function crashNode(cluster: KafkaCluster, nodeId: number, meanwhile: () => Promise<unknown>): Promise<void> {
  await cluster.kill(nodeId);
  try {
    await meanwhile();
  } finally {
    await cluster.restart(nodeId);
  }
  await eventually(async () => {
    const { topics } = await cluster.request(nodeId, metadata, { topics: null, allowAutoTopicCreation: false });
    const partitions = topics.flatMap((topic) => topic.partitions);
    expect(partitions.filter(({ isrNodes, replicaNodes }) => isrNodes.length < replicaNodes.length)).toEqual([]);
  });
}
