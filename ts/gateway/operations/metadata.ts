// Two reads of the cluster's metadata: `findTopics` for the WebSocket metadata request, and `describeCluster` for the admin API.

import { ok, type Result } from '@millrace/common/result';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import type { Failure } from '@millrace/protocol/errors';
import { noNode, type QuorumDescription } from '../../model/cluster.js';
import { clusterStatus } from '../../model/cluster-health.js';
import type { TopicRoute } from '../../model/ports.js';
import type { Routing } from '../partitions/routing.js';
import type { MissingTopics } from './missing-topics.js';
import type { Operations } from './operations.js';

/**
 * Returns the requested topics that exist, or all topics if none is named. Missing topics are created first if the request
 * asks for that and the node allows it.
 */
export function findTopics(
  routing: Routing,
  missing: MissingTopics,
  request: { readonly topics: readonly string[]; readonly createsMissing: boolean },
  done: (result: Result<readonly TopicRoute[], Failure>) => void,
): void {
  const names = [...new Set(request.topics)];
  const finish = () => {
    const named = names.flatMap((name) => routing.topic(name) ?? []);
    done(ok(names.length === 0 ? [...routing.view.topics()] : named));
  };

  let waiting = 1;
  let failure: Failure | undefined;
  const completeOne = (error: Failure | undefined) => {
    // A topic that may not be auto-created is omitted, like any other that does not exist.
    if (error !== undefined && error.error !== 'unknown-topic') failure ??= error;
    waiting -= 1;
    if (waiting > 0) return;
    if (failure === undefined) finish();
    else done({ ok: false, error: failure });
  };
  for (const name of names) {
    if (!request.createsMissing || !missing.isMissing(name)) continue;
    waiting += 1;
    const rejection = missing.ensure(name, completeOne);
    if (rejection !== undefined) completeOne(rejection);
  }
  completeOne(undefined);
}

/** The status matters most when the controller is in trouble, so it does not wait for the controller longer than this. */
const quorumWaitMs = 1_000;

export async function describeCluster(operations: Operations): Promise<ClusterStatus> {
  const { routing } = operations;
  const quorum = routing.view.controllerId === noNode ? undefined : await askController(operations);
  return clusterStatus(routing.view, quorum);
}

function askController({ commands, clock }: Operations): Promise<QuorumDescription | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(quorumWaitMs, () => resolve(undefined));
    commands
      .describeQuorum()
      .then((result) => resolve(result.ok ? result.value : undefined), reject)
      .finally(cancel);
  });
}
