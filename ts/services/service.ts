// The contract between a node and its services. A service is a feature that runs on its own worker thread, such as the schema
// registry. The node calls its `StartService` with a `ServiceContext`, and gateways then call the methods of the returned object.
// The service acts as a super user, so a route must authorize its caller first. docs/internals/services.md explains how to add
// one.

import type { Client } from '@millrace/client';
import type { Clock } from '@millrace/common/clock';
import type { MetricsWriter } from '@millrace/common/metrics/buffer';
import type { Collected } from '@millrace/common/metrics/registry';
import type { PartitionName } from '@millrace/protocol/ids';
import type { BrokerConfig } from '../model/config/broker-config.js';
import type { DynamicSettingName } from '../model/config/node-configs.js';
import type { ClusterView, ClusterWatch } from '../model/ports.js';
import type { JobRuns, RunPermit } from '../model/schedule.js';
import type { ServiceName } from '../model/services.js';

export type ServiceLogLevel = 'debug' | 'info' | 'warn' | 'error';
export type ServiceLog = Readonly<Record<ServiceLogLevel, (fields: object, text: string) => void>>;

/** The cluster's nodes and topics, as this node knows them. */
export interface ServiceCluster extends Pick<ClusterWatch, 'onChange'> {
  readonly view: Omit<ClusterView, 'security' | 'groupConfigs' | 'groupConfigOf'>;
}

export interface ServiceContext {
  /** Connected in-process to this node, as a super user that no quota applies to. It reaches other nodes through the proxy. */
  readonly client: Client;
  /** Calls this node's REST API as the same user. Of a full URL, only the path and the query are used. */
  fetch(path: string | URL, init?: RequestInit): Promise<Response>;
  readonly cluster: ServiceCluster;
  /** The settings that the node was started with. */
  readonly config: BrokerConfig;
  /** The current value of a setting that can change at run time. */
  setting<Name extends DynamicSettingName>(name: Name): BrokerConfig[Name];
  readonly clock: Clock;
  readonly log: ServiceLog;
  /** Writes the metrics that the service's entry in ts/broker/services/supervisor.ts declares. */
  readonly metrics: MetricsWriter;
  /** Replaces the service's series whose labels are not known in advance, such as one per topic. */
  publishMetrics(collected: readonly Collected[]): void;
  /** Creates a service topic, unless it exists. `StateTopic` does this before its first write. */
  createServiceTopic(name: string): Promise<void>;
  /**
   * Returns the methods of a service of this node, or of the backup service or scheduler of another node. A failed call throws a
   * `MillraceError`.
   */
  serviceOn<Api>(nodeId: number, service: ServiceName): Api;
  /** Authorizes and charges the runs of repeating jobs, as writes of their author to this node. */
  permitRuns(runs: JobRuns): Promise<RunPermit>;
  /** Tells the node's tables and streams that a mirror's partition has every write of its source from before a monotonic time. */
  markCopied(partition: PartitionName, atMs: number): void;
  /** Ends this thread. The node logs the reason and starts the service again. */
  restart(reason: string): void;
}

/**
 * Starts a service and returns the object whose methods gateways call. A method rejects a request by throwing a
 * `MillraceError`. There is no stop hook: the thread is ended without notice, as in a crash, which it must survive anyway.
 */
export type StartService = (context: ServiceContext) => object | Promise<object>;
