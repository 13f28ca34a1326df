// Resolves the regular expressions with which members of KIP-848 consumer groups subscribe. Clients choose the expressions, and a
// cluster may have very many topics, so matching runs in the background in slices of 2 ms, and its results are cached.
// cluster-catalog.ts owns one instance for each data thread.
//
// Topic names are kept in order of creation, and each expression has a cursor into that list. A *pass* moves the cursor to the
// end, and then publishes the matches. An expression's *view* is the set of topics that its subscriber's ACLs let it describe.

import type { Clock } from '@millrace/common/clock';
import { compileTopicRegex } from '@millrace/common/linear-regex';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { excludeInternalPrefix } from '../../../model/groups/group-cluster.js';
import type { TopicView } from '../../../model/security/authorizer.js';
import { PacedTask, sliceMs } from './paced-task.js';

export interface RegexLimits {
  /** Maximum number of different expressions. An expression counts once for each view that it is used with. */
  readonly regexesMax: number;
  /** No new expression is accepted while the results hold this many names in total. At twice as many, large ones stop growing. */
  readonly matchesMax: number;
}

interface Entry {
  readonly regex: string;
  readonly view: TopicView | undefined;
  /** `undefined` until every name has been tested once. */
  names: readonly string[] | undefined;
  /** Index of the next name to test in `#created`. */
  next: number;
  /** Matches that are not in `names` yet. */
  found: string[];
  isUsed: boolean;
  /** The ACLs have changed, so every name must be tested again when the current pass ends. */
  needsNewPass: boolean;
}

/** Results with fewer names than this are kept up to date however large the others are. */
const smallCount = 100;

/**
 * Keeps the topic names that match each regular expression up to date. A new topic is tested once per expression. The
 * expressions take turns in short slices, so a slow one delays neither the thread nor, by much, the others.
 *
 * A name outside an expression's view is never tested or counted, so neither time nor the limits show whether it would match.
 */
export class RegexMatches {
  readonly #clock: Clock;
  readonly #limits: RegexLimits;
  readonly #onChange: () => void;
  readonly #task: PacedTask;
  readonly #entries = new Map<string, Entry>();
  /** The entries that are out of date, in the order of their turns. */
  readonly #queue = new Set<Entry>();
  readonly #existing = new Set<string>();
  /** Topic names in order of creation, including some deleted ones. */
  #created: string[] = [];
  /** The names in all `names` and `found` arrays. */
  #matchesCount = 0;

  /** `onChange` must lead to a call of `dropUnusedAfter`, but not before it returns. */
  constructor(clock: Clock, limits: RegexLimits, onChange: () => void) {
    this.#clock = clock;
    this.#limits = limits;
    this.#onChange = onChange;
    this.#task = new PacedTask(clock, () => this.#runSlice());
  }

  updateTopics(created: readonly string[], deleted: readonly string[]): void {
    if (created.length + deleted.length === 0) return;
    for (const name of deleted) this.#existing.delete(name);
    for (const name of created) {
      this.#existing.add(name);
      this.#created.push(name);
    }
    const isMostlyDeleted = this.#created.length > 2 * this.#existing.size;
    if (isMostlyDeleted) this.#created = [...this.#existing];
    for (const entry of this.#entries.values()) {
      if (isMostlyDeleted) {
        this.#matchesCount -= entry.found.splice(0).length;
        entry.next = 0;
      }
      this.#queue.add(entry);
    }
    if (this.#queue.size > 0) this.#task.request();
  }

  /** Called after the ACLs have changed. */
  updateViews(): void {
    const affected = [...this.#entries.values()].filter(({ view }) => view !== undefined);
    if (affected.length === 0) return;
    for (const entry of affected) {
      entry.needsNewPass = true;
      this.#queue.add(entry);
    }
    this.#task.request();
    // A member's view may have another key now.
    this.#onChange();
  }

  /** Returns an error message if the expression is invalid, or new while a limit is reached. */
  check(regex: string, view: TopicView | undefined): string | undefined {
    if (this.#entries.has(matchKey(regex, view))) return undefined;
    const compiled = compileTopicRegex(regex);
    if (!compiled.ok) return compiled.error;
    const { regexesMax, matchesMax } = this.#limits;
    if (this.#entries.size < regexesMax && this.#matchesCount < matchesMax) return undefined;
    // Some entries may be unused, and then the client's next attempt succeeds.
    this.#onChange();
    return `The coordinator already follows ${regexesMax} regular expressions or ${matchesMax} matching topics, which is its limit. Subscribe by name, or use an expression that other members use.`;
  }

  matching(regex: string, view: TopicView | undefined): readonly string[] | undefined {
    const entry = this.#entries.get(matchKey(regex, view)) ?? this.#add(regex, view);
    entry.isUsed = true;
    return entry.names;
  }

  /** Forgets the expressions for which `use` does not call `matching`. */
  dropUnusedAfter(use: () => void): void {
    for (const entry of this.#entries.values()) entry.isUsed = false;
    use();
    for (const [key, entry] of this.#entries) {
      if (entry.isUsed) continue;
      this.#entries.delete(key);
      this.#queue.delete(entry);
      this.#matchesCount -= countOf(entry);
    }
    for (const entry of this.#entries.values())
      if (entry.next < this.#created.length && this.#canGrow(entry)) this.#queue.add(entry);
    if (this.#queue.size > 0) this.#task.request();
  }

  close(): void {
    this.#task.cancel();
  }

  #add(regex: string, view: TopicView | undefined): Entry {
    const entry: Entry = { regex, view, names: undefined, next: 0, found: [], isUsed: true, needsNewPass: false };
    this.#entries.set(matchKey(regex, view), entry);
    this.#queue.add(entry);
    this.#task.runSoonest();
    return entry;
  }

  #runSlice(): void {
    const endMs = this.#clock.monotonicMs() + sliceMs;
    for (const entry of this.#queue) {
      this.#queue.delete(entry);
      this.#testNames(entry, endMs);
      if (entry.next === this.#created.length || !this.#canGrow(entry)) this.#endPass(entry);
      else this.#queue.add(entry);
      if (this.#clock.monotonicMs() >= endMs) break;
    }
    if (this.#queue.size > 0) this.#task.request();
  }

  /** A pass is never cut short by a change of the ACLs, so frequent changes cannot keep a result from being published. */
  #endPass(entry: Entry): void {
    this.#publish(entry);
    if (!entry.needsNewPass) return;
    entry.needsNewPass = false;
    entry.next = 0;
    this.#queue.add(entry);
  }

  #canGrow(entry: Entry): boolean {
    return this.#matchesCount < 2 * this.#limits.matchesMax || countOf(entry) < smallCount;
  }

  /**
   * Tests at least one name, if it may. The compiled expression is not kept, because its cache of states can grow to megabytes.
   */
  #testNames(entry: Entry, endMs: number): void {
    const hasWork = () => entry.next < this.#created.length && this.#canGrow(entry);
    if (!hasWork()) return;
    const compiled = compileTopicRegex(entry.regex);
    do {
      const name = this.#created[entry.next++] ?? '';
      if (!compiled.ok || !isVisible(entry, name) || !compiled.value(name)) continue;
      entry.found.push(name);
      this.#matchesCount += 1;
    } while (hasWork() && this.#clock.monotonicMs() < endMs);
  }

  #publish(entry: Entry): void {
    const before = entry.names;
    const all = [...(before ?? []), ...entry.found].sort();
    const names = all.filter((name, index) => name !== all[index - 1] && this.#existing.has(name) && isVisible(entry, name));
    this.#matchesCount += names.length - all.length;
    entry.found = [];
    if (before?.length === names.length && names.every((name, index) => name === before[index])) return;
    entry.names = names;
    this.#onChange();
  }
}

function matchKey(regex: string, view: TopicView | undefined): string {
  return `${view?.key ?? ''} ${regex}`;
}

function isVisible({ regex, view }: Entry, name: string): boolean {
  if (isInternalTopic(name) && regex.startsWith(excludeInternalPrefix)) return false;
  return view === undefined || view.includes(name);
}

function countOf({ names, found }: Entry): number {
  return (names?.length ?? 0) + found.length;
}
