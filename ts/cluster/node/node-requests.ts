// The requests that any node answers, as opposed to those for the controller.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import { logLevels } from '../../model/config/log-level.js';
import type { LocalSettings } from '../../model/config/node-settings.js';
import { type LogLookup, type LookupResult, lookupsPerRequestMax } from '../../model/log-lookup.js';
import type { NodeSetting } from '../../model/ports.js';
import type { ReplicaLogEnd } from '../../model/replication.js';
import type { ServiceCall } from '../../model/services.js';
import {
  anything,
  array,
  boolean,
  count,
  failure,
  integer,
  matches,
  object,
  oneOf,
  optional,
  partitionName,
  result,
  text,
  typed,
  union,
} from '../../rpc/schema.js';
import { type Balancing, rebalanceStatusCall } from '../balance/balancing.js';
import { usageCall } from '../balance/usage-collector.js';
import type { ControllerClient } from '../controller/client.js';
import type { Controller, ControllerResponse } from '../controller/controller.js';
import { linksCall } from '../controller/link-monitor.js';
import { controllerRequestOf } from '../controller/requests.js';
import { joinCall } from '../quorum/bootstrap.js';
import type { ControlLink, NodeCall } from '../quorum/link.js';
import type { ControlLinks } from '../quorum/links.js';
import { type QuorumRecovery, recoverCall } from '../quorum/recovery.js';
import { diskCall } from '../quorum/voter-disks.js';
import { type Witness, witnessCall } from '../quorum/witness.js';
import { type ClusterTime, timeCall } from './cluster-time.js';
import type { Publications } from './publications.js';
import { withDeadline } from './with-deadline.js';

/** The parts of the node outside the control plane that answer other nodes. */
export interface NodeHandlers {
  /** Serves the lookups of `ControlPlane.lookUp`, for this node or another. */
  readonly lookUp?: (lookups: readonly LogLookup[], done: (results: readonly LookupResult[]) => void) => void;
  /**
   * Whether this node's disk is close to a stall. A node whose own disk has stalled asks the voters this, and gives up its
   * partitions only if most of their disks work.
   */
  readonly isDiskSlow?: () => boolean;
  /** What this node tells another that asks for its settings. */
  readonly localSettings?: () => LocalSettings;
  /** Receives what another node sends with `ControlPlane.callService`. */
  readonly onServiceCall?: (call: ServiceCall, respond: (result: Result<unknown, Failure>) => void) => void;
  /** These three answer what another node sends with `ControlPlane.ask`. */
  readonly onRepairRequest?: (body: unknown, respond: (body: unknown) => void) => void;
  readonly checkHealth?: () => unknown;
  readonly history?: { respond(query: unknown): Promise<unknown> };
}

export interface RequestServerPorts {
  readonly links: ControlLinks;
  readonly clock: Clock;
  readonly controller: Controller;
  readonly client: ControllerClient;
  readonly publications: Publications;
  readonly balancing: Balancing;
  readonly recovery: QuorumRecovery;
  readonly witness: Witness;
  readonly time: ClusterTime | undefined;
  logEnds(names: readonly PartitionName[], done: (ends: readonly ReplicaLogEnd[]) => void): void;
  readonly handlers: NodeHandlers;
}

/**
 * How long a committed command waits for the other nodes to apply it. It does not wait for a slower node to be fenced, which
 * would take another two seconds.
 */
const publishWaitMs = 1000;

/** Carries the requests of ts/broker/repair/peer-requests.ts, which has their schemas. */
export const repairCall = { name: 'repair', request: anything, response: anything };

/** ts/broker/health/verdict.ts has the schema of the response. */
export const healthCall = { name: 'health', request: anything, response: anything };
/** Carries the queries of ts/broker/history/reports.ts, which has their schemas. */
export const historyCall = { name: 'history', request: anything, response: anything };

export const serviceCall = {
  name: 'service',
  request: typed<ServiceCall>({ service: oneOf('backup', 'scheduler'), method: text, args: array(anything) }),
  response: result(anything, failure),
};

const publishedCall = { name: 'published', request: object({ index: count }), response: anything };

const epochEnd = { leaderEpoch: integer, end: count };
const logEnd = typed<ReplicaLogEnd>({
  ...partitionName,
  ...epochEnd,
  earlierEpochs: array(typed(epochEnd)),
  hadHoles: boolean,
});
export const logEndsCall = { name: 'logEnds', request: array(object(partitionName)), response: array(logEnd) };

const setting = typed<NodeSetting>({
  name: text,
  aliasOf: optional(text),
  type: oneOf('boolean', 'int', 'long', 'double', 'string', 'list'),
  documentation: text,
  given: optional(text),
  builtIn: optional(text),
});
const settingsCall = {
  name: 'settings',
  request: object({}),
  response: typed<LocalSettings>({ settings: array(setting), logLevel: oneOf(...logLevels) }),
};
const settingsWaitMs = 2000;

export const lookupCall = {
  name: 'lookUp',
  request: array(
    typed<LogLookup>({ ...partitionName, offset: optional(count), isStart: optional(boolean) }),
    lookupsPerRequestMax,
  ),
  response: array(union(integer, oneOf(null))),
};

/** Every call that `serveRequest` handles itself. tools/stable-surface.ts guards their schemas against incompatible changes. */
export const nodeCalls = [
  joinCall,
  recoverCall,
  publishedCall,
  logEndsCall,
  diskCall,
  linksCall,
  witnessCall,
  settingsCall,
  usageCall,
  rebalanceStatusCall,
  timeCall,
  lookupCall,
  historyCall,
  healthCall,
  serviceCall,
  repairCall,
];

/** Sends the response. An empty one means that this node cannot serve the request at present. */
type Respond<R> = (response: R | Record<string, never> | undefined) => void;

/** Handles a request from another node. */
export function serveRequest(
  ports: RequestServerPorts,
  link: ControlLink,
  name: string,
  body: unknown,
  respond: (body: unknown) => void,
): void {
  const { client, balancing, time, handlers } = ports;
  const { lookUp, onRepairRequest, onServiceCall, history } = handlers;
  const serves = <Q, R>(call: NodeCall<Q, R>, handle: (request: Q, done: Respond<R>) => void) => {
    if (name !== call.name || !matches(call.request, body)) return false;
    handle(body, respond);
    return true;
  };
  const { nodeId, runId } = link.peer;
  // The joiner may know only this node's address, so this node asks the controller on its behalf.
  if (serves(joinCall, ({ memberId }, done) => client.call('admit', { nodeId, runId, memberId }, done))) return;
  if (serves(recoverCall, (request, done) => done(ports.recovery.respond(request)))) return;
  if (!ports.links.isToMember(link)) {
    link.close('it sent a request before it was a member');
    return;
  }
  const isServed =
    serves(publishedCall, ({ index }, done) =>
      ports.publications.wait(
        index,
        undefined,
        withDeadline(ports.clock, publishWaitMs, () => done({})),
      ),
    ) ||
    serves(logEndsCall, ports.logEnds) ||
    serves(diskCall, (_, done) => done({ isSlow: handlers.isDiskSlow?.() === true })) ||
    serves(linksCall, (_, done) => done(ports.links.report)) ||
    serves(witnessCall, (request, done) => done(ports.witness.vouchesFor(link.peer, request))) ||
    serves(settingsCall, (_, done) => done(handlers.localSettings?.())) ||
    serves(healthCall, (_, done) => done(handlers.checkHealth?.())) ||
    serves(usageCall, ({ detail }, done) => balancing.usage.report(detail, done)) ||
    serves(rebalanceStatusCall, (_, done) => done(balancing.status)) ||
    (time !== undefined && serves(timeCall, (_, done) => done(time.tell()))) ||
    (lookUp !== undefined && serves(lookupCall, lookUp)) ||
    (history !== undefined && serves(historyCall, (query, done) => void history.respond(query).then(done))) ||
    (onServiceCall !== undefined && serves(serviceCall, onServiceCall)) ||
    (onRepairRequest !== undefined && serves(repairCall, onRepairRequest));
  if (isServed) return;
  const request = controllerRequestOf(name, body);
  if (request === undefined) respond(malformed(name));
  else ports.controller.handle(request, respond);
}

function malformed(name: string): ControllerResponse {
  const message = `the controller cannot read the request ${JSON.stringify(name.slice(0, 64))}`;
  return { result: failed({ error: 'malformed', message }), index: 0, quorumEpoch: 0 };
}

/**
 * Calls back once every connected member has published the entry at `index`, or after a second. A client that has created
 * a topic through one node can then use it through any other.
 */
export function awaitOtherNodes(links: ControlLinks, index: number, done: () => void): void {
  links.askMembers(publishedCall, { index }, publishWaitMs, () => done());
}

export function requestSettings(links: ControlLinks, clock: Clock, nodeId: number): Promise<Result<LocalSettings, Failure>> {
  return new Promise((resolve) => {
    const message = `node ${nodeId} did not report its settings; it may be down`;
    const giveUp = withDeadline(clock, settingsWaitMs, () => resolve(failed({ error: 'timed-out', message })));
    links.request(nodeId, settingsCall, {}, (settings) => {
      if (settings !== undefined) resolve(ok(settings));
      giveUp();
    });
  });
}
