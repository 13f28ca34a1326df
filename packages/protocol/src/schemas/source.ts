// What the parsers of users' schemas have in common. The registry, the SDK and Connect all use these parsers.

export interface SchemaSource {
  readonly text: string;
  /** The texts of all referenced schemas, by name. Each comes after those that it refers to. */
  readonly references: ReadonlyMap<string, string>;
}

/**
 * The registry parses strictly. Clients are lenient about whatever leaves the encoding clear, because a schema from another
 * registry has passed other checks, and a reader schema none.
 */
export type Strictness = 'strict' | 'lenient';

export class InvalidSchemaError extends Error {
  /** The `error_code` in the registry's response. */
  readonly code = 42201;
}

export function invalidSchema(reason: string): InvalidSchemaError {
  return new InvalidSchemaError(`Invalid schema: ${shortened(reason)}`);
}

/** Cuts the middle out of a text that quotes a client's input. */
export function shortened(text: string): string {
  return text.length <= 600 ? text : `${text.slice(0, 300)}…${text.slice(-300)}`;
}

export function childPath(path: string, name: string): string {
  return path === '' ? name : `${path}.${name}`;
}

/** The work allowed for parsing one schema, or for comparing two. A step costs about as much as parsing one character. */
export const stepsMax = 2_500_000;
const depthMax = 300;
const nameLengthMax = 1024;

/**
 * Bounds the time, memory and stack that a schema can cost. Every loop whose length is not linear in the text spends steps, and
 * every recursion over a client's input goes through `nested`. Counting makes the verdict the same on every node.
 */
export class SchemaBudget {
  #spent = 0;
  #depth = 0;

  get spent(): number {
    return this.#spent;
  }

  /** Call this before doing the work. */
  spend(steps: number): void {
    if (this.#spent + steps > stepsMax)
      throw invalidSchema(`it is too complex to check in ${stepsMax} steps; simplify it or the schemas that it references`);
    this.#spent += steps;
  }

  nested<T>(work: () => T): T {
    if (this.#depth === depthMax) throw invalidSchema(`it is nested more than ${depthMax} levels deep; flatten it`);
    this.spend(4);
    this.#depth++;
    try {
      return work();
    } finally {
      this.#depth--;
    }
  }

  /** Joins a scope and a name. A long scope is written once but copied into every name, so the copies are charged. */
  qualify(scope: string, name: string): string {
    const fullName = scope === '' ? name : `${scope}.${name}`;
    if (fullName.length > nameLengthMax) throw invalidSchema(`the name ${fullName} is longer than ${nameLengthMax} characters`);
    this.spend(1 + (fullName.length >> 3));
    return fullName;
  }
}
