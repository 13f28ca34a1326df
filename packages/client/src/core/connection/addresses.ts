/** The gateways that one connection may use, with the reason why each of them last failed. */
export class Addresses {
  readonly all: readonly string[];
  #current: string;
  #next: string;
  readonly #failures = new Map<string, string>();
  /** Addresses whose last attempt failed for a reason that retrying cannot fix. */
  readonly #refused = new Set<string>();

  /** `all` must contain `first`. */
  constructor(all: readonly string[], first: string) {
    this.all = all;
    this.#current = first;
    this.#next = first;
  }

  /** The URL in use, or the one that was tried last. */
  get current(): string {
    return this.#current;
  }

  /** Moves on to the next URL and returns it. */
  advance(): string {
    this.#current = this.#next;
    this.#next = this.all[(this.all.indexOf(this.#current) + 1) % this.all.length] ?? this.#current;
    this.#refused.delete(this.#current);
    return this.#current;
  }

  /** Makes `url` the next to be tried. */
  prefer(url: string): void {
    this.#next = url;
  }

  recordSuccess(): void {
    this.#failures.clear();
    this.#refused.clear();
  }

  recordFailure(reason: string): void {
    this.#failures.set(this.#current, reason);
  }

  /** Marks the current address as unusable. Returns true if all of them are. */
  refuse(): boolean {
    return this.#refused.add(this.#current).size === this.all.length;
  }

  /** Describes the failures since the connection was last open. */
  get failures(): string {
    const reasons = [...this.#failures].map(([url, reason]) =>
      this.all.length > 1 ? `${new URL(url).host}: ${reason}` : reason,
    );
    return reasons.join('; ') || 'not connected yet';
  }
}
