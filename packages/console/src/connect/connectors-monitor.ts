import type { Client } from '@millrace/client';
import { ConnectorAdmin, type GroupOverview } from '@millrace/connect/admin';
import { defaultGroup, topicsOf } from '@millrace/connect/internal/control/status';
import { signal } from '@preact/signals';
import { quickAdmin } from '../live/http.js';
import { type Loaded, loadFailure, loading, ready } from '../live/loaded.js';
import { startPolling } from '../live/polling.js';

// The state behind the console's Connectors page. Connectors run in worker processes (`millrace connect`), which form named
// groups. Each group has a status topic and a control topic whose names start with the group's, so the groups are found by
// listing topics.

const pollIntervalMs = 1_000;

/** Polls the connectors of one group of workers. */
export class ConnectorsMonitor {
  readonly group: string;
  readonly control: ConnectorAdmin;
  readonly overview = signal<Loaded<GroupOverview>>(loading);
  /** The groups of workers in the cluster, and this one. */
  readonly groups = signal<readonly string[]>([]);
  readonly #client: Client;

  constructor(client: Client, group = defaultGroup) {
    this.group = group;
    this.control = new ConnectorAdmin(client, quickAdmin(), group);
    this.#client = client;
  }

  start(): () => void {
    const stopPolling = startPolling(pollIntervalMs, () => this.refresh());
    // Without the list, the page only lacks its selector.
    this.#findGroups().catch(() => undefined);
    return () => {
      stopPolling();
      this.control.close();
    };
  }

  async refresh(): Promise<void> {
    this.overview.value = await this.control.overview().then(ready, loadFailure);
  }

  async #findGroups(): Promise<void> {
    const topics = new Set((await this.#client.admin.listTopics()).map(({ name }) => name));
    const prefixes = new Set([...topics].map((topic) => topic.slice(0, topic.lastIndexOf('-'))));
    const groups = [...prefixes].filter((prefix) => topics.has(topicsOf(prefix).status) && topics.has(topicsOf(prefix).control));
    this.groups.value = [...new Set([this.group, ...groups])].sort();
  }
}
