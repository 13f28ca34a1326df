import { setTimeout } from 'node:timers/promises';
import { vi } from 'vitest';
import type { TopicId } from '../../../ts/model/ids.js';
import type { Api } from '../../../ts/wire/kafka/api.js';
import type { Decoded, Encodable, Fields } from '../../../ts/wire/kafka/field.js';
import { listOffsets } from '../../../ts/wire/kafka/schema/02-list-offsets.js';
import { createTopics } from '../../../ts/wire/kafka/schema/19-create-topics.js';
import { KafkaSocket } from '../../kafka/socket.js';
import { type Facts, factsOf } from './facts.js';

export type Configs = Readonly<Record<string, string | null>>;

export const pairsOf = (configs: Configs) => Object.entries(configs).map(([name, value]) => ({ name, value }));

export const patience = { timeout: 30_000, interval: 20 };

const silenceMs = 10_000;

let marks = 0;

/** Questions to one broker, and what it said. Each has a connection of its own: some wait for others, and some end theirs. */
export class Interview {
  readonly #address: string;
  readonly #answers = new Map<string, unknown>();
  readonly #names = new Map<unknown, string>();

  /** Of the topics that were made here. */
  leaderEpoch = 0;

  constructor(address: string) {
    this.#address = address;
  }

  /** Undefined: the broker has closed the connection or says nothing, which are answers too. */
  async ask<Request extends Fields, Response extends Fields>(
    question: string,
    api: Api<number, Request, Response>,
    request: Encodable<Request>,
    version = api.served[1],
  ): Promise<Decoded<Response> | undefined> {
    const title = `${api.name}: ${question}`;
    if (this.#answers.has(title)) throw new Error(`"${title}" was asked before`);
    this.#answers.set(title, 'silence');
    const answered = this.aside(api, request, version).catch((error: Error) => {
      if (error.message !== 'the connection is closed') throw error;
      return undefined;
    });
    const noted = answered.then((answer) => {
      this.#answers.set(title, answer ?? 'closed');
      return answer;
    });
    return Promise.race([noted, setTimeout(silenceMs, undefined, { ref: false })]);
  }

  /** What only prepares a question. */
  async aside<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    request: Encodable<Request>,
    version = api.served[1],
  ): Promise<Decoded<Response>> {
    const socket = await KafkaSocket.open(this.#address);
    try {
      return await socket.ask(api, version, request);
    } finally {
      socket.close();
    }
  }

  /** From now on, and in all that was said, what the broker chose goes by this name. */
  name(chosen: unknown, name: string): void {
    this.#names.set(chosen, name);
  }

  /** Served when this ends. */
  async topic(name: string, numPartitions = 1, configs: Configs = {}): Promise<TopicId> {
    const wanted = { name, numPartitions, replicationFactor: 1, assignments: [], configs: pairsOf(configs) };
    const [made] = (await this.aside(createTopics, { topics: [wanted] })).topics;
    if (made?.errorCode !== 0) throw new Error(`${name} was not made: ${made?.errorMessage}`);
    const partitions = Array.from({ length: numPartitions }, (_, partitionIndex) => ({ partitionIndex, timestamp: -1 }));
    const ends = () => this.aside(listOffsets, { replicaId: -1, isolationLevel: 0, topics: [{ name, partitions }] });
    await vi.waitUntil(async () => (await ends()).topics[0]?.partitions.every(({ offset }) => offset === 0), patience);
    this.leaderEpoch = (await ends()).topics[0]?.partitions[0]?.leaderEpoch ?? 0;
    return made.topicId;
  }

  /** Kafka answers a change before its broker has heard of it. That hears of them in order, many at once: it has, when two later ones show. */
  async settled(): Promise<void> {
    for (const _ of ['shown with it', 'shown behind it']) await this.topic(`mark-${marks++}`);
  }

  /** By question. */
  facts(): ReadonlyMap<string, Facts> {
    return new Map(
      [...this.#answers].map(([question, answer]) => [
        question,
        factsOf(answer, { names: this.#names, leaderEpoch: this.leaderEpoch }),
      ]),
    );
  }
}
