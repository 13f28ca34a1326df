// The messages of a service's thread. It has one port to the cluster thread, and one to each gateway.

import type { MessagePort } from 'node:worker_threads';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import type { Collected } from '@millrace/common/metrics/registry';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { StaticViewInfo, ViewChange } from '../../cluster/view.js';
import type { HttpResponse } from '../../gateway/http/message.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import type { JobRuns, RunPermit } from '../../model/schedule.js';
import type { ServiceCall, ServiceName } from '../../model/services.js';
import type { SharedTableMemory } from '../../rpc/ring/shared-table.js';
import type { ServiceLogLevel } from '../../services/service.js';
import type { SharedTime } from '../clock.js';

/** The thread's `workerData`. Afterwards the cluster thread sends only `ServiceViewChange`s. */
export interface ServiceStart {
  readonly name: ServiceName;
  readonly config: BrokerConfig;
  readonly time: SharedTime;
  readonly facts: StaticViewInfo;
  readonly view: ViewChange;
  readonly metricsBuffer: MetricsBuffer;
  readonly gateways: readonly MessagePort[];
  /** Only the tier service has a port to each shard (tier-channel.ts). */
  readonly shards: readonly MessagePort[];
  /** The deleted topics that the cluster's metadata still remembers. */
  readonly deletedTopics: Set<TopicId>;
  readonly mirrorTimes: SharedTableMemory;
}

/** A topic can leave the view and return, so `deleted` says which of the removed ones are gone for good. */
export interface ServiceViewChange extends ViewChange {
  readonly deleted: readonly TopicId[];
}

/** The only message to the cluster thread. */
export interface ServiceLogLine {
  readonly level: ServiceLogLevel;
  readonly fields: object;
  readonly text: string;
}

export interface RestRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
}

/** The methods that a gateway can call on a service's thread. */
export interface ServiceThread {
  /** Calls a method of the service once it has started. An exception becomes a failure. */
  handle(method: string, args: readonly unknown[]): Promise<Result<unknown, Failure>>;
}

/** The methods that a service can call on a gateway. */
export interface GatewayForServices extends Pick<ClusterCommands, 'createServiceTopic'> {
  serve(request: RestRequest): Promise<HttpResponse>;
  callService(nodeId: number, call: ServiceCall): Promise<Result<unknown, Failure>>;
  /** Serves the WebSocket protocol on the port. */
  accept(port: MessagePort): void;
  publishMetrics(collected: readonly Collected[]): void;
  permitRuns(runs: JobRuns): RunPermit;
}
