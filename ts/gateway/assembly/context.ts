import { stackOfContained } from '@millrace/common/assert';
import { createMetricsBuffer, type MetricsBuffer } from '@millrace/common/metrics/buffer';
import type { MetricsRegistry } from '@millrace/common/metrics/registry';
import { Semaphore } from '@millrace/common/semaphore';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { GroupCoordinator } from '../../model/groups/group-ports.js';
import type { HttpLibrary } from '../../model/http-library.js';
import type {
  ClusterWatch,
  ConnectionLimiter,
  CopyInto,
  DebugLog,
  NodeCommands,
  NodeView,
  RecordProcessor,
  ShardPort,
  SystemClock,
} from '../../model/ports.js';
import type { AuditLog } from '../../model/security/audit.js';
import type { ServiceCaller } from '../../model/services.js';
import type { TransactionCoordinator } from '../../model/transactions.js';
import type { KeyStore } from '../../native/keys.js';
import type { RecordViews, StaticFiles } from '../http/ports.js';
import type { KafkaSockets } from '../kafka/server.js';
import { gatewayMetricDefinitions } from '../metrics/definitions.js';
import { GatewayMetrics } from '../metrics/metrics.js';
import type { ShardHost } from '../partitions/remote-calls.js';
import type { ProxyClientPorts } from '../proxy/client.js';
import { Deadlines } from '../requests/deadlines.js';
import type { SchedulerPorts } from '../requests/scheduler.js';
import type { GatewaySettings } from '../settings.js';
import type { WebSocketSockets } from '../websocket/native/server.js';

/** What the hosting thread provides to a gateway. */
export interface GatewayPorts extends Pick<ProxyClientPorts, 'gateway' | 'shardOf' | 'peerTls'> {
  /** Indexed by the shard number in a partition's route. */
  readonly shards: readonly ShardPort[];
  /** Group coordinators, indexed by shard number. */
  readonly coordinators: readonly GroupCoordinator[];
  /** Indexed by shard number. */
  readonly transactionCoordinators: readonly TransactionCoordinator[];
  /** The share partitions of other threads, indexed by shard number. This thread's own entry is ignored. */
  readonly shardHosts: readonly ShardHost[];
  /** The store of this thread's shard. */
  readonly keyStore: KeyStore;
  readonly commands: ClusterCommands;
  readonly nodeCommands: NodeCommands;
  readonly services?: ServiceCaller;
  readonly log: DebugLog;
  /** Receives the security events if there is no audit topic. By default they are discarded. */
  readonly audit?: AuditLog;
  readonly cluster: ClusterWatch;
  readonly node: NodeView;
  readonly clock: SystemClock;
  readonly nextIteration: SchedulerPorts['nextIteration'];
  readonly copy: CopyInto;
  readonly recordWork: RecordProcessor;
  readonly connectionLimiter: ConnectionLimiter;
  readonly records: RecordViews;
  readonly files: StaticFiles;
  /** The node-wide registry. The gateway adds its own metrics to it and serves /metrics from it. */
  readonly metrics: MetricsRegistry;
  readonly metricsBuffer?: MetricsBuffer;
  /** Sockets for Kafka clients. The caller must tick the gateway's `kafkaServer`. */
  readonly kafka: KafkaSockets;
  /** Sockets for WebSocket and HTTP clients. The caller must tick the gateway's `web.server`. */
  readonly webSockets: WebSocketSockets;
  /** uWebSockets.js. If `undefined`, node:http serves HTTP. */
  readonly library: HttpLibrary | undefined;
  /** Called on an internal error. The process must exit, because a partly working broker is worse than a stopped one. */
  readonly onFault: (error: unknown) => void;
}

/** What every part of one gateway is built from. */
export interface GatewayContext {
  readonly settings: GatewaySettings;
  readonly ports: GatewayPorts;
  readonly metrics: GatewayMetrics;
  readonly deadlines: Deadlines;
  /** Memory budget for Kafka fetch data, held from the read until the socket accepts it. */
  readonly fetchMemory: Semaphore;
  /** Reports an exception in work that belongs to no client connection. */
  readonly onException: (fields: object, error: unknown) => void;
}

export function createContext(settings: GatewaySettings, ports: GatewayPorts): GatewayContext {
  const metricsBuffer = ports.metricsBuffer ?? createMetricsBuffer(gatewayMetricDefinitions);
  ports.metrics.add(metricsBuffer);
  const metrics = new GatewayMetrics(metricsBuffer);
  const onException = (fields: object, error: unknown) => {
    ports.log.error?.(
      { ...fields, error: stackOfContained(error) },
      'a share partition or a call from another node failed because of a bug',
    );
    metrics.each.exceptions.add();
  };
  const fetchMemory = new Semaphore(settings.fetchMemoryMax);
  return { settings, ports, metrics, deadlines: new Deadlines(ports.clock), fetchMemory, onException };
}

/** The ports that both ends of a proxy connection need. */
export function proxyPortsOf({ settings, ports, metrics, deadlines }: GatewayContext) {
  const { clock, copy, log, kafka } = ports;
  const forwarding = { ...kafka.fastPath, native: kafka.fastPath.native.binding, wake: kafka.wake };
  return { clock, copy, log, forwarding, deadlines, count: metrics.proxy, timeouts: settings.timeouts };
}
