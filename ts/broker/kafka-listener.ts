import { gatherAnswerMax } from '../gateway/gateway.js';
import { produceTimeoutMsMin } from '../gateway/kafka/apis/00-produce.js';
import type { KafkaDoor } from '../gateway/kafka/door.js';
import type { GatewaySettings, KafkaSettings } from '../gateway/settings.js';
import type { ExpressSockets } from '../gateway/sockets/express-results.js';
import { latencyBounds } from '../metrics/probe.js';
import { assert } from '../model/assert.js';
import { errorRow } from '../model/errors.js';
import type { Clock, Random } from '../model/ports.js';
import { addressText } from '../model/quantities.js';
import { failed, ok, type Result } from '../model/result.js';
import { Net } from '../native/net.js';
import type { BindingGuests } from '../native/net-binding.js';
import { allocateShared, ringBytes } from '../ring/memory.js';
import { systemRandom } from './clock.js';
import type { DutyCycle } from './duty-cycle.js';
import type { ShardIsland } from './shard-island.js';
import type { LinkEndWiring } from './wiring.js';

/** In the order in which native code wants their codes. */
const readFailures = ['unknown-partition', 'offset-out-of-range', 'corrupt-log', 'storage-failed'] as const;

/** The Kafka door's sockets, and its turns on this thread. */
export class KafkaListener {
  readonly net: Net;
  readonly wake: () => void;
  readonly random: Random = systemRandom;
  readonly #settings: KafkaSettings;
  readonly #duty: DutyCycle;
  readonly #clock: Clock;
  readonly #watches: { close(): void }[] = [];
  #express: ExpressSockets | undefined;
  #isClosed = false;

  constructor(settings: KafkaSettings, guests: BindingGuests, duty: DutyCycle, clock: Clock) {
    const { poolSize, requestSizeMax, idleMs } = settings;
    const opened = Net.open({ pool: allocateShared(poolSize), guests, frameSizeMax: requestSizeMax, idleMs });
    assert(opened.ok, opened.ok ? '' : `no sockets for Kafka clients: ${opened.error.message}`);
    this.net = opened.value;
    this.wake = () => duty.wakeSoon();
    this.#settings = settings;
    this.#duty = duty;
    this.#clock = clock;
    this.#watches.push(this.net.watch(() => duty.wake()));
  }

  /** Requests that go by themselves, between these sockets and the shards, of which the one with this number is here. */
  openExpress({ shard, store }: ShardIsland, number: number, links: readonly LinkEndWiring[], settings: GatewaySettings): void {
    const rings = links.map(({ memory }) => ringBytes(memory.batches));
    const express = this.net.openExpress(store, rings, {
      shard: number,
      doorbells: links.map(({ doorbell }) => doorbell),
      answerSizeMax: Math.min(gatherAnswerMax, settings.gatherSizeMax / 4),
      readSizeMax: settings.gatherSizeMax,
      sendsFiles: settings.sendsFiles,
      requestSizeMax: this.#settings.expressBurdenMax,
      produceTimeoutMsMin,
      readCodes: readFailures.map((error) => errorRow(error).kafka),
      bounds: latencyBounds,
    });
    this.#watches.push(...express.watch(() => this.#duty.wake()));
    this.#express = { express, shard: number, failureOf: (reason) => shard.failureOf(reason) };
  }

  get express(): ExpressSockets | undefined {
    return this.#express;
  }

  /** In each turn of the thread requests come first, and answers to all that was done leave last. */
  serve(door: KafkaDoor): void {
    const isOpen = () => !this.#isClosed;
    const deadlineMs = () => (isOpen() ? door.deadlineMs : undefined);
    this.#duty.addFirst({ turn: () => isOpen() && door.receive(this.#clock.monotonicMs()), deadlineMs });
    this.#duty.add({ turn: () => isOpen() && door.send() }, []);
  }

  /** The addresses, or why there is one too few. */
  listen(): Result<readonly string[], string> {
    const { listeners, sharesPort, socketBuffers } = this.#settings;
    const addresses: string[] = [];
    for (const { host, port } of listeners) {
      const listening = this.net.listen(host, port, { sharesPort, buffers: socketBuffers });
      if (!listening.ok) return failed(`${addressText({ host, port })}: ${listening.error.message}; choose another --kafka`);
      addresses.push(addressText(listening.value));
    }
    return ok(addresses);
  }

  /** Before a file that was lent may change. */
  takeBack(file: number): void {
    if (this.#isClosed) return;
    this.net.takeBack(file);
    this.wake();
  }

  /** Before its sockets are shut. */
  close(): void {
    this.#isClosed = true;
    for (const watch of this.#watches) watch.close();
  }
}
