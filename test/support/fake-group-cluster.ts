import type { TopicId } from '@millrace/protocol/ids';
import type { Principal } from '@millrace/protocol/security/principal';
import { defaultGroupConfig, type GroupConfig } from '../../ts/model/config/group-config.js';
import type { GroupCluster, TopicSummary } from '../../ts/model/groups/group-cluster.js';
import type { Authorizer, TopicView } from '../../ts/model/security/authorizer.js';

/** A cluster that tests change directly. It notifies at once, and uses JavaScript's regular expressions. */
export class FakeGroupCluster implements GroupCluster {
  version = 0;
  defaults: GroupConfig = defaultGroupConfig;
  authorizer: Pick<Authorizer, 'topicViewOf'> | undefined;
  readonly #topics = new Map<string, TopicSummary>();
  readonly #configs = new Map<string, Partial<GroupConfig>>();
  readonly #matches = new Map<string, readonly string[]>();
  readonly #listeners = new Set<() => void>();
  #createdCount = 0;

  /** Creates or grows a topic. */
  setTopic(name: string, partitionsCount: number, topicId = this.#topics.get(name)?.topicId ?? this.#freshId()): TopicId {
    this.#topics.set(name, { name, topicId, partitionsCount });
    this.#notify();
    return topicId;
  }

  deleteTopic(name: string): void {
    this.#topics.delete(name);
    this.#notify();
  }

  setConfig(groupId: string, config: Partial<GroupConfig>): void {
    this.#configs.set(groupId, config);
    this.#notify();
  }

  topic(name: string): TopicSummary | undefined {
    return this.#topics.get(name);
  }

  topicById(id: TopicId): TopicSummary | undefined {
    return [...this.#topics.values()].find(({ topicId }) => topicId === id);
  }

  viewOf(principal: Principal | undefined): TopicView | undefined {
    return principal && this.authorizer?.topicViewOf(principal);
  }

  checkRegex(regex: string): string | undefined {
    try {
      new RegExp(regex);
      return undefined;
    } catch {
      return `${regex} is not a valid regular expression`;
    }
  }

  matching(regex: string, view?: TopicView): readonly string[] | undefined {
    const pattern = new RegExp(`^(?:${regex})$`);
    const names = [...this.#topics.keys()].filter((name) => pattern.test(name) && view?.includes(name) !== false).sort();
    if (this.#matches.get(regex)?.join() !== names.join()) this.#matches.set(regex, names);
    return this.#matches.get(regex);
  }

  configOf(groupId: string): GroupConfig {
    return { ...this.defaults, ...this.#configs.get(groupId) };
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #freshId(): TopicId {
    this.#createdCount += 1;
    return this.#createdCount.toString(16).padStart(32, '0') as TopicId;
  }

  #notify(): void {
    this.version += 1;
    for (const listener of [...this.#listeners]) listener();
  }
}
