// Bounds what a request may cost a data thread, in every protocol (decision 0134).
//
// Work is counted in *elements*: one for each item of a list, and one for every 256 bytes that are not records. A *sender* is
// the key under which connections share limits, usually their user. A *visitor* is the holder of a limited token, typically a
// web page. A *step* is a part of a request that runs without a pause.
//
// 1. Requests get about 1 ms of each iteration of the event loop. The others wait, and their senders are served round-robin. A
//    long loop over a request's items or a response's rows continues in a later iteration (packages/common/src/stepwise.ts),
//    after about 0.25 ms.
// 2. Some steps, such as decoding and garbage collection, cannot be split. They take time in proportion to the elements, so the
//    elements are limited. Each request may have 1,000, plus 8 for each partition that its client may describe. Further
//    elements are charged to the sender's `quota.request.element.rate`, and one request may use 20 s of that quota.
// 3. Decoding stops at that limit, or at `request.elements.max` if that is lower, and the request is rejected.
// 4. A small request can concern thousands of partitions. A sender runs one such operation at a time, with a pause after each.

import { StorageFault } from '@millrace/common/assert';
import type { Clock } from '@millrace/common/clock';
import { actions } from '@millrace/protocol/security/actions';
import { networkOf } from '@millrace/protocol/security/host';
import { anonymousName, type Principal } from '@millrace/protocol/security/principal';
import type { ClusterWatch, DebugLog } from '../../model/ports.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import { createSharedTable, SharedTable, type SharedTableMemory } from '../../rpc/ring/shared-table.js';
import { visitorNameOf } from '../quotas/quota-enforcer.js';
import { TokenBucket } from '../quotas/token-bucket.js';
import { type BudgetName, type Holder, type OnBudgetFull, SenderBudget } from './sender-budget.js';
import { SerialTasks } from './serial-tasks.js';

export interface RequestSettings {
  readonly elementsMax: number;
  /** `quota.request.element.rate`, in elements per second. */
  readonly elementRate: number;
  /** Memory for requests that are delayed because their client is throttled. One client may use half of it. */
  readonly waitingSizeMax: number;
  /** Memory for the subscriptions of visitors. */
  readonly visitorsSizeMax: number;
  /** Shares the throttling of clients among all data threads. If absent, this thread throttles on its own. */
  readonly elementQuotas?: SharedTableMemory;
}

export const requestOutcomes = ['too-large', 'delayed', 'overloaded', 'exception'] as const;

export interface RequestCounts {
  decoded(elementsCount: number): void;
  yielded(): void;
  budgetFull(budget: BudgetName): void;
  limited(outcome: (typeof requestOutcomes)[number]): void;
}

export interface SchedulerPorts {
  readonly cluster: Pick<ClusterWatch, 'view'>;
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  /**
   * Runs a callback later. `hasSteps` says that some sender still has work queued. The callback then always waits for the event
   * loop's pending events (`setImmediate`). Otherwise a thread that has little to do may skip that wait.
   */
  readonly nextIteration: (callback: () => void, hasSteps: boolean) => void;
  readonly log: DebugLog;
  readonly count: RequestCounts;
  /** Ends the process. */
  readonly onFault: (error: unknown) => void;
}

/** A request with at most this many elements never counts against `quota.request.element.rate`. */
export const smallElementsMax = 1000;
const elementsPerPartition = 8;
const iterationMs = 1;
/**
 * While this many senders wait, as after a failover, iterations are longer. The rest of the event loop would otherwise take
 * most of the time.
 */
const crowd = { sendersCount: 128, iterationMs: 10 };
/**
 * How long a large request runs before other requests get the thread. It is short, because a produce request takes several
 * iterations of the event loop and can wait this long in each.
 */
const sliceMs = 0.25;
/** Below the 30 s after which most clients give up on a request. */
const throttleMsMax = 20_000;
/**
 * An idle sender may use this much of its element quota at once. A tool that describes all groups sends several large requests.
 */
const burstMs = 40_000;
const responseSizePerElement = 512;

/**
 * Returns the sender: the key under which clients are scheduled and throttled together. A user's scoped tokens have another
 * key than the user, so their holders cannot delay that user. Each visitor, an untrusted client such as a web page, gets a key of
 * its own: `tokens of alice`, a line break, and the visitor's name. No user name has a line break, so that key cannot equal
 * another user's.
 */
export function senderOf(principal: Principal): string {
  const { name, host, scope, visitor } = principal;
  if (name === anonymousName) return networkOf(host);
  if (visitor !== undefined) return `tokens of ${name}\n${visitorNameOf(principal)}`;
  return scope === undefined ? name : `tokens of ${name}`;
}

type StepsBySender = Map<string, (() => void)[]>;
type Client = Pick<Holder, 'principal' | 'sender'>;

/** Shares one data thread among the senders of requests. Each connection uses it through a `RequestQueue`. */
export class RequestScheduler {
  readonly settings: RequestSettings;
  readonly ports: SchedulerPorts;
  /** Memory for requests that are delayed because their sender is throttled. */
  readonly waiting: SenderBudget;
  /** Memory for partial results, while a response is being collected. */
  readonly gathered: SenderBudget;
  /** Memory for the state of subscribed partitions. */
  readonly subscribed: SenderBudget;
  readonly serialOperations = new SerialTasks(1024);
  /**
   * The steps that wait to run, by sender. The first sender is next. Users, clients before their login and visitors have a
   * map each. The maps are served round-robin too, so thousands of visitors delay a user no more than one does.
   */
  readonly #steps: readonly [StepsBySender, StepsBySender, StepsBySender] = [new Map(), new Map(), new Map()];
  #nextMap = 0;
  #iterationMs = iterationMs;
  readonly #elementQuotas: SharedTable;
  #usedMs = 0;
  #isIterationScheduled = false;
  /** Set when a request has given up the thread, which ends the steps of this iteration. */
  #hasYielded = false;

  constructor(settings: RequestSettings, ports: SchedulerPorts) {
    this.settings = settings;
    this.ports = ports;
    this.waiting = new SenderBudget('waiting-requests', this.onBudgetFull, settings.waitingSizeMax);
    this.subscribed = new SenderBudget('subscriptions', this.onBudgetFull, settings.waitingSizeMax, settings.visitorsSizeMax);
    this.gathered = new SenderBudget('results', this.onBudgetFull, 2 * this.responseSizeMax);
    this.#elementQuotas = new SharedTable(settings.elementQuotas ?? createSharedTable());
  }

  readonly onBudgetFull: OnBudgetFull = (budget, outcome, { name: principal, subject, host: address }, heldSize) => {
    this.ports.count.budgetFull(budget);
    const text =
      outcome === 'closed'
        ? 'a shared memory budget is full; closing the connections of its largest holder'
        : 'a shared memory budget is full; refusing requests until clients leave; add nodes, or give this one more --memory';
    const onceKey = `${budget} ${outcome === 'closed' ? `${principal} ${subject ?? address}` : ''}`;
    this.ports.log.info({ budget, principal, subject, address, heldSize }, text, onceKey);
  };

  /** The largest response, apart from its records. */
  get responseSizeMax(): number {
    return this.settings.elementsMax * responseSizePerElement;
  }

  /** Whether a step that has run for `runningMs` may go on in this iteration. */
  hasTime(runningMs = 0): boolean {
    return runningMs < sliceMs * (this.#iterationMs / iterationMs) && this.#usedMs + runningMs < this.#iterationMs;
  }

  /** Whether so many senders are waiting (see `crowd`) that the thread has no time to spare. */
  get isCrowded(): boolean {
    return this.#iterationMs > iterationMs;
  }

  mayRunNow(client: Client): boolean {
    return this.hasTime() && !this.#stepsOf(client).has(client.sender);
  }

  #stepsOf({ principal }: Client): StepsBySender {
    return this.#steps[principal.visitor !== undefined ? 2 : principal.name === anonymousName ? 1 : 0];
  }

  get #sendersCount(): number {
    return this.#steps[0].size + this.#steps[1].size + this.#steps[2].size;
  }

  /**
   * Records the time that a request has used. Only `#runIteration` resets the total. That is scheduled once the total reaches
   * 0.5 ms, so that a few cheap requests cause no extra callback.
   */
  spend(durationMs: number): void {
    this.#usedMs += durationMs;
    if (this.#usedMs >= iterationMs / 2) this.#scheduleIteration();
  }

  /** A step that continues a request goes first, so that a sender builds one large response at a time. */
  add(client: Client, step: () => void, place: 'first' | 'last'): void {
    const steps = this.#stepsOf(client).get(client.sender) ?? [];
    this.#hasYielded ||= place === 'first';
    if (place === 'first') steps.unshift(step);
    else steps.push(step);
    this.#stepsOf(client).set(client.sender, steps);
    this.ports.count.yielded();
    this.#scheduleIteration();
  }

  #scheduleIteration(): void {
    if (this.#isIterationScheduled) return;
    this.#isIterationScheduled = true;
    this.ports.nextIteration(() => this.#runIteration(), this.#sendersCount > 0);
  }

  #runIteration(): void {
    // If a new request has run for more than 1 ms, this callback may come before the sockets are polled again. The waiting
    // steps then skip this iteration, so that other clients' input is read first. With a crowd they run anyway.
    const isCrowded = this.#sendersCount >= crowd.sendersCount;
    const hasOverrun = this.#usedMs > iterationMs && !isCrowded;
    this.#iterationMs = isCrowded ? crowd.iterationMs : iterationMs;
    this.#usedMs = 0;
    if (!hasOverrun) this.#runSteps(isCrowded);
    // The steps' time is forgotten, so that a new request of a sender that has no waiting steps can start at once.
    this.#usedMs = 0;
    this.#isIterationScheduled = false;
    if (this.#sendersCount > 0) this.#scheduleIteration();
  }

  #runSteps(isCrowded: boolean): void {
    this.#hasYielded = false;
    while (this.#sendersCount > 0 && this.hasTime() && (isCrowded || !this.#hasYielded)) {
      this.#nextMap = (this.#nextMap + 1) % this.#steps.length;
      const map = this.#steps[this.#nextMap] as StepsBySender;
      const [next] = map;
      if (next === undefined) continue;
      const [sender, steps] = next;
      steps.shift()?.();
      map.delete(sender);
      if (steps.length > 0) map.set(sender, steps);
    }
  }

  /** Reports an exception in a request. The caller closes the connection. */
  onException(error: unknown, client: Readonly<Record<string, unknown>>): void {
    const { log, count, onFault } = this.ports;
    if (error instanceof StorageFault) onFault(error);
    count.limited('exception');
    const fields = { ...client, error: error instanceof Error ? error.stack : String(error) };
    const text = 'a request failed with an exception, which is a bug in Millrace; closing its connection';
    (log.error ?? log.info).call(log, fields, text);
  }

  /**
   * How many elements of each request do not count against `quota.request.element.rate`. Administrators are exempt from it, and
   * without security every client is an administrator.
   */
  exemptElementsOf(principal: Principal): number {
    const { authorizer, cluster } = this.ports;
    const { elementsMax } = this.settings;
    if (authorizer.allows(principal, actions.alterCluster)) return elementsMax;
    let count = smallElementsMax;
    for (const { name, partitions } of cluster.view.topics()) {
      if (authorizer.allows(principal, actions.describeTopic(name))) count += elementsPerPartition * partitions.length;
      if (count >= elementsMax) return elementsMax;
    }
    return count;
  }

  /** How many elements a request may have beyond the exempt ones. */
  get chargedElementsMax(): number {
    return (this.settings.elementRate * throttleMsMax) / 1000;
  }

  /** The token bucket that enforces `quota.request.element.rate` for one sender. */
  elementQuotaOf(sender: string): TokenBucket {
    const shape = { perSecond: this.settings.elementRate, burstMs, debtMsMax: throttleMsMax };
    return new TokenBucket(this.#elementQuotas, `elements of ${sender}`, shape, this.ports.clock);
  }
}
