// The campaign's load: one process per client library, whose events go to the history and to a file.
import { appendFileSync, createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { AckGaps, parseEvent, WorkloadProcess } from './built.mjs';
import { History } from './history.mjs';

/** Mostly small records, with a few that span disk blocks and take the paths for large batches. The count is prime. */
const sizes = Array.from({ length: 499 }, (_, index) => (index === 250 ? 70_000 : index % 50 === 25 ? 5000 : 100));

/** Clients retry for longer than any fault lasts, and time out early so that they resend what may have been stored. */
const groupConfig = { 'session.timeout.ms': '6000', 'heartbeat.interval.ms': '1000', 'partition.assignment.strategy': 'range' };
const configs = {
  sdk: {},
  java: {
    group: 'readers',
    producerConfig: { 'request.timeout.ms': '4000', 'delivery.timeout.ms': '600000', 'max.block.ms': '600000' },
    consumerConfig: {
      ...groupConfig,
      'request.timeout.ms': '7000',
      'partition.assignment.strategy': 'org.apache.kafka.clients.consumer.RangeAssignor',
    },
  },
  librdkafka: {
    group: 'readers',
    producerConfig: {
      'request.timeout.ms': '3000',
      'socket.timeout.ms': '4000',
      'message.timeout.ms': '600000',
      'topic.metadata.refresh.interval.ms': '5000',
      'reconnect.backoff.max.ms': '1000',
      'compression.type': 'lz4',
      // Logs why the producer starts a new epoch.
      debug: 'eos',
    },
    consumerConfig: {
      ...groupConfig,
      'socket.timeout.ms': '7000',
      'topic.metadata.refresh.interval.ms': '5000',
      'reconnect.backoff.max.ms': '1000',
    },
  },
};

export class Clients {
  /** @type {InstanceType<typeof WorkloadProcess>[]} */
  #processes = [];
  /** @type {Set<string>} */
  #flushed = new Set();
  #directory;
  #options;
  #partitions;
  #onViolation;
  #file;

  /**
   * @param {string} directory
   * @param {import('./options.mjs').Options} options
   * @param {readonly { topic: string, partition: number }[]} partitions
   * @param {import('./history.mjs').OnViolation} onViolation
   */
  constructor(directory, options, partitions, onViolation) {
    this.#directory = directory;
    this.#options = options;
    this.#partitions = partitions;
    this.#onViolation = onViolation;
    this.#file = createWriteStream(join(directory, 'history.log'));
    const names = partitions.map(({ topic, partition }) => `${topic}-${partition}`);
    this.history = new History(names, onViolation);
    this.gaps = new AckGaps(options.libraries, partitions.length);
  }

  /**
   * @param {import('../../../bench/load/cluster/workload.js').WorkloadPrograms} programs
   * @param {import('./access.mjs').Access} access
   */
  start(programs, access) {
    const { libraries, rate, seconds } = this.#options;
    this.#processes = libraries.map((name) => {
      const load = { partitions: this.#partitions, rate, secondsMax: seconds + 600, sizes, consumes: true };
      return new WorkloadProcess(
        programs[name],
        { name, addresses: access.addressesFor(name), login: access.loginFor(name), ...load, ...configs[name] },
        {
          onLine: (line) => this.#onLine(line),
          onLog: (text) => appendFileSync(join(this.#directory, `${name}.log`), text),
          onExit: (description) => this.#onViolation('client-error', description),
        },
      );
    });
  }

  /** Describes a producer that has not been served by every partition since a time. @param {number} timeMs */
  findWaitingProducer(timeMs) {
    const [name] = this.gaps.waitingSince(timeMs);
    return name === undefined ? undefined : `producer ${name} has no recent acknowledgement from some partition`;
  }

  /** @param {ReadonlyMap<string, number>} ends */
  findLaggingConsumer(ends) {
    const { libraries } = this.#options;
    const hasGroup = libraries.some((name) => 'group' in configs[name]);
    return this.history.findLagging(ends, libraries, hasGroup);
  }

  stopProducing() {
    for (const client of this.#processes) client.stopProducing();
  }

  findUnflushedProducer() {
    const name = this.#options.libraries.find((one) => !this.#flushed.has(one));
    return name === undefined ? undefined : `producer ${name} still has unacknowledged records`;
  }

  async end() {
    await Promise.all(this.#processes.splice(0).map((client) => client.end()));
    await new Promise((resolve) => this.#file.end(resolve));
  }

  /** @param {string} line */
  #onLine(line) {
    this.#file.write(`${line}\n`);
    const event = parseEvent(line);
    this.history.record(event);
    if (event.kind === 'ack') this.gaps.record(event);
    if (event.kind === 'flushed') this.#flushed.add(event.client);
  }
}
