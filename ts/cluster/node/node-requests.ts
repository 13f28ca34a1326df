// The requests that any node answers, as opposed to those for the controller.

import type { Clock } from '@millrace/common/clock';
import { failed } from '@millrace/common/result';
import { isTopicId, type PartitionName } from '@millrace/protocol/ids';
import type { ReplicaLogEnd } from '../../model/replication.js';
import { isCount, isText, listOf, optional, shape } from '../../rpc/peer/json.js';
import type { Balancing } from '../balance/balancing.js';
import type { ControllerClient } from '../controller/client.js';
import type { Controller, ControllerResponse } from '../controller/controller.js';
import { controllerRequestOf, isPartitionNames } from '../controller/requests.js';
import type { Link } from '../quorum/link.js';
import type { ControlLinks } from '../quorum/links.js';
import { isRecoveryRequest, type QuorumRecovery, type RecoveryRequest } from '../quorum/recovery.js';
import type { ClusterTime } from './cluster-time.js';
import type { Publications } from './publications.js';
import { withDeadline } from './with-deadline.js';

export interface RequestServerPorts {
  readonly links: ControlLinks;
  readonly clock: Clock;
  readonly controller: Controller;
  readonly client: ControllerClient;
  readonly publications: Publications;
  readonly balancing: Balancing;
  readonly recovery: QuorumRecovery;
  readonly time: ClusterTime | undefined;
  logEnds(names: readonly PartitionName[], done: (ends: readonly ReplicaLogEnd[]) => void): void;
  readonly isDiskSlow: (() => boolean) | undefined;
  readonly onRepairRequest: ((body: unknown, respond: (body: unknown) => void) => void) | undefined;
}

/** How long a command waits for the other nodes. One that is slower will not be fenced for another two seconds. */
const publishWaitMs = 1000;

const isJoinRequest = shape({ memberId: isCount });
const isPublishedRequest = shape({ index: isCount });
const epochEnd = { leaderEpoch: Number.isSafeInteger, end: isCount };
const isLogEnds = listOf(
  shape({
    topicId: (id) => isText(id) && isTopicId(id),
    partition: isCount,
    ...epochEnd,
    earlierEpochs: optional(listOf(shape(epochEnd))),
    hadHoles: optional((value) => typeof value === 'boolean'),
  }),
);

/** Handles a request from another node. */
export function serveRequest(
  ports: RequestServerPorts,
  link: Link,
  name: string,
  body: unknown,
  respond: (body: unknown) => void,
): void {
  const { nodeId, runId } = link.peer;
  if (name === 'join' && isJoinRequest(body)) {
    // The joiner may know only this node's address, so this node asks the controller on its behalf.
    ports.client.call('admit', { nodeId, runId, memberId: (body as { memberId: number }).memberId }, respond);
  } else if (name === 'recover' && isRecoveryRequest(body)) {
    respond(ports.recovery.respond(body as RecoveryRequest));
  } else if (!ports.links.isToMember(link)) {
    link.close('it sent a request before it was a member');
  } else if (name === 'published' && isPublishedRequest(body)) {
    const done = withDeadline(ports.clock, publishWaitMs, () => respond({}));
    ports.publications.wait((body as { index: number }).index, undefined, done);
  } else if (name === 'time' && ports.time !== undefined) {
    respond(ports.time.tell());
  } else if (name === 'logEnds' && isPartitionNames(body)) {
    ports.logEnds(body as readonly PartitionName[], respond);
  } else if (name === 'disk') {
    respond({ isSlow: ports.isDiskSlow?.() === true });
  } else if (name === 'repair' && ports.onRepairRequest !== undefined) {
    ports.onRepairRequest(body, respond);
  } else if (!ports.balancing.serve(name, body, respond)) {
    const request = controllerRequestOf(name, body);
    if (request === undefined) respond(malformed(name));
    else ports.controller.handle(request, respond);
  }
}

function malformed(name: string): ControllerResponse {
  const message = `the controller cannot read the request ${JSON.stringify(name.slice(0, 64))}; it may run an older release`;
  return { result: failed({ error: 'malformed', message }), index: 0 };
}

/**
 * Calls back once every connected member has published the entry at `index`, or after a second. A client that has created
 * a topic through one node can then use it through any other.
 */
export function awaitOtherNodes(links: ControlLinks, clock: Clock, index: number, done: () => void): void {
  const waiting = new Set(links.toMembers);
  if (waiting.size === 0) {
    done();
    return;
  }
  const finish = withDeadline(clock, publishWaitMs, done);
  for (const link of [...waiting]) {
    const onResponse = () => waiting.delete(link) && waiting.size === 0 && finish();
    if (!link.request('published', { index }, onResponse)) onResponse();
  }
}

/** Asks another node where its replicas of these partitions end. The result is `undefined` if it does not say. */
export function requestLogEnds(
  link: Link | undefined,
  names: readonly PartitionName[],
  done: (ends: readonly ReplicaLogEnd[] | undefined) => void,
): void {
  const isSent = link?.request('logEnds', names, (body) =>
    done(isLogEnds(body) ? (body as readonly ReplicaLogEnd[]) : undefined),
  );
  if (isSent !== true) done(undefined);
}
