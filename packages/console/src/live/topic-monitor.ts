import type { Admin, TopicDetails } from '@millrace/client';
import { signal } from '@preact/signals';
import { type Usage, usageOf } from '../metrics/usage.js';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

const pollIntervalMs = 1_000;

/** Polls one topic's partitions, offsets and configs, and tracks its growth rate. */
export class TopicMonitor {
  readonly name: string;
  readonly #admin: Admin;
  readonly details = signal<Loaded<TopicDetails>>(loading);
  readonly usage = signal<Usage | undefined>(undefined);

  constructor(admin: Admin, name: string) {
    this.#admin = admin;
    this.name = name;
  }

  start(): () => void {
    return startPolling(pollIntervalMs, () => this.refresh());
  }

  /** Refreshes the topic. Also called between polls after a change. */
  async refresh(): Promise<void> {
    try {
      // Check for existence first, because `describeTopic` keeps retrying for a topic that this page created recently.
      const [existing] = await this.#admin.listTopics([this.name]);
      if (existing === undefined) {
        this.details.value = { is: 'failed', code: 'unknown-topic', why: 'the topic does not exist' };
        return;
      }
      const details = await this.#admin.describeTopic(this.name);
      const usage = usageOf(this.usage.value, details.topicId, details.usage, performance.now());
      this.details.value = ready(details);
      this.usage.value = usage;
    } catch (error) {
      const failed = loadFailure(error);
      // Keep the last known details while the node is unreachable.
      if (failed.code === 'unknown-topic' || this.details.value.is !== 'ready') this.details.value = failed;
    }
  }
}
