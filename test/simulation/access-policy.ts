// What an administrator has allowed, and which of its versions a node may have used at a time.
//
// A change takes effect at some moment after its call begins. Say a call that deletes an ACL runs from 10 s to 11 s. Node 1 applies
// it at 11 s, and node 2 is cut off. A read from 12 s to 13 s must then fail at node 1, but may succeed at node 2. So a change is
// *settled* at a node at the first of these times, but not before it was acknowledged:
//
// - The node has applied the change, and has had 100 ms to tell its threads.
// - The node's process has ended. The next one must catch up before it serves a client.
// - `security.max.isolation.ms` have passed since the acknowledgement.

import { setTimeout as sleep } from 'node:timers/promises';
import { knowledgeOf } from './invariants.js';
import type { SimulatedNode } from './nodes.js';
import type { WorkloadContext } from './workload.js';

export type User = 'ann' | 'bob';
/** The tokens that Ann has for herself, those that she issues for the visitor Vera, and the provider's for the visitor Pia. */
export type TokenHolder = 'ann' | 'vera' | 'pia';

export interface Policy {
  /** A deleted user has none. */
  readonly passwords: Readonly<Record<User, string | undefined>>;
  readonly acls: Readonly<Record<`${User} ${'read' | 'write'}`, boolean>>;
  /** What the provider's visitors may do besides reading their own keys. Without a rule set, they cannot log in. */
  readonly rules: { readonly mayWrite: boolean; readonly hasTeams: boolean } | undefined;
  /** The number of changes that have ended each holder's tokens. */
  readonly revocationsCounts: Readonly<Record<TokenHolder, number>>;
  /** Set once a node with a wrong clock may have stamped a revocation of the provider's tokens. A restart then ends them again. */
  readonly hasWrongCutoff: boolean;
  readonly producerByteRate: number | null;
}

interface Version {
  policy: Policy;
  readonly startedMs: number;
  readonly settledMs: Map<SimulatedNode, number>;
}

/** The time that a node's threads get to hear of a change. */
const threadsMs = 100;
const pollMs = 25;

export class PolicyHistory {
  readonly #context: WorkloadContext;
  readonly #versions: Version[] = [];
  /** When each node last judged tokens by a wrong clock. */
  readonly #wrongClockMs = new Map<SimulatedNode, number>();

  constructor(context: WorkloadContext, first: Policy) {
    this.#context = context;
    this.#versions.push({ policy: first, startedMs: 0, settledMs: new Map() });
    setInterval(() => {
      for (const node of context.nodes)
        if (node.host.clockSkewMs !== 0 && node.process !== undefined && !knowledgeOf(node.process).hasFoundTime)
          this.#wrongClockMs.set(node, performance.now());
    }, pollMs);
  }

  get latest(): Policy {
    return (this.#versions.at(-1) as Version).policy;
  }

  /** `call` resolves once the change is acknowledged, with any fields that only then turn out to differ. */
  async change(fields: Partial<Policy>, call: () => Promise<Partial<Policy> | undefined>): Promise<void> {
    const version = { policy: { ...this.latest, ...fields }, startedMs: performance.now(), settledMs: new Map() };
    this.#versions.push(version);
    const corrections = await call();
    version.policy = { ...version.policy, ...corrections };
    for (const node of this.#context.nodes) void this.#settle(node).then(() => version.settledMs.set(node, performance.now()));
  }

  /** The policies that any of these nodes may have used between `sinceMs` and now, oldest first. */
  possibleSince(sinceMs: number, nodes: readonly SimulatedNode[]): Policy[] {
    const isSettled = ({ settledMs }: Version) => nodes.every((node) => (settledMs.get(node) ?? sinceMs) < sinceMs);
    return this.#versions.slice(Math.max(0, this.#versions.findLastIndex(isSettled))).map(({ policy }) => policy);
  }

  /** A node that has found no majority for the time since its start judges tokens by its own clock. So does a single node. */
  hadWrongClockSince(sinceMs: number, nodes: readonly SimulatedNode[]): boolean {
    return nodes.some((node) => (this.#wrongClockMs.get(node) ?? Number.NEGATIVE_INFINITY) > sinceMs - threadsMs - pollMs);
  }

  async #settle({ process }: SimulatedNode): Promise<void> {
    const { plan, report } = this.#context;
    const endMs = performance.now() + (plan.security?.isolationMsMax ?? 0) + threadsMs;
    const { latestIndex } = report.controlPlane;
    let [isTelling, hasTold] = [false, false];
    for (; process?.isAlive && !hasTold && performance.now() < endMs; await sleep(pollMs)) {
      if (isTelling || knowledgeOf(process).appliedIndex < latestIndex) continue;
      isTelling = true;
      // These timers wait while the process is paused. A pause can use up one of them.
      process.after(threadsMs / 2, () =>
        process.after(threadsMs / 2, () => {
          hasTold = true;
        }),
      );
    }
  }
}
