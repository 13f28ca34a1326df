import type { Admin, TopicDescription } from '@millrace/client';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { signal } from '@preact/signals';
import { type Usage, usageOf } from '../metrics/usage.js';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

const pollIntervalMs = 1_000;
const concurrencyMax = 4;

function byNameWithInternalLast(a: TopicDescription, b: TopicDescription): number {
  return Number(isInternalTopic(a.name)) - Number(isInternalTopic(b.name)) || (a.name < b.name ? -1 : 1);
}

/** Polls the topic list, and the size and growth rate of the topics on screen. */
export class TopicsMonitor {
  readonly #admin: Admin;
  readonly topics = signal<Loaded<readonly TopicDescription[]>>(loading);
  readonly usages = signal<ReadonlyMap<string, Usage>>(new Map());
  #visible: readonly string[] = [];

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  /** Sets the visible topics. Usage is fetched only for these, because a cluster may have thousands. */
  setVisible(names: readonly string[]): void {
    this.#visible = names;
  }

  start(): () => void {
    return startPolling(pollIntervalMs, () => this.refresh());
  }

  async refresh(): Promise<void> {
    try {
      const topics = await this.#admin.listTopics();
      this.topics.value = ready([...topics].sort(byNameWithInternalLast));
      await this.#describe(topics);
    } catch (error) {
      if (this.topics.value.is !== 'ready') this.topics.value = loadFailure(error);
    }
  }

  async #describe(topics: readonly TopicDescription[]): Promise<void> {
    const existing = new Set(topics.map(({ name }) => name));
    const names = this.#visible.length > 0 ? this.#visible : topics.slice(0, 20).map(({ name }) => name);
    const wanted = names.filter((name) => existing.has(name));
    const found = new Map([...this.usages.value].filter(([name]) => existing.has(name)));
    const next = wanted[Symbol.iterator]();
    await Promise.all(Array.from({ length: concurrencyMax }, () => this.#describeEach(next, found)));
    this.usages.value = found;
  }

  async #describeEach(names: Iterator<string>, found: Map<string, Usage>): Promise<void> {
    for (let name = names.next(); name.done !== true; name = names.next()) {
      // The topic may have been deleted in the meantime. The next list will omit it.
      const details = await this.#admin.describeTopic(name.value).catch(() => undefined);
      if (details === undefined) continue;
      found.set(name.value, usageOf(found.get(name.value), details.topicId, details.usage, performance.now()));
    }
  }
}
