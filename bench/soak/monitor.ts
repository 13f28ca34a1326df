import { existsSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { PlannedNode } from '../harness/cluster.js';
import { meter } from '../harness/meters/processes.js';
import { metricIn } from '../harness/node.js';
import type { Progress } from './checks/progress.js';
import type { Load } from './clients/load.js';
import type { Sample } from './flatness.js';
import { topics } from './plan.js';

export const legend =
  'for each node: resident MiB, heap MiB of one thread, descriptors besides segments, MiB in segments, share of a core';

/** Samples one node's resources, and counts its background work as progress. */
export class NodeMonitor {
  readonly name: string;
  readonly samples: Sample[] = [];
  readonly #load: Load;
  readonly #node: PlannedNode;
  readonly #pid: number;
  readonly #progress: Progress;
  #usage: ReturnType<typeof meter>;

  constructor(load: Load, node: PlannedNode, progress: Progress) {
    this.name = `node ${node.nodeId}`;
    this.#load = load;
    this.#node = node;
    this.#pid = load.cluster.processes.server(node.nodeId).pid;
    this.#progress = progress;
    this.#usage = meter(this.#pid);
    progress.require(
      `${this.name} records compacted away`,
      `${this.name} bytes removed by retention`,
      'samples with fetch sessions',
    );
  }

  /** Returns the columns of `legend`. */
  async sample(seconds: number): Promise<string> {
    if (!existsSync(`/proc/${this.#pid}`)) throw new Error(`${this.name} has exited; see its log in ${this.#load.directory}`);
    const { residentKib, cpuSeconds, wallSeconds } = this.#usage();
    this.#usage = meter(this.#pid);
    const [residentMib, descriptors] = [residentKib / 1024, otherDescriptorsOf(this.#pid)];
    this.samples.push({ seconds, residentMib, descriptors });
    const page = await this.#load.cluster.metricsPage(this.#node).catch(() => undefined);
    if (page !== undefined) this.#countWork(page);
    const mib = (name: string) => (page === undefined ? undefined : metricIn(page, name) / 2 ** 20);
    const cells = [residentMib, mib('millrace_process_heap_bytes'), descriptors, mib('millrace_topic_data_bytes')];
    return `${cells.map((cell) => (cell?.toFixed(0) ?? '-').padStart(5)).join('')} ${(cpuSeconds / wallSeconds).toFixed(2)}`;
  }

  #countWork(page: string): void {
    writeFileSync(join(this.#load.directory, `node-${this.#node.nodeId}.metrics`), page);
    const ofEvents = (name: string) => metricIn(page, name, `"${topics.events.name}"`);
    const removedSize = ofEvents('millrace_topic_appended_bytes_total') - ofEvents('millrace_topic_data_bytes');
    this.#progress.totals.set(`${this.name} bytes removed by retention`, removedSize);
    this.#progress.totals.set(`${this.name} records compacted away`, metricIn(page, 'millrace_cleaner_removed_records_total'));
    if (metricIn(page, 'millrace_gateway_kafka_fetch_sessions') > 0) this.#progress.add('samples with fetch sessions');
    if (metricIn(page, 'millrace_damage_found_total') > 0) this.#load.report(`violation ${this.name} found a damaged replica`);
  }
}

/**
 * Counts a process's descriptors, except one for each existing file of a partition. Those come and go by the hundred as segments
 * roll and expire. A leaked one still counts, because its file is deleted or open twice.
 */
function otherDescriptorsOf(pid: number): number {
  const paths = readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
    try {
      return [readlinkSync(`/proc/${pid}/fd/${descriptor}`)];
    } catch {
      // The descriptor was closed in the meantime.
      return [];
    }
  });
  return paths.length - new Set(paths.filter((path) => path.includes('/data/topics/') && !path.endsWith('(deleted)'))).size;
}
