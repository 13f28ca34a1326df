// The caller and the servers of the deploy scenario. A request's value is its number, which determines how long its handler takes.
// A server reports each handler run to the caller in a UDP datagram, so that the runs of a killed server are counted too.

import assert from 'node:assert';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import * as sdk from '@millrace/client';
import { connect as connectToNats } from '@nats-io/transport-node';
import { startClientProcess } from '../../harness/client-process.js';
import { sleep } from '../../harness/scenario.js';

export interface Service {
  readonly system: 'ours' | 'nats';
  /** A client tries the addresses in this order. */
  readonly addresses: readonly string[];
  readonly topic: string;
}

interface Connection {
  request(id: number): Promise<string | null>;
  /** Returns a function that stops the server and waits for its running handlers. */
  serve(handle: (value: string) => Promise<string>): Promise<() => Promise<unknown>>;
}

export const partitionsCount = 6;
const requestsPerSecond = 200;

/** The period is a prime, so that slow requests reach every partition. */
const isSlow = (id: number) => id % 67 === 0;
const handlerMsOf = (id: number) => (isSlow(id) ? 3000 : 1);
const timeoutMsOf = (id: number) => handlerMsOf(id) + 10_000;

const connect = (service: Service) => (service.system === 'ours' ? millrace(service) : nats(service));

async function millrace({ addresses, topic }: Service): Promise<Connection> {
  const client = await sdk.connect(addresses);
  const valueDeserializer = sdk.text.deserialize;
  return {
    async request(id) {
      const record = { topic, partition: id % partitionsCount, value: String(id) };
      return (await client.request(record, { valueDeserializer, timeoutMs: timeoutMsOf(id) })).value;
    },
    async serve(handle) {
      const server = client.serve({ topic, group: topic, valueDeserializer }, ({ value }) => handle(String(value)));
      await server.ready();
      return () => server.close().then(() => client.close());
    },
  };
}

async function nats({ addresses, topic }: Service): Promise<Connection> {
  const client = await connectToNats({ servers: [...addresses], noRandomize: true, noAsyncTraces: true });
  return {
    request: async (id) => (await client.request(topic, String(id), { timeout: timeoutMsOf(id) })).string(),
    async serve(handle) {
      const replies: Promise<unknown>[] = [];
      const subscription = client.subscribe(topic, {
        queue: topic,
        callback: (_, message) => void replies.push(handle(message.string()).then((value) => message.respond(value))),
      });
      await client.flush();
      return async () => {
        await subscription.drain();
        await Promise.all(replies);
        await client.drain();
      };
    },
  };
}

export const startDeployServer = () => startClientProcess(import.meta.url, DeployServer);
export const startDeployCaller = () => startClientProcess(import.meta.url, DeployCaller);

/** @public The child process imports this class by its name. */
export class DeployServer {
  #close!: () => Promise<unknown>;

  async serve(service: Service, reportPort: number): Promise<void> {
    const [connection, reports] = [await connect(service), createSocket('udp4')];
    this.#close = await connection.serve(async (value) => {
      reports.send(value, reportPort, '127.0.0.1');
      await sleep(handlerMsOf(Number(value)));
      return value;
    });
  }

  async close(): Promise<void> {
    await this.#close();
  }
}

/** @public The child process imports this class by its name. */
export class DeployCaller {
  /** The request number of each handler run. */
  readonly #handled: number[] = [];
  /** A request that failed has no delay. */
  readonly #requests: Promise<{ readonly id: number; readonly delayMs?: number }>[] = [];
  #timer: NodeJS.Timeout | undefined;

  /** Returns the port to which the servers report their handler runs. */
  async listen(): Promise<number> {
    const reports = createSocket({ type: 'udp4', recvBufferSize: 4 << 20 }, (value) => this.#handled.push(Number(String(value))));
    await once(reports.bind(0, '127.0.0.1'), 'listening');
    return reports.address().port;
  }

  /** Starts an open loop. Delays count from the scheduled send time. */
  async start(service: Service): Promise<void> {
    const connection = await connect(service);
    const [startMs, intervalMs] = [performance.now(), 1000 / requestsPerSecond];
    const lateMsOf = (id: number) => performance.now() - startMs - id * intervalMs;
    const send = async (id: number) => {
      const reply = await connection.request(id).catch(() => undefined);
      if (reply === undefined) return { id };
      assert.equal(reply, String(id), 'a reply does not match its request');
      return { id, delayMs: lateMsOf(id) };
    };
    this.#timer = setInterval(() => {
      while (lateMsOf(this.#requests.length) >= 0) this.#requests.push(send(this.#requests.length));
    }, 1);
  }

  /** Stops sending and waits for every request. Only the delay leaves out the first `warmUpSeconds`. */
  async finish(warmUpSeconds: number) {
    clearInterval(this.#timer);
    const requests = await Promise.all(this.#requests);
    const answered = requests.filter(({ delayMs }) => delayMs !== undefined);
    const handled = new Set(this.#handled);
    for (const { id } of answered) assert(handled.has(id), `the handler run of request ${id} was not reported`);
    const short = answered.filter(({ id }) => id >= warmUpSeconds * requestsPerSecond && !isSlow(id));
    return {
      delay_max_ms: Math.max(...short.map(({ delayMs = 0 }) => delayMs)),
      requests_sent: requests.length,
      requests_failed: requests.length - answered.length,
      runs_repeated: this.#handled.length - handled.size,
    };
  }
}
