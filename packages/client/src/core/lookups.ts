import type { ListOffsetsRequest, ListOffsetsResponse } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type IsolationOption, wireIsolation } from './consumer/isolation.js';
import { type StartPosition, startAt } from './consumer/positions.js';
import { type Context, withRetries } from './context.js';
import { connectionLost, fromTopicError, type MillraceError } from './errors.js';

export interface ListedOffset {
  readonly partition: number;
  readonly offset: number;
  /** Timestamp of the matching record. Set only when the offset was looked up by time. */
  readonly timestamp: number | undefined;
  readonly error: MillraceError | undefined;
}

/** What tables, groups and range reads need to know about a topic. Every lookup is retried until its timeout. */
export class Lookups {
  readonly #context: Context;
  readonly #timeoutMs: number;

  constructor(context: Context, timeoutMs: number) {
    this.#context = context;
    this.#timeoutMs = timeoutMs;
  }

  /** Resolves `from` to an offset in each of the given partitions, or in all partitions if none are given. */
  async listOffsets(
    topic: string,
    from: StartPosition,
    partitions: readonly number[],
    options: IsolationOption,
  ): Promise<readonly ListedOffset[]> {
    const { offsets } = await this.requestOffsets({ topic, partitions, at: startAt(from), isolation: wireIsolation(options) });
    return offsets.map(({ partition, offset, timestampMs, error }) => ({
      partition,
      offset,
      timestamp: timestampMs ?? undefined,
      error: error === null ? undefined : fromTopicError(error, topic, partition),
    }));
  }

  requestOffsets(listOffsets: Draft<ListOffsetsRequest> & { readonly topic: string }): Promise<ListOffsetsResponse> {
    const { connection } = this.#context;
    return this.#query(listOffsets.topic, async (ms) => {
      const reply = await connection.call({ listOffsets }, 'listOffsets', ms);
      // A node that is shutting down does not wait for leaders. The next one will.
      if (connection.welcome === undefined && reply.offsets.some(({ error }) => error))
        throw connectionLost(connection.lastFailure);
      return reply;
    });
  }

  /** The value of a topic's config, or undefined if this client may not see it. */
  async topicConfig(topic: string, config: string): Promise<string | undefined> {
    const body = { describeTopic: { name: topic } };
    const { configs } = await this.#query(topic, (ms) => this.#context.connection.call(body, 'describeTopic', ms));
    return configs.find(({ name }) => name === config)?.value;
  }

  #query<T>(topic: string, request: (timeoutMs: number) => Promise<T>): Promise<T> {
    return withRetries(this.#context, this.#timeoutMs, (ms) => this.#context.recentTopics.request(topic, () => request(ms)));
  }
}
