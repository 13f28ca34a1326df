// Connects a REST request to the schema registry, which runs as a service on a worker thread. The classes here call the service,
// check the client's permissions on subjects, and audit changes. The registry's routes use `RegistryCall`, and a search uses
// `RegistryAccess` to load the schemas of records.

import type { Result } from '@millrace/common/result';
import { type Action, actions } from '@millrace/protocol/security/actions';
import type { ReadOptions, RegistryFailure, RegistryMethods, SchemaKey, SubjectVersion } from '../../../model/schema-registry.js';
import type { ServiceCaller } from '../../../model/services.js';
import type { Access } from '../../authorization/access.js';
import { senderOf } from '../../requests/scheduler.js';
import type { HttpRequest } from '../message.js';
import type { RouteContext } from '../route.js';
import { RegistryParameters } from './parameters.js';
import { Rejection } from './responses.js';

type ValueOf<Name extends keyof RegistryMethods> = Awaited<ReturnType<RegistryMethods[Name]>>;

/** The registry as one client may use it. Its methods throw a `Rejection` to end the request. */
export class RegistryAccess {
  protected readonly access: Access;
  readonly #services: ServiceCaller;

  constructor({ access, operations }: RouteContext) {
    this.access = access;
    this.#services = operations.services;
  }

  /** See `ReadOptions.client`. */
  get client(): string {
    const { principal } = this.access.requester;
    return this.isVisitor ? senderOf(principal) : `${principal.name} ${principal.host}`;
  }

  get isVisitor(): boolean {
    return this.access.requester.principal.visitor !== undefined;
  }

  async invoke<Name extends keyof RegistryMethods>(
    method: Name,
    ...args: Parameters<RegistryMethods[Name]>
  ): Promise<ValueOf<Name>> {
    const delivered = await this.#services.call('registry', method, args);
    if (!delivered.ok) throw new Rejection(delivered.error);
    const result = delivered.value as Result<ValueOf<Name>, RegistryFailure>;
    if (!result.ok) throw new Rejection(result.error);
    return result.value;
  }

  require(action: Action): void {
    const denial = this.access.check(action);
    if (denial !== undefined) throw new Rejection(denial);
  }

  mayRead(subject: string): boolean {
    return this.access.allows(actions.readSubject(subject));
  }

  /** A client that may read a subject may also read the schemas that it references, or it could not decode the records. */
  async requireReadable(key: SchemaKey | SubjectVersion): Promise<void> {
    if (!this.access.isEnforced || (typeof key === 'object' && this.mayRead(key.subject))) return;
    let subjects: readonly string[] = [];
    for (const isCurrent of [false, true]) {
      subjects = await this.invoke('subjectsUsing', key, isCurrent);
      if (subjects.some((subject) => this.mayRead(subject))) return;
    }
    this.require({ ...actions.readSubject(subjects[0] ?? ''), isNamedByClient: typeof key === 'object' });
  }
}

/** One request to the registry's REST API. */
export class RegistryCall extends RegistryAccess {
  readonly request: HttpRequest;
  readonly parameters: RegistryParameters;
  readonly nowMs: number;

  constructor(context: RouteContext, request: HttpRequest, path: Readonly<Record<string, string>>) {
    super(context);
    this.request = request;
    this.nowMs = context.operations.clock.wallMs();
    this.parameters = new RegistryParameters(path, request.query);
  }

  get options(): ReadOptions {
    const { visibility, isSerialized } = this.parameters;
    return { client: this.client, visibility, isSerialized };
  }

  /** Audits a change, whether or not it succeeds. `outcomeOf` adds details, or returns `undefined` if nothing changed. */
  async audited<T>(
    change: string,
    details: object,
    pending: Promise<T>,
    outcomeOf: (result: T) => object | undefined = () => ({}),
  ): Promise<T> {
    const attempted = { subject: this.parameters.subject || undefined, ...details };
    try {
      const result = await pending;
      const outcome = outcomeOf(result);
      if (outcome !== undefined) this.access.recordChange(change, { ...attempted, ...outcome });
      return result;
    } catch (error) {
      if (error instanceof Rejection)
        this.access.recordChange(change, attempted, 'code' in error.reason ? String(error.reason.code) : error.reason.error);
      throw error;
    }
  }
}
