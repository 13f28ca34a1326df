import { slicesOf } from '@millrace/common/slices';
import type { ExportedMetadata } from '@millrace/protocol/admin/backup';
import type { QuotaEntity } from '@millrace/protocol/security/quotas';
import { type ClusterClient, hasCode } from '../cluster-client.js';
import type { Job } from '../job.js';

const itemsPerRequestMax = 400;

/** Adds the users, ACLs, quotas and group configs of a backup. Whatever the cluster already has stays as it is. */
export async function restoreMetadata(job: Job, cluster: ClusterClient, saved: ExportedMetadata): Promise<void> {
  const present = await cluster.request<ExportedMetadata>('GET', '/metadata');
  await restoreAcls(job, cluster, saved);
  const users = missing(saved.users, present.users, ({ name }) => name);
  for (const some of slicesOf(users, itemsPerRequestMax)) await cluster.request('POST', '/users', { users: some });
  const keptNames = missing(saved.users, users, ({ name }) => name).map(({ name }) => name);
  if (keptNames.length > 0) job.notify(`these users already exist, and keep their current passwords: ${keptNames.join(', ')}`);
  for (const { groupId, configs } of missing(saved.groupConfigs, present.groupConfigs, (each) => each.groupId)) {
    await cluster.call((admin) => admin.alterGroupConfigs(groupId, configs));
  }
  for (const { entity, values } of missing(saved.quotas, present.quotas, (each) => keyOf(each.entity))) {
    await cluster.call((admin) => admin.setQuotas(entity, values));
  }
}

async function restoreAcls(job: Job, cluster: ClusterClient, { acls }: ExportedMetadata): Promise<void> {
  // Denials go first, so that a partial restore allows nothing that the backup denies.
  const ordered = acls.toSorted((a, b) => Number(b.permission === 'deny') - Number(a.permission === 'deny'));
  try {
    for (const some of slicesOf(ordered, itemsPerRequestMax)) await cluster.call((admin) => admin.createAcls(some));
  } catch (error) {
    if (!hasCode(error, 'security-disabled')) throw error;
    job.notify(`the backup's ${acls.length} ACLs were not restored, because this cluster runs without security`);
  }
}

function missing<Item>(saved: readonly Item[], present: readonly Item[], toKey: (item: Item) => string): readonly Item[] {
  const keys = new Set(present.map(toKey));
  return saved.filter((item) => !keys.has(toKey(item)));
}

const keyOf = ({ user, clientId, ip }: QuotaEntity) => JSON.stringify({ user, clientId, ip });
