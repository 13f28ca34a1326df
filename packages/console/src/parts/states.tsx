// Components that show the state of partitions and groups.

import type { PartitionHealth, PartitionStatus } from '@millrace/protocol/admin/cluster-status';

const healthStates: Readonly<Record<PartitionHealth, readonly [text: string, kind: string]>> = {
  healthy: ['Healthy', 'connected'],
  'under-replicated': ['Under-replicated', 'warning'],
  'under-min-isr': ['Below minimum ISR', 'bad'],
  offline: ['Offline', 'bad'],
};

export function HealthState({ health }: { readonly health: PartitionHealth }) {
  const [text, kind] = healthStates[health];
  return <span class={`state ${kind}`}>{text}</span>;
}

export const replicationHeadings = ['Health', 'Leader', 'Replicas', 'In sync'] as const;

/** The table cells under `replicationHeadings`. */
export function ReplicationCells({ status }: { readonly status: PartitionStatus }) {
  const { health, leaderId, replicas, inSyncReplicas } = status;
  return (
    <>
      <td>
        <HealthState health={health} />
      </td>
      <td>{leaderId === 0 ? '–' : leaderId}</td>
      <td>{replicas.join(', ')}</td>
      <td>{replicas.filter((nodeId) => inSyncReplicas.includes(nodeId)).join(', ') || '–'}</td>
    </>
  );
}
