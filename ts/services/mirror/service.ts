// The entry point of the mirror service, which copies topics from other Kafka clusters (*sources*) into this one. It runs on a
// worker thread of every node, and implements the admin API's requests to create, list and change mirrors.
//
// The mirrors' definitions are in the internal topic `__mirrors` (store.ts). Every node follows that topic, and has a runner
// (runner.ts) for each mirror, which copies the partitions that the node leads. A *promoted* mirror has been ended to make its
// topics writable, and needs no runner.

import { randomUUID } from 'node:crypto';
import { errorForName } from '@millrace/client/internal/core/errors';
import type {
  MirrorChange,
  MirrorFailback,
  MirrorService,
  MirrorStatus,
  MirrorSummary,
  NewMirror,
} from '@millrace/protocol/admin/mirror';
import type { ServiceContext, StartService } from '../service.js';
import { checkNewMirror, checkRegistry, clusterIdOf, stateAfter } from './control/definitions.js';
import { planFailback } from './control/promotion.js';
import { acceptLoss } from './control/recovery.js';
import { finalStatus, lookUpSummary, summaryOf } from './control/status.js';
import { forgetDeletedTopics } from './control/topic-sync.js';
import { PositionLog } from './copy/position-log.js';
import { invalidRequest, messageOf } from './errors.js';
import { metricsByMirror } from './metrics.js';
import { PeriodicTask } from './periodic-task.js';
import type { MirrorPorts, NodePorts } from './ports.js';
import { MirrorRunner } from './runner.js';
import { type Definition, keys, MirrorStore } from './store.js';

const mirrorsMax = 100;
const tickMs = 200;
const cleanUpIntervalMs = 3_000;

export const startMirrors: StartService = async (context) => {
  const store = new MirrorStore(context);
  // Read all of `__mirrors` first, or an old record could restart a mirror that has since been promoted.
  await store.sync();
  return new Mirrors(context, store);
};

class Mirrors implements MirrorService {
  readonly #context: ServiceContext;
  readonly #ports: NodePorts;
  readonly #runners = new Map<string, MirrorRunner>();
  readonly #cleanUp: PeriodicTask;
  #publishedSamples = '';

  constructor(context: ServiceContext, store: MirrorStore) {
    const { client, cluster, clock, log, fetch, markCopied } = context;
    this.#context = context;
    this.#ports = { client, cluster, clock, log, fetch, markCopied, store, positions: new PositionLog(context) };
    this.#cleanUp = new PeriodicTask(
      clock,
      () => forgetDeletedTopics(this.#ports).then(() => store.deleteOrphans()),
      (error) => log.debug({ reason: messageOf(error) }, 'could not delete unused mirror state; retrying'),
    );
    this.#tick();
  }

  async create(request: NewMirror): Promise<MirrorSummary> {
    const { clock, cluster, store } = this.#ports;
    checkNewMirror(request);
    if (request.acls && !this.#context.config['security.enable'])
      throw invalidRequest('ACLs cannot be copied while security is off here; start every node with --security-enable');
    const sourceClusterId = await clusterIdOf(request.source, clock);
    if (sourceClusterId === cluster.view.clusterId)
      throw invalidRequest('the source is this cluster; create the mirror on the destination');
    if (request.source.registry !== undefined) await checkRegistry(request.source.registry);
    const mirror: Definition = { ...request, id: randomUUID(), sourceClusterId, createdMs: clock.wallMs(), state: 'running' };
    await store.update(() => {
      if (store.mirror(mirror.name) !== undefined) throw invalidRequest(`the mirror ${mirror.name} already exists`);
      if (store.mirrors().length >= mirrorsMax)
        throw invalidRequest(`a cluster can have ${mirrorsMax} mirrors; delete one first`);
      return [[keys.mirror(mirror.name), mirror]];
    });
    return summaryOf(store, mirror);
  }

  async list(): Promise<readonly MirrorSummary[]> {
    const { store } = this.#ports;
    await store.sync();
    const mirrors = store.mirrors().toSorted((a, b) => a.name.localeCompare(b.name));
    return Promise.all(mirrors.map((mirror) => lookUpSummary(store, mirror, () => this.#portsOf(mirror))));
  }

  async status(name: string): Promise<MirrorStatus> {
    await this.#ports.store.sync();
    const mirror = this.#find(name);
    return mirror.state === 'promoted' ? finalStatus(this.#ports.store, mirror) : this.#runnerOf(mirror).status.get();
  }

  async failback(name: string): Promise<MirrorFailback> {
    await this.#ports.store.sync();
    return planFailback(this.#ports, this.#find(name));
  }

  async change(name: string, change: MirrorChange): Promise<MirrorSummary> {
    const { store } = this.#ports;
    await store.sync();
    const before = this.#find(name);
    await store.update(() => {
      const mirror = this.#find(name);
      const state = stateAfter(mirror, change);
      const ignore = change.action === 'promote' ? change.ignore : undefined;
      return [[keys.mirror(name), state === undefined ? null : { ...mirror, state, ignore }]];
    });
    if (change.action === 'resume' && change.acceptLoss) await acceptLoss(this.#portsOf(before));
    return summaryOf(store, store.mirror(name) ?? before);
  }

  #find(name: string): Definition {
    const mirror = this.#ports.store.mirror(name);
    if (mirror !== undefined) return mirror;
    throw errorForName('unknown-mirror', `the mirror ${name.slice(0, 100)} does not exist; see millrace mirror list`);
  }

  #portsOf(mirror: Definition): MirrorPorts {
    return { ...this.#runnerOf(mirror).ports, mirror };
  }

  #runnerOf(mirror: Definition): MirrorRunner {
    return this.#runners.getOrInsertComputed(mirror.id, () => new MirrorRunner(this.#ports, mirror));
  }

  #tick(): void {
    const { clock, store } = this.#ports;
    const mirrors = store.mirrors().filter(({ state }) => state !== 'promoted');
    for (const [id, runner] of this.#runners) {
      if (mirrors.some((mirror) => mirror.id === id)) continue;
      runner.close();
      this.#runners.delete(id);
    }
    for (const mirror of mirrors) this.#runnerOf(mirror).tick(mirror.state);
    if (store.isCoordinator) this.#cleanUp.startIfDue(cleanUpIntervalMs);
    this.#publishMetrics();
    clock.after(tickMs, () => this.#tick());
  }

  /** Publishing wakes every data thread, so it is skipped while nothing changes. */
  #publishMetrics(): void {
    const { metrics } = this.#context;
    const runners = [...this.#runners.values()];
    metrics.gauge('stopped').set(runners.reduce((sum, each) => sum + each.stoppedCount, 0));
    metrics.gauge('failing').set(runners.reduce((sum, each) => sum + each.failuresCount, 0));
    const samples = runners.map((runner) => runner.samples());
    const text = JSON.stringify(samples);
    if (text === this.#publishedSamples) return;
    this.#publishedSamples = text;
    const names = Object.keys(metricsByMirror) as (keyof typeof metricsByMirror)[];
    this.#context.publishMetrics(
      names.map((name) => ({ metric: metricsByMirror[name], samples: samples.flatMap((each) => each[name]) })),
    );
  }
}
