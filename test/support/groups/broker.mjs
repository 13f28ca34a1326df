// An in-process broker built from the compiled code, without sockets or worker threads. The control plane, shards,
// coordinators and gateways all run on the caller's thread. Tests pass in Kafka request frames and get response frames back.

const dist = new URL('../../../dist/', import.meta.url).href;
const { ControlPlane } = await import(`${dist}cluster/control-plane.js`);
const { singleNodeEvents, singleNodeOptions } = await import(`${dist}cluster/single-node.fixture.js`);
const { DataThread } = await import(`${dist}broker/threads/data-thread.js`);
const { systemClock } = await import(`${dist}broker/clock.js`);
const { coordinatorSettings, offsetsTopicSettings } = await import(`${dist}broker/config/group-settings.js`);
const { transactionSettings } = await import(`${dist}broker/config/transaction-settings.js`);
const { ThreadChannel } = await import(`${dist}rpc/thread-channel.js`);
const { gatewaySettings } = await import(`${dist}broker/config/gateway-settings.js`);
const { planMemory } = await import(`${dist}broker/config/memory.js`);
const { wire } = await import(`${dist}broker/threads/wiring.js`);
const { anonymousIdentity } = await import(`${dist}gateway/kafka/authentication.js`);
const { VisibleAssignment } = await import(`${dist}gateway/authorization/visible-assignment.js`);
const { decodeFrame, dispatch } = await import(`${dist}gateway/kafka/dispatch.js`);
const { handlers } = await import(`${dist}gateway/kafka/apis/index.js`);
const { ProducerSequenceGuard } = await import(`${dist}gateway/partitions/sequence-guard.js`);
const { layoutOf } = await import('@millrace/common/metrics/definitions');
const { readBrokerConfig } = await import(`${dist}model/config/broker-config-reader.js`);
const { groupConfigSettingsOf } = await import(`${dist}model/config/group-config.js`);
const { topicDefaultsOf } = await import(`${dist}model/config/topic-defaults.js`);
const { createConnectionLimiter } = await import(`${dist}native/connection-limiter.js`);
const { DataDirectory } = await import(`${dist}native/log.js`);

/**
 * @typedef {object} BrokerOptions
 * @property {number} [shards]
 * @property {Readonly<Record<string, string>>} [options] options of `millrace start`, without the leading dashes
 */

export class Broker {
  /**
   * Problems reported by the coordinators.
   * @type {string[]}
   */
  problems = [];
  /** @type {any} */
  controlPlane;
  #directory;
  /** @type {any[]} */
  #threads = [];
  /** @type {any[]} */
  #channels = [];
  /** @type {import('node:worker_threads').MessagePort[]} */
  #ports = [];
  #doorbells;
  #metricsBuffers;

  /** @param {string} data @param {BrokerOptions} options */
  static async start(data, options = {}) {
    const broker = new Broker(data, options);
    await broker.#ready;
    return broker;
  }

  /** @type {Promise<void>} */
  #ready;

  /** @param {string} data @param {BrokerOptions} options */
  constructor(data, { shards = 1, options = {} }) {
    const read = readBrokerConfig({ options: { 'group.initial.rebalance.delay.ms': '0', journal: '8MiB', ...options, data } });
    if (!read.ok) throw new Error(read.error);
    const config = read.value;
    const topicDefaults = topicDefaultsOf(config);
    const clock = systemClock();
    const opened = DataDirectory.open({
      data,
      shards,
      journalSize: config.journal,
      batchSizeMax: config['message-size-max'],
      clock,
      nodeId: 1,
    });
    if (!opened.ok) throw new Error(opened.error.message);
    this.#directory = opened.value;
    const memory = planMemory(128 << 20, shards, shards);
    const { threads, doorbells } = wire(shards, memory);
    this.#doorbells = doorbells;
    this.#metricsBuffers = threads[0].metricsBuffers;
    /** @type {() => void} */
    let onReady = () => undefined;
    this.#ready = new Promise((resolve) => {
      onReady = resolve;
    });
    this.controlPlane = new ControlPlane(
      singleNodeOptions({
        log: this.#directory.takeConsensus().value,
        clock,
        startCount: this.#directory.report.incarnation,
        shardsCount: shards,
        partitions: 1,
        topicDefaults,
        offsetsTopic: offsetsTopicSettings(config),
      }),
      {
        onAssignment: (/** @type {number} */ number, /** @type {any} */ assignment) =>
          this.#channels[assignment.shard].send.assign(assignment, (/** @type {any} */ results) =>
            this.controlPlane.assigned(number, assignment.shard, results),
          ),
        onRoles: (/** @type {any} */ update) => this.#channels[update.shard].send.applyRoles(update),
        onView: async (/** @type {any} */ change) => {
          await Promise.all(this.#channels.map(({ call }) => call.applyView(change)));
          this.controlPlane.viewApplied(change.version);
        },
        onReady,
        ...singleNodeEvents,
        onFatal: (/** @type {string} */ reason, /** @type {string} */ message) => {
          throw new Error(`${reason}: ${message}`);
        },
      },
    );
    const ignore = () => undefined;
    const clusterThread = {
      ...{ offline: ignore, isrProposals: ignore, noSpace: ignore, suspects: ignore, log: ignore, usage: ignore },
      linkOverdue: ignore,
      command: (/** @type {string} */ name, /** @type {unknown[]} */ args) => this.controlPlane.commands[name](...args),
      coordinatorProblem: (/** @type {number} */ _, /** @type {string} */ problem) => this.problems.push(problem),
    };
    const coordinators = coordinatorSettings(config);
    const facts = {
      nodeId: 1,
      autoCreateTopics: config['auto.create.topics.enable'],
      groupSettings: groupConfigSettingsOf(config),
    };
    const node = { dataDirectory: config.data, settings: [] };
    const connectionLimiter = createConnectionLimiter(10);
    this.#threads = threads.map((/** @type {any} */ wiring) => {
      const gateway = gatewaySettings(config, memory, shards);
      const start = {
        wiring,
        connectionLimiterId: connectionLimiter.id,
        directory: this.#directory.id,
        facts,
        gateway,
        node,
        coordinators,
        transactions: transactionSettings(config),
      };
      const { port1, port2 } = new MessageChannel();
      this.#ports.push(port1);
      this.#channels.push(new ThreadChannel(port1).serve(clusterThread));
      return new DataThread(start, clock, port2);
    });
    this.controlPlane.start();
  }

  /**
   * Sends one request frame through this thread's Kafka dispatcher and returns the response without its size prefix.
   * @param {Uint8Array} frame the request without its size prefix
   * @param {number} [thread]
   * @returns {Promise<Uint8Array>}
   */
  roundTrip(frame, thread = 0) {
    return new Promise((resolve, reject) => {
      const context = {
        operations: this.operations(thread),
        listener: { protocol: 'PLAINTEXT', index: 0, advertised: { host: 'broker.example', port: 9092 } },
        failoverWaits: { whenSettled: (/** @type {unknown} */ _, /** @type {() => void} */ respond) => respond() },
        clientHost: '192.0.2.7',
        identity: anonymousIdentity('127.0.0.1'),
        assignment: new VisibleAssignment(),
        sequenceGuard: new ProducerSequenceGuard(systemClock(), () => undefined),
      };
      const reply = (/** @type {any} */ { encoded, sent }) => {
        // Copy the bytes, because the buffer is reused once `sent` is called.
        resolve(encoded.bytes.slice(4));
        sent();
      };
      const problem = dispatch(context, decodeFrame(handlers, frame), reply, (/** @type {string} */ reason) =>
        reject(new Error(reason)),
      );
      if (problem !== undefined) reject(new Error(problem));
    });
  }

  /** @returns {any} */
  operations(thread = 0) {
    return this.#threads[thread].gateway.operations;
  }

  /**
   * Returns the sum of a coordinator counter over all shards.
   * @param {string} name
   */
  counterTotal(name) {
    let sum = 0;
    for (const { definitions, memory } of this.#metricsBuffers) {
      const at = layoutOf(definitions).starts[name] ?? -1;
      if ('rebalances' in definitions) sum += new Float64Array(memory)[at] ?? 0;
    }
    return sum;
  }

  async close() {
    this.controlPlane.close();
    await Promise.all(this.#channels.map(({ call }) => call.close()));
    for (const port of this.#ports) port.close();
    this.#directory.close();
    void this.#doorbells;
  }
}
