import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { KeyQuery, KeyRead } from '../../model/ports.js';
import { runningQueue } from '../requests/queue.js';
import type { RoutedPartition, Routing } from './routing.js';

type MarkReadByKey = (topic: { readonly topicId: TopicId }) => Promise<unknown>;

/** Reads by key indexes. The first read of a topic also has all its replicas indexed, so that they are ready for a failover. */
export class KeyReads {
  readonly #routing: Routing;
  readonly #markReadByKey: MarkReadByKey;
  readonly #marking = new Set<TopicId>();

  constructor(routing: Routing, markReadByKey: MarkReadByKey) {
    this.#routing = routing;
    this.#markReadByKey = markReadByKey;
  }

  /** See `ShardPort.select`. The time of the index's thread is charged to the client whose request is running. */
  select({ calls, route }: RoutedPartition, query: KeyQuery, done: (result: Result<KeyRead | undefined, Failure>) => void): void {
    const { view } = this.#routing;
    const { topicId } = route;
    const setting = view.topicById(topicId)?.keyIndex;
    if (setting === undefined && !this.#marking.has(topicId)) {
      this.#marking.add(topicId);
      // After a failure, the next read tries again.
      void this.#markReadByKey({ topicId }).then(() => this.#marking.delete(topicId));
    }
    const queue = runningQueue();
    const finish: typeof done = (result) => {
      if (result.ok) queue?.chargeTime(result.value?.durationMs ?? 0);
      done(result);
    };
    if (setting === 'off') done(ok(undefined));
    else calls.call((port, respond) => port.select(route.handle, query, respond), finish);
  }
}
