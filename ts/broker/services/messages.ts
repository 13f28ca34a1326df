// The messages of a service's thread. It has one port to the cluster thread, and one to each gateway.

import type { MessagePort } from 'node:worker_threads';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import type { Collected } from '@millrace/common/metrics/registry';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { StaticViewInfo, ViewChange } from '../../cluster/view.js';
import type { HttpResponse } from '../../gateway/http/message.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import type { ServiceName } from '../../model/services.js';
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
  /** Only the tier service has a port to each shard (tier-link.ts). */
  readonly shards: readonly MessagePort[];
  /** Every topic that the cluster has ever deleted. */
  readonly deletedTopics: Set<TopicId>;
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

export type GatewayToService =
  | { readonly kind: 'call'; readonly id: number; readonly method: string; readonly args: readonly unknown[] }
  | { readonly kind: 'rest-response'; readonly id: number; readonly response: HttpResponse }
  | { readonly kind: 'topic-created'; readonly id: number; readonly failure: Failure | undefined };

export type ServiceToGateway =
  | { readonly kind: 'call-result'; readonly id: number; readonly result: Result<unknown, Failure> }
  | { readonly kind: 'rest-request'; readonly id: number; readonly request: RestRequest }
  | { readonly kind: 'create-topic'; readonly id: number; readonly name: string }
  | { readonly kind: 'connect'; readonly port: MessagePort }
  | { readonly kind: 'metrics'; readonly collected: readonly Collected[] };
