// What the group coordinators on one data thread know about the cluster: the topics with their partition counts, the groups'
// configs, and the topics that match each subscribed regular expression (regex-matches.ts). The thread passes each metadata
// change to `apply`. The coordinators are then notified, and assign partitions again where needed.
//
// A principal's *view* is the set of topics that its ACLs let it describe. Its regular expressions match only those.

import type { Clock } from '@millrace/common/clock';
import type { TopicId } from '@millrace/protocol/ids';
import { isCoordinatorTopic, isInternalTopic } from '@millrace/protocol/internal-topics';
import type { Principal } from '@millrace/protocol/security/principal';
import {
  type GroupConfig,
  type GroupConfigChanges,
  type GroupConfigSettings,
  GroupConfigTable,
} from '../../../model/config/group-config.js';
import type { GroupCluster, TopicSummary } from '../../../model/groups/group-cluster.js';
import type { Authorizer, TopicView } from '../../../model/security/authorizer.js';
import { PacedTask } from './paced-task.js';
import { type RegexLimits, RegexMatches } from './regex-matches.js';

export interface CatalogChange {
  /** Topics that were created or changed in any way. */
  readonly changed: readonly TopicSummary[];
  readonly removed: readonly Pick<TopicSummary, 'name' | 'topicId'>[];
  readonly groups?: GroupConfigChanges | undefined;
}

const defaultLimits: RegexLimits = { regexesMax: 10_000, matchesMax: 1_000_000 };

/**
 * As in Kafka, a regular expression can match Kafka's internal topics. It never matches those that only Millrace has: they hold
 * credentials and audit events, and a member that subscribes to `.*` may be able to describe them but not to read them.
 */
const isMatchable = (name: string) => !isInternalTopic(name) || isCoordinatorTopic(name);

/** The topics and group configs, as the coordinators on one data thread see them. */
export class ClusterCatalog implements GroupCluster {
  readonly #byName = new Map<string, TopicSummary>();
  readonly #byId = new Map<TopicId, TopicSummary>();
  readonly #configs: GroupConfigTable;
  readonly #regexes: RegexMatches;
  readonly #listeners = new Set<() => void>();
  readonly #notification: PacedTask;
  #authorizer: Authorizer | undefined;
  #version = 0;

  constructor(clock: Clock, settings?: GroupConfigSettings, limits = defaultLimits) {
    this.#configs = new GroupConfigTable(settings);
    this.#regexes = new RegexMatches(clock, limits, () => this.#markChanged());
    this.#notification = new PacedTask(clock, () =>
      this.#regexes.dropUnusedAfter(() => {
        for (const listener of this.#listeners) listener();
      }),
    );
  }

  /** Makes this authorizer decide which topics each principal may describe. Call it before the first group is loaded. */
  follow(authorizer: Authorizer): void {
    this.#authorizer = authorizer;
    authorizer.onChange(() => this.#regexes.updateViews());
  }

  /** A change that no group can see, such as a new leader, causes no notification. */
  apply({ changed, removed, groups = [] }: CatalogChange): void {
    const deleted: string[] = [];
    for (const { name, topicId } of removed) {
      this.#byId.delete(topicId);
      // A new topic may have reused the name.
      if (this.#byName.get(name)?.topicId === topicId && this.#byName.delete(name)) deleted.push(name);
    }
    const resized = changed.filter(
      ({ topicId, partitionsCount }) => this.#byId.get(topicId)?.partitionsCount !== partitionsCount,
    );
    const created = resized.map(({ name }) => name).filter((name) => !this.#byName.has(name) && isMatchable(name));
    for (const topic of resized) {
      this.#byId.set(topic.topicId, topic);
      this.#byName.set(topic.name, topic);
    }
    this.#regexes.updateTopics(created, deleted);
    this.#configs.apply(groups);
    if (removed.length + resized.length + groups.length > 0) this.#markChanged();
  }

  get version(): number {
    return this.#version;
  }

  topic(name: string): TopicSummary | undefined {
    return this.#byName.get(name);
  }

  topicById(id: TopicId): TopicSummary | undefined {
    return this.#byId.get(id);
  }

  viewOf(principal: Principal | undefined): TopicView | undefined {
    return principal && this.#authorizer?.topicViewOf(principal);
  }

  checkRegex(regex: string, view?: TopicView): string | undefined {
    return this.#regexes.check(regex, view);
  }

  matching(regex: string, view?: TopicView): readonly string[] | undefined {
    return this.#regexes.matching(regex, view);
  }

  configOf(groupId: string): GroupConfig {
    return this.#configs.effective(groupId);
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  close(): void {
    this.#regexes.close();
    this.#notification.cancel();
  }

  #markChanged(): void {
    this.#version += 1;
    this.#notification.request();
  }
}
