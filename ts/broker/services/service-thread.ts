// Sets up the worker thread of a service. A service is a feature, such as the job scheduler, that runs on a thread of its own and
// uses its node as an ordinary client would (docs/internals/services.md). service-worker.ts, the thread's entry point, calls
// `runService`.
//
// The service gets an SDK client whose connection leads to a gateway in this process instead of a socket. A gateway is the part
// of a node that serves clients' requests. Gateways also call the service's methods, through `handle`. The parent thread receives
// the service's log lines, and sends it each change of the `view`, which is a copy of the cluster's metadata.

import type { MessagePort } from 'node:worker_threads';
import { MillraceError } from '@millrace/client';
import { Client } from '@millrace/client/internal/core/client';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import { MetricsWriter } from '@millrace/common/metrics/buffer';
import { failed, ok, type Result } from '@millrace/common/result';
import { type ErrorName, errors, type Failure } from '@millrace/protocol/errors';
import { partitionIdKey } from '@millrace/protocol/ids';
import { currentSetting } from '../../model/config/node-configs.js';
import { callMethod } from '../../model/method-proxy.js';
import { SharedTable } from '../../rpc/ring/shared-table.js';
import type { ServiceLog, ServiceLogLevel, StartService } from '../../services/service.js';
import { systemClock } from '../clock.js';
import { ViewWatch } from '../cluster-watch.js';
import { GatewayClient } from './gateway-client.js';
import type { ServiceLogLine, ServiceStart, ServiceViewChange } from './messages.js';

/** Connects a service to its node, starts it, and passes the gateways' calls to it. Runs on the service's thread. */
export function runService(thread: ServiceStart, parentPort: MessagePort, loading: Promise<StartService>): void {
  const { name, config, time, facts, view, metricsBuffer, gateways, deletedTopics } = thread;
  const logAt = (level: ServiceLogLevel) => (fields: object, text: string) =>
    parentPort.postMessage({ level, fields, text } satisfies ServiceLogLine);
  const log: ServiceLog = { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') };

  /** The clock has the node's time but the SDK's timers, because the node's timers would not keep this thread alive. */
  const clock = { ...systemClock(time), after: nodeRuntime.clock.after };

  const cluster = new ViewWatch(facts);
  cluster.apply(view);
  parentPort.on('message', (change: ServiceViewChange) => {
    for (const topicId of change.deleted) deletedTopics.add(topicId);
    cluster.apply(change);
  });

  /** Shared with the gateways. For each mirrored partition, the time up to which its source's writes have been copied. */
  const mirrorTimes = new SharedTable(thread.mirrorTimes);
  const gateway = new GatewayClient(gateways, { handle });
  const service = startService();

  async function startService(): Promise<object> {
    const options = { clientId: `millrace-${name}`, directConnections: false };
    const client = new Client('localhost', options, {
      ...nodeRuntime,
      clock,
      isInProcess: true,
      dial: (_, events) => gateway.dial(events),
    });
    const [start] = await Promise.all([loading, client.waitUntilConnected(60_000)]);
    return start({
      client,
      cluster,
      config,
      setting: (setting) => currentSetting(config, cluster.view, setting),
      clock,
      log,
      metrics: new MetricsWriter(metricsBuffer),
      fetch: (path, init) => gateway.fetch(path, init),
      publishMetrics: (collected) => gateway.publishMetrics(collected),
      createServiceTopic: (topic) => gateway.createServiceTopic(topic),
      serviceOn: (nodeId, other) => gateway.serviceOn(nodeId, other),
      permitRuns: (runs) => gateway.permitRuns(runs),
      markCopied: (partition, atMs) => void mirrorTimes.update(mirrorTimes.keyOf(partitionIdKey(partition)), () => atMs),
      restart,
    });
  }

  function restart(reason: string): never {
    log.warn({}, `restarting a service: ${reason}`);
    // On a worker thread this ends only the thread.
    process.exit(1);
  }

  /** Runs a method of the service for a gateway. A call that arrives while the service is starting waits for it. */
  async function handle(method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>> {
    const api = await service;
    try {
      return ok(await callMethod(api, method, args));
    } catch (error) {
      if (error instanceof MillraceError) return failed(failureOf(error));
      log.error({ method, err: error }, 'a service could not handle a request');
      return failed({ error: 'internal' });
    }
  }
}

/**
 * Converts an SDK error to a failure of the protocol. Errors that only the SDK raises, such as a lost connection, have no code in
 * the protocol, and get a substitute.
 */
function failureOf({ code, message, retriable }: MillraceError): Failure {
  const substitute = retriable ? 'timed-out' : 'internal';
  return { error: code in errors ? (code as ErrorName) : substitute, message };
}
