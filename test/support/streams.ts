import { join } from 'node:path';
import { type Client, connect, json } from '@millrace/client';
import { type Application, type ApplicationEvent, type ApplicationOptions, serdes, start, Topology } from '@millrace/streams';
import { afterEach } from 'vitest';
import { newDirectory } from './directory.js';
import { password } from './security/secured-node.js';
import { sharedNode, sharedSecuredNode } from './shared-nodes.js';

export const patience = { timeout: 60_000, interval: 50 };

export function wordCount(): Topology {
  const topology = new Topology();
  topology
    .stream('lines', { value: serdes.string })
    .flatMapValues((line) => line.split(' '))
    .groupBy((word) => word)
    .count({ name: 'counts' })
    .to('word-counts');
  return topology;
}

/** A shared node, a client, and instances of the application `app` in this process. */
export class StreamsFixture {
  static readonly #open: StreamsFixture[] = [];
  readonly client: Client;
  readonly gateway: string;
  readonly kafka: string;
  readonly stateDirectory: string;
  readonly events: ApplicationEvent[] = [];
  readonly #applications: Application[] = [];

  /** Call once in each test file. */
  static closeAfterEach(): void {
    afterEach(async () => {
      for (const fixture of StreamsFixture.#open.splice(0)) {
        await Promise.allSettled(fixture.#applications.map((application) => application.close()));
        fixture.client.destroy();
      }
    });
  }

  /** `topics` gives the partition count of each. */
  static async create(topics: Readonly<Record<string, number>>, isSecured = false): Promise<StreamsFixture> {
    const directory = await newDirectory();
    const { gateway, kafka } = await (isSecured ? sharedSecuredNode() : sharedNode());
    const client = await connect(gateway, { auth: isSecured ? { username: 'admin', password } : undefined });
    const fixture = new StreamsFixture(client, gateway, kafka, join(directory, 'state'));
    StreamsFixture.#open.push(fixture);
    for (const [name, partitions] of Object.entries(topics)) await fixture.client.admin.createTopic(name, { partitions });
    return fixture;
  }

  private constructor(client: Client, gateway: string, kafka: string, stateDirectory: string) {
    this.client = client;
    this.gateway = gateway;
    this.kafka = kafka;
    this.stateDirectory = stateDirectory;
  }

  async start(topology: Topology, options: Partial<ApplicationOptions> = {}): Promise<Application> {
    const { gateway: bootstrap, stateDirectory } = this;
    const onEvent = (event: ApplicationEvent) => void this.events.push(event);
    const application = await start(topology, {
      applicationId: 'app',
      bootstrap,
      stateDirectory,
      commitIntervalMs: 50,
      onEvent,
      ...options,
    });
    this.#applications.push(application);
    return application;
  }

  /** Sends `[key, value, timestamp]`. */
  async send(topic: string, records: readonly (readonly [string | null, string | null, number?])[]): Promise<void> {
    const producer = this.client.producer();
    for (const [key, value, timestamp = Date.now()] of records) await producer.write({ topic, key, value, timestamp });
    await producer.close();
  }

  /** The latest committed JSON value of each key. */
  async latest(topic: string): Promise<Record<string, unknown>> {
    const table = this.client.table(topic, { valueDeserializer: json.deserialize });
    await table.ready();
    const entries = Object.fromEntries(table);
    await table.close();
    return entries;
  }
}
