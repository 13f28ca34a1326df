import { parseAddress } from '@millrace/common/quantities';
import { Semaphore } from '@millrace/common/semaphore';
import { kafkaAnonymous } from '@millrace/protocol/security/principal';
import type { KafkaListener } from '../../../ts/broker/kafka-listener.js';
import { KafkaFastPath } from '../../../ts/gateway/kafka/fast-path.js';
import { KafkaServer as Server } from '../../../ts/gateway/kafka/server.js';
import type { Operations } from '../../../ts/gateway/operations/operations.js';
import { quietScheduler } from '../gateway/quiet-scheduler.js';
import { KafkaHarness } from './harness.js';

const none = () => undefined;

/** Test fixture: a node's components on one thread, with real sockets, a SASL listener and the fast path. */
export class SecuredListener {
  readonly address: string;
  /** The logged reasons for closed connections. */
  readonly reasons: string[] = [];
  readonly #harness: KafkaHarness;
  readonly #kafka: KafkaListener;
  readonly #server: Server;

  private constructor(harness: KafkaHarness, advertised: string | undefined) {
    const { settings, clock, watch, kafka } = harness.thread;
    const { kafka: kafkaSettings, limits, stallMsMin } = settings;
    this.#harness = harness;
    this.#kafka = kafka;
    const listening = this.#kafka.listen();
    if (!listening.ok) throw new Error(listening.error);
    this.address = listening.value[0] ?? '';
    const advertisedAddress = parseAddress(advertised ?? this.address);
    if (advertisedAddress === undefined) throw new Error(`${advertised} is not a valid address`);
    const noMetrics = { countRejected: () => undefined };
    const { batchSizeMax } = limits;
    const fastPath = new KafkaFastPath({
      ...kafka.fastPath,
      ...noMetrics,
      cluster: watch,
      batchSizeMax,
      followerReads: harness.operations.followerReads,
      authorizer: harness.operations.authorizer,
      quotaEnforcer: harness.operations.quotaEnforcer,
      wake: this.#kafka.wake,
    });
    fastPath.native.binding.setAcceptsWrites(true);
    this.#server = new Server({
      scheduler: quietScheduler({ cluster: watch, clock }),
      ...kafkaSettings,
      net: this.#kafka.net,
      wake: this.#kafka.wake,
      fastPath,
      operations: harness.operations,
      cluster: watch,
      listeners: [{ protocol: 'SASL_PLAINTEXT', advertised: advertisedAddress }],
      login: settings.login,
      fetchMemory: new Semaphore(8 << 20),
      stallMsMin,
      clock,
      log: { debug: none, info: ({ reason }) => this.reasons.push(String(reason)) },
      count: { opened: none, rejected: none, closed: none, request: none },
    });
    this.#kafka.serve(this.#server);
  }

  /** `passwords` is keyed by user name. `advertised` overrides the address that clients are told to connect to. */
  static async open(
    data: string,
    passwords: Readonly<Record<string, string>>,
    advertised?: string,
    options: Readonly<Record<string, string>> = {},
  ): Promise<SecuredListener> {
    const harness = await KafkaHarness.open(data, { shards: '1', kafka: '127.0.0.1:0', ...options });
    const requester = { principal: kafkaAnonymous('127.0.0.1'), protocol: 'kafka', request: 'test' } as const;
    for (const [name, password] of Object.entries(passwords)) {
      const created = await harness.operations.users.create(requester, name, password);
      if (!created.ok) throw new Error(created.error.error);
    }
    return new SecuredListener(harness, advertised);
  }

  get operations(): Operations {
    return this.#harness.operations;
  }

  /** The number of requests handled on the fast path. */
  get fastPathCount(): number {
    return this.#server.fastPath.native.binding.counters().requests;
  }

  close(): void {
    this.#kafka.close();
    this.#server.close();
    this.#harness.close();
  }
}
