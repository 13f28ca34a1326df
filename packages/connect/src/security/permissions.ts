// Limits a connector to the topics and schema subjects that its owner may use. The owner is the principal that last saved its
// settings. The worker reads and writes with its own login, so without this check any user could borrow the worker's permissions.
//
// The nodes evaluate the ACLs. The worker sends them its questions together with the owner's voucher, which is a node's signed
// record of the owner's login. A task calls `require` before it first uses a topic, and `confirm` before it moves records.

import { checkedNamesMax, type OwnerAction } from '@millrace/protocol/admin/connect';
import { actions } from '@millrace/protocol/security/actions';
import { NotGrantedError } from '../errors.js';
import { CallerRejectedError, type NodeApi } from './node-api.js';
import { adoptionAdvice, type Owner } from './owners.js';

interface Question {
  readonly action: OwnerAction;
  readonly name: string;
}

interface Subject {
  readonly api: NodeApi;
  readonly connector: string;
  readonly owner: Owner;
  onDenied(grant: string): void;
}

/** How long a permission check stays valid. A task moves records for at most this long after its owner has lost a permission. */
const confirmationLifetimeMs = 1_000;

/** The permissions that one validation, or one run of a task, relies on. */
export class OwnerPermissions {
  /** The connector and owner whose permissions are checked. Without security it is undefined, and everything is allowed. */
  readonly #subject: Subject | undefined;
  readonly #held = new Map<string, Question>();
  #confirmation = { startedAtMs: Number.NEGATIVE_INFINITY, result: Promise.resolve() };

  constructor(subject?: Subject) {
    this.#subject = subject;
  }

  get isEnforced(): boolean {
    return this.#subject !== undefined;
  }

  /** Throws a `NotGrantedError` unless the owner may do this at present. `confirm` repeats the check for reading and writing. */
  async require(action: OwnerAction, names: readonly string[]): Promise<void> {
    if (!this.isEnforced) return;
    const questions = names.map((name) => ({ action, name }));
    await this.#requireAll(questions);
    if (action === 'consume' || action === 'produce')
      for (const each of questions) this.#held.set(`${action} ${each.name}`, each);
  }

  /**
   * Throws unless the owner still exists and still has the read and write permissions that `require` has checked. Call it before
   * moving records.
   */
  confirm(): Promise<void> {
    const nowMs = performance.now();
    if (this.isEnforced && nowMs - this.#confirmation.startedAtMs > confirmationLifetimeMs)
      this.#confirmation = { startedAtMs: nowMs, result: this.#requireAll([...this.#held.values()]) };
    return this.#confirmation.result;
  }

  /** Returns the names on which the owner may perform the action. The others are not audited as denials. */
  async filter(action: OwnerAction, names: readonly string[]): Promise<readonly string[]> {
    if (names.length === 0) return names;
    const allowed = await this.#ask(
      names.map((name) => ({ action, name })),
      true,
    );
    return names.filter((_name, index) => allowed[index]);
  }

  /**
   * Whether the owner may read a subject that uses this schema. The check is needed because a producer can put any schema ID in a
   * record.
   */
  async mayReadSchema(id: number): Promise<boolean> {
    if (this.#subject === undefined) return true;
    return (await this.filter('readSubject', await this.#subject.api.subjectsOf(id))).length > 0;
  }

  async #requireAll(questions: readonly Question[]): Promise<void> {
    const allowed = await this.#ask(questions, false);
    const denied = questions.find((_question, index) => !allowed[index]);
    if (denied === undefined) return;
    const { owner, onDenied } = this.#subject as Subject;
    const { operation, resourceName: topic } = actions[denied.action](denied.name);
    onDenied(`${operation} on a topic`);
    throw new NotGrantedError(
      `the connector's owner, ${owner.principal}, lacks the ${operation} permission on the topic ${topic}; grant it with ` +
        `millrace acl create --principal ${owner.principal} --operation ${operation} --topic ${topic}`,
    );
  }

  async #ask(questions: readonly Question[], isFilter: boolean): Promise<readonly boolean[]> {
    if (this.#subject === undefined) return questions.map(() => true);
    const { api, owner, connector } = this.#subject;
    const answers: boolean[] = [];
    try {
      // With no questions, one request is still sent. It checks that the owner still exists.
      do {
        const part = questions.slice(answers.length, answers.length + checkedNamesMax);
        const { allowed } = await api.call<{ allowed: boolean[] }>('checks', {
          voucher: owner.voucher,
          questions: part,
          isFilter,
        });
        answers.push(...part.map((_question, index) => allowed[index] === true));
      } while (answers.length < questions.length);
      return answers;
    } catch (error) {
      if (!(error instanceof CallerRejectedError)) throw error;
      throw new NotGrantedError(`the connector has lost its owner, because ${error.message}; ${adoptionAdvice(connector)}`);
    }
  }
}
