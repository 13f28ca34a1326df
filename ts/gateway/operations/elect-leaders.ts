import { failed } from '@millrace/common/result';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { LeaderElectionRequest } from '../../model/cluster.js';
import type { Access } from '../authorization/access.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import type { Operations } from './operations.js';

/** The request may be forwarded to the controller, so its size is bounded here. */
const partitionsMax = 10_000;

export async function electLeaders(
  { commands }: Operations,
  access: Access,
  request: LeaderElectionRequest,
): ReturnType<ClusterCommands['electLeaders']> {
  if ((request.partitions?.length ?? 0) <= partitionsMax) return auditedCommands(commands, access).electLeaders(request);
  const message = `an election request may name at most ${partitionsMax} partitions; name none to include all`;
  return failed({ error: 'limit-exceeded', message });
}
