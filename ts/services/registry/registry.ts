// The handlers of the schema registry's requests, which follow Confluent's REST API. They read `RegistryState`, this node's copy
// in memory of the topic `__schemas`, and write to that topic, which is called the log here.
//
// Every request first catches up with the log, so it sees what any node has acknowledged. The exception is a lookup by ID that
// finds its schema: an ID never changes its meaning, so consumers keep working while the topic has no leader.

import type {
  ReadOptions,
  RegisteredSchema,
  RegistryMethods,
  SchemaContent,
  SchemaKey,
  SchemaRequest,
  SubjectVersion,
  VersionKey,
} from '../../model/schema-registry.js';
import { candidateOf, matches } from './candidate.js';
import { findIncompatibilities, versionsToCheck } from './compatibility.js';
import { deleteSubject, deleteVersion } from './deletion.js';
import { RegistryError } from './errors.js';
import { serializeProtobuf } from './protobuf/protobuf.js';
import {
  findLatest,
  identified,
  listSchemas,
  registered,
  schemaOf,
  sourceOf,
  subjectsUsing,
  versionOf,
  versionsOf,
} from './queries.js';
import type { RegistryLog, SchemaRecord } from './records.js';
import { Registrar } from './registrar.js';
import { configOf, deleteConfig, deleteMode, modeOf, setMode, updateConfig } from './settings.js';
import type { RegistryState } from './state.js';
import type { RunJob, WorkQueue } from './work-queue.js';

export function createRegistry(state: RegistryState, log: RegistryLog, work: WorkQueue): RegistryMethods {
  const requests = new Requests(state, log, work);
  return { ...idMethods(requests), ...subjectMethods(requests), ...parsingMethods(requests), ...administrationMethods(requests) };
}

/** What the handlers of all requests share. */
class Requests {
  readonly state: RegistryState;
  readonly log: RegistryLog;
  readonly #work: WorkQueue;
  /** Until the log has been read to its end, the state may have schemas that were deleted long ago. */
  #isLoaded = false;

  constructor(state: RegistryState, log: RegistryLog, work: WorkQueue) {
    this.state = state;
    this.log = log;
    this.#work = work;
  }

  async current(): Promise<RegistryState> {
    await this.log.sync();
    this.#isLoaded = true;
    return this.state;
  }

  /**
   * Catches up with the log, unless a lookup has already found its schema. Clients do not retry after "unknown ID", so that
   * answer must be right. `ensureTopic` therefore first rules out that the topic exists and this node has not heard of it yet.
   */
  async catchUpUnless(isFound: boolean): Promise<void> {
    if (isFound && this.#isLoaded) return;
    await this.log.ensureTopic();
    await this.current();
  }

  parsing<T>({ client, content }: SchemaRequest, handle: (run: RunJob) => Promise<T>): Promise<T> {
    return this.#work.admit(client, JSON.stringify(content).length, (run) => this.current().then(() => handle(run)));
  }

  async formatted<T extends SchemaContent>(found: T, { client, isSerialized }: ReadOptions): Promise<T> {
    if (!isSerialized || found.schemaType !== 'PROTOBUF') return found;
    const serialize = (run: RunJob) => run((budget) => serializeProtobuf(sourceOf(this.state, found, budget), budget));
    return { ...found, schema: await this.#work.admit(client, 0, serialize) };
  }

  latest(subject: string, options: ReadOptions, isWanted: (schema: SchemaRecord) => boolean): Promise<RegisteredSchema> {
    const found = findLatest(this.state, versionsOf(this.state, subject, options.visibility), isWanted);
    if (found === undefined) throw new RegistryError('schemaNotFound', 'Schema not found');
    return this.formatted(found, options);
  }
}

function idMethods(requests: Requests) {
  const { state } = requests;
  async function schemaWith(key: SchemaKey, isCurrent: boolean): Promise<SchemaRecord> {
    await requests.catchUpUnless(!isCurrent && state.schemasWith(key).length > 0);
    return schemaOf(state, key);
  }
  return {
    async hasSchemaId({ subject, id }) {
      const isRegistered = () => state.versionsWith(id, 'all').some((version) => version.subject === subject);
      await requests.catchUpUnless(isRegistered());
      return isRegistered();
    },
    async subjectsUsing(key, isCurrent) {
      if (typeof key === 'object') return subjectsUsing(isCurrent ? await requests.current() : state, [key]);
      await schemaWith(key, isCurrent);
      return subjectsUsing(state, state.versionsWith(key, 'all'));
    },
    schema: async (key, options) => requests.formatted(identified(await schemaWith(key, false)), options),
    async versionsOfSchema(key, visibility) {
      await schemaWith(key, true);
      return state.versionsWith(key, visibility).sort(bySubjectAndVersion);
    },
  } satisfies Partial<RegistryMethods>;
}

function bySubjectAndVersion(left: SubjectVersion, right: SubjectVersion): number {
  if (left.subject === right.subject) return left.version - right.version;
  return left.subject < right.subject ? -1 : 1;
}

function subjectMethods(requests: Requests) {
  const { state } = requests;
  return {
    schemas: async (listing) => listSchemas(await requests.current(), listing),
    async subjects(prefix, visibility) {
      const subjects = (await requests.current()).subjects(visibility);
      return subjects.filter((subject) => subject.startsWith(prefix)).sort();
    },
    versions: async (subject, visibility) =>
      versionsOf(await requests.current(), subject, visibility).map((each) => each.version),
    async version(key, options) {
      const found = versionOf(await requests.current(), key, options.visibility);
      return requests.formatted(registered(found, schemaOf(state, found.id)), options);
    },
    async latestWithMetadata(subject, wanted, options) {
      await requests.current();
      return requests.latest(subject, options, ({ metadata }) =>
        [...wanted].every(([key, value]) => Object(metadata?.['properties'])[key] === value),
      );
    },
    async referencedBy(key) {
      const found = versionOf(await requests.current(), key, key.version === 'latest' ? 'live' : 'all');
      return state.schemasReferencing(found).flatMap(({ id }) => state.versionsWith(id, 'live'));
    },
  } satisfies Partial<RegistryMethods>;
}

function parsingMethods(requests: Requests) {
  const { state, log } = requests;
  const registrar = new Registrar(state, log);
  /** As in Confluent's registry, any schema is compatible with the latest version of a subject that has none. */
  function versionsNamed(subject: string, version: VersionKey['version'] | undefined) {
    if (version === undefined) return versionsToCheck(state, subject);
    return version === 'latest' ? state.versions(subject, 'live').slice(-1) : [versionOf(state, { subject, version }, 'live')];
  }
  return {
    async lookUp(request) {
      const candidate = await requests.parsing(request, (run) => run((budget) => candidateOf(state, request, budget)));
      return requests.latest(request.subject, request, (stored) => matches(candidate, stored));
    },
    async register(request) {
      const { schema, isNew } = await requests.parsing(request, (run) => registrar.register(request, run));
      return { schema: await requests.formatted(schema, request), isNew };
    },
    checkCompatibility: (request, version) =>
      requests.parsing(request, async (run) => {
        const candidate = await run((budget) => candidateOf(state, request, budget));
        return findIncompatibilities(state, candidate, versionsNamed(request.subject, version), run);
      }),
  } satisfies Partial<RegistryMethods>;
}

function administrationMethods(requests: Requests) {
  const { state, log } = requests;
  return {
    deleteVersion: (key, isPermanent) => log.update(() => deleteVersion(state, key, isPermanent)),
    async deleteSubject(subject, isPermanent) {
      const deleted: number[] = [];
      for (;;) {
        const { versions, isDone } = await log.update(() => deleteSubject(state, subject, isPermanent));
        deleted.unshift(...versions);
        if (isDone) return deleted;
      }
    },
    config: async (scope, defaultToGlobal) => configOf(await requests.current(), scope, defaultToGlobal),
    updateConfig: (scope, config) => log.update(() => updateConfig(state, scope, config)),
    deleteConfig: (scope) => log.update(() => deleteConfig(state, scope)),
    mode: async (scope, defaultToGlobal) => modeOf(await requests.current(), scope, defaultToGlobal),
    setMode: (scope, mode, isForced) => log.update(() => setMode(state, scope, mode, isForced)),
    deleteMode: (scope) => log.update(() => deleteMode(state, scope)),
  } satisfies Partial<RegistryMethods>;
}
