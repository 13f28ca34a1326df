// Supports the SDK's request-reply calls (docs/internals/calls.md), in which a *caller* writes a request to a topic, and a
// *server* reads it as a member of a consumer group. A caller asks whether the topic has a server, so that it can fail early
// instead of waiting for its timeout.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { isIsolated } from '../../model/cluster-health.js';
import type { Routing } from '../partitions/routing.js';
import type { Deadlines } from '../requests/deadlines.js';
import { onWholeGroup } from '../requests/queue.js';
import type { GroupRouting } from './group-routing.js';

/** How long a result is cached. A caller keeps asking for one second before it gives up, so `unserved` must be shorter. */
const cacheMs = { served: 2_000, unserved: 200 };

/**
 * Tells callers whether a topic has a server. That takes a call to every coordinator, so the callers of one thread share the
 * result.
 */
export class RequestServers {
  readonly #routing: Routing;
  readonly #groupRouting: GroupRouting;
  readonly #deadlines: Deadlines;
  /** By the name of an existing topic. */
  readonly #searches = new Map<string, Promise<Result<boolean, Failure>>>();

  constructor(routing: Routing, groupRouting: GroupRouting, deadlines: Deadlines) {
    this.#routing = routing;
    this.#groupRouting = groupRouting;
    this.#deadlines = deadlines;
  }

  async find(topic: string): Promise<Result<{ readonly hasTopic: boolean; readonly hasServer: boolean }, Failure>> {
    const { view } = this.#routing;
    if (isIsolated(view)) return failed({ error: 'coordinator-not-available', message: 'the node is cut off from the cluster' });
    if (view.topic(topic) === undefined) return ok({ hasTopic: false, hasServer: false });
    const found = await (this.#searches.get(topic) ?? onWholeGroup(() => this.#searches.get(topic) ?? this.#search(topic)));
    return found.ok ? ok({ hasTopic: true, hasServer: found.value }) : found;
  }

  async #search(topic: string): Promise<Result<boolean, Failure>> {
    const search = this.#groupRouting.hasActiveGroup(topic);
    this.#searches.set(topic, search);
    const found = await search;
    const onDeadline = () => void this.#searches.delete(topic);
    this.#deadlines.add(found.ok && found.value ? cacheMs.served : cacheMs.unserved, { onDeadline });
    return found;
  }
}
