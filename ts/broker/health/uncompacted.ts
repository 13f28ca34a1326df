import type { ViewChange } from '../../cluster/view.js';
import type { TopicId } from '../../model/ids.js';
import { isInternalTopic } from '../../model/internal-topics.js';
import { effectiveConfig, listOf, type TopicDefaults } from '../../model/topic-config.js';

/**
 * Warns about topics with cleanup.policy=compact. Users expect such a log to stay small, but compaction is not implemented
 * yet and retention by age or size does not apply either. The create response cannot carry a warning, so it goes to the
 * log. Internal topics are exempt, because the group coordinators shrink their own logs.
 */
export class UncompactedTopicWarner {
  readonly #warn: (topics: readonly string[]) => void;
  readonly #warned = new Set<TopicId>();
  #defaults: TopicDefaults = {};

  /** `warn` is called once per topic, however often the topic changes. */
  constructor(warn: (topics: readonly string[]) => void) {
    this.#warn = warn;
  }

  update({ cluster, changed, removed }: Omit<ViewChange, 'version'>): void {
    this.#defaults = cluster?.topicDefaults ?? this.#defaults;
    for (const { topicId } of removed) this.#warned.delete(topicId);
    const newlyUncompacted: string[] = [];
    for (const { route, configs } of changed) {
      const { topicId, name } = route;
      const onlyGrows =
        !isInternalTopic(name) && !listOf(effectiveConfig(configs, 'cleanup.policy', this.#defaults)).includes('delete');
      if (!onlyGrows) this.#warned.delete(topicId);
      else if (!this.#warned.has(topicId)) {
        this.#warned.add(topicId);
        newlyUncompacted.push(name);
      }
    }
    if (newlyUncompacted.length > 0) this.#warn(newlyUncompacted);
  }
}
