// Notices a data thread that stalls or spins. Both are measured by the kernel's scheduler statistics, and not by elapsed time, so a
// busy machine causes no finding.

import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { unlessAborted } from '@millrace/common/async';
import { expect } from 'vitest';
import type { Client } from './gateway/client.js';
import { currentMetricsOf } from './metrics.js';
import type { RunningNode } from './node-process.mjs';
import { password } from './security/secured-node.js';
import { logIn, userAuth } from './security/web-clients.js';

/** A request has stalled once a thread of its node has worked for this long, or else once the time limit for a hang has passed. */
const stall = { workedMs: 2000, hangMs: 60_000 };
/** A quiet thread runs, or waits for a core, for less than this share of the time. A timer of 1 ms would exceed the wake-ups. */
const quiet = { windowMs: 400, runnableShare: 0.5, wakeUpsPerMs: 0.4 };

/** Returns a function that tells what each thread of a process has done since this call. */
function measureThreads(pid: number) {
  const statisticsOf = (thread: string) => {
    try {
      return readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ').map(Number);
    } catch {
      // The thread has ended.
      return [];
    }
  };
  const before = readdirSync(`/proc/${pid}/task`).map((thread) => ({ thread, start: statisticsOf(thread) }));
  return () =>
    before.map(({ thread, start }) => {
      const [workedNs = 0, waitedNs = 0, wakeUpsCount = 0] = statisticsOf(thread).map((value, at) => value - (start[at] ?? 0));
      return { thread, workedMs: workedNs / 1e6, runnableMs: (workedNs + waitedNs) / 1e6, wakeUpsCount };
    });
}

/** Keeps a connection to every data thread of secured nodes, and sends one request after the other on each. */
export class ThreadWatch {
  readonly #nodes: readonly RunningNode[];
  readonly #clients: Client[] = [];
  readonly #failure = new AbortController();
  #isClosed = false;

  /** No other WebSocket client may have connected yet. */
  static async start(nodes: readonly RunningNode[]): Promise<ThreadWatch> {
    const watch = new ThreadWatch(nodes);
    await Promise.all(nodes.map((node) => watch.#connect(node)));
    return watch;
  }

  private constructor(nodes: readonly RunningNode[]) {
    this.#nodes = nodes;
  }

  /** Rejects as soon as a thread has stopped answering, also if that was before the call. */
  during<T>(work: Promise<T>): Promise<T> {
    return unlessAborted(work, this.#failure.signal);
  }

  /** Waits until no thread of any node is busy. */
  async untilQuiet(): Promise<void> {
    const findBusy = async () => {
      const [measures, startMs] = [this.#nodes.map(({ pid }) => measureThreads(pid)), performance.now()];
      await sleep(quiet.windowMs);
      const [threads, windowMs] = [measures.flatMap((measure) => measure()), performance.now() - startMs];
      return threads.filter(
        ({ runnableMs, wakeUpsCount }) =>
          runnableMs > quiet.runnableShare * windowMs || wakeUpsCount > quiet.wakeUpsPerMs * windowMs,
      );
    };
    await this.during(expect.poll(findBusy, { timeout: 20_000, interval: 0, message: 'a thread spins' }).toEqual([]));
  }

  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients) client.close();
  }

  /** The kernel picks a connection's thread, so this connects until each has one, and keeps only the first. */
  async #connect(node: RunningNode): Promise<void> {
    const [watched, spare] = [new Set<string>(), [] as Client[]];
    for (let isComplete = false; !isComplete;) {
      const client = await logIn(node.gateway, userAuth('admin'));
      const metrics = [...(await currentMetricsOf(node.url, `admin:${password}`))];
      const threads = metrics.filter(([series]) => series.startsWith('millrace_gateway_websocket_connections{'));
      const [series] = threads.find(([each, count]) => count > 0 && !watched.has(each)) ?? [];
      (series === undefined ? spare : this.#clients).push(client);
      if (series === undefined) continue;
      isComplete = watched.add(series).size === threads.length;
      const name = `the data thread ${series.match(/gateway="\d+"/)} of ${node.gateway}`;
      this.#probe(node, client).catch(({ message }) => this.#fail(`${name} has stopped answering: ${message}`, node));
    }
    for (const client of spare) client.close();
  }

  #fail(problem: string, { log }: RunningNode): void {
    if (!this.#isClosed) this.#failure.abort(new Error(`${problem}\n${log.slice(-10).join('\n')}`));
  }

  async #probe({ pid }: RunningNode, client: Client): Promise<void> {
    while (!this.#isClosed) {
      // Unlike a ping, this runs JavaScript. Unlike most requests, it needs no other thread.
      void client.request({ unsubscribe: { subscriptionId: 1 } });
      const isAnswered = () => client.messages.some(({ requestId }) => requestId > 1);
      await sleep(200);
      const measure = isAnswered() ? undefined : measureThreads(pid);
      for (let waitedMs = 0; !isAnswered(); waitedMs += 50) {
        const workedMs = Math.max(...(measure?.() ?? []).map((thread) => thread.workedMs));
        await sleep(50);
        if (client.closed !== undefined) throw new Error(`its connection has closed with ${JSON.stringify(client.closed)}`);
        if (!isAnswered() && (workedMs > stall.workedMs || waitedMs > stall.hangMs))
          throw new Error(`a request has waited for ${waitedMs} ms, in which a thread has worked for ${Math.round(workedMs)} ms`);
      }
      client.messages.length = 0;
    }
  }
}
