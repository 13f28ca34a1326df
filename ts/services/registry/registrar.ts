// Registers a schema under a subject: parses it, checks its compatibility, and writes it in one atomic update of `__schemas`.
//
// Parsing and comparing are slow, so they happen before the update and hold up no other subject. The update then goes ahead only
// if what they read is unchanged. Otherwise two schemas could each be checked against version 1, and become versions 2 and 3.

import type { RegisteredSchema, RegisterRequest } from '../../model/schema-registry.js';
import { candidateOf, pinned } from './candidate.js';
import { findIncompatibilities, versionsToCheck } from './compatibility.js';
import { RegistryError } from './errors.js';
import type { RegistryLog, Update } from './records.js';
import { planRegistration } from './registration.js';
import type { RegistryState } from './state.js';
import type { RunJob } from './work-queue.js';

interface Registration {
  readonly schema: RegisteredSchema;
  readonly isNew: boolean;
}

const attemptsMax = 100;

export class Registrar {
  readonly #state: RegistryState;
  readonly #log: RegistryLog;
  readonly #lastBySubject = new Map<string, Promise<unknown>>();

  constructor(state: RegistryState, log: RegistryLog) {
    this.#state = state;
    this.#log = log;
  }

  /** One client's registrations for a subject run in order, since each would invalidate the checks of the others. */
  async register(request: RegisterRequest, run: RunJob): Promise<Registration> {
    const key = `${request.client}\n${request.subject}`;
    const start = () => this.#register(request, run);
    const registration = this.#lastBySubject.get(key)?.then(start, start) ?? start();
    this.#lastBySubject.set(key, registration);
    try {
      return await registration;
    } finally {
      if (this.#lastBySubject.get(key) === registration) this.#lastBySubject.delete(key);
    }
  }

  async #register(request: RegisterRequest, run: RunJob): Promise<Registration> {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const registration = await this.#attempt(request, run);
      if (registration !== undefined) return registration;
    }
    throw new RegistryError('tooManyRequests', `Other clients keep changing subject ${request.subject}; retry later`);
  }

  async #attempt(request: RegisterRequest, run: RunJob): Promise<Registration | undefined> {
    const state = this.#state;
    const inputs = this.#inputsOf(request);
    const isOutdated = () => !areIdentical(inputs, this.#inputsOf(request));
    const candidate = await run((budget) => candidateOf(state, request, budget));
    const preview = planRegistration(state, request, candidate);
    if (preview.changes.length === 0) return { schema: preview.result, isNew: false };
    const versions = request.imported === undefined ? versionsToCheck(state, request.subject) : [];
    const reasons = await findIncompatibilities(state, candidate, versions, run);
    if (isOutdated()) return undefined;
    if (reasons.length > 0) throw incompatible(request.subject, reasons);
    return this.#log.update((): Update<Registration | undefined> => {
      if (isOutdated()) return { changes: [], result: undefined };
      const { changes, result } = planRegistration(state, request, candidate);
      return { changes, result: { schema: result, isNew: changes.length > 0 } };
    });
  }

  /** The records that the checks depend on. A record that changes is replaced, so they can be compared by identity. */
  #inputsOf({ subject, content: { references = [] } }: RegisterRequest): readonly unknown[] {
    const state = this.#state;
    const referenced = references.map((reference) => state.version(pinned(state, reference)));
    return [state.configs.get(''), state.configs.get(subject), ...referenced, ...versionsToCheck(state, subject)];
  }
}

function areIdentical(left: readonly unknown[], right: readonly unknown[]): boolean {
  return left.length === right.length && left.every((each, index) => each === right[index]);
}

function incompatible(subject: string, reasons: readonly string[]): RegistryError {
  const summary = `Schema being registered is incompatible with an earlier schema for subject "${subject}"`;
  return new RegistryError('incompatibleSchema', `${summary}, details: [${reasons.join(', ')}]`);
}
