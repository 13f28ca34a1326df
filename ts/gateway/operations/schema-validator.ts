// Checks that the records of a batch carry registered schema IDs. It runs on the node that leads the partition.
//
// 1. A partition's batches leave in the order in which they came, also when one of them waits for the registry.
// 2. An ID counts as unregistered only after a lookup that began after the batch had arrived.
// 3. While the registry cannot say, a batch is rejected with a retriable error. It is never accepted unchecked.

import type { Clock } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import type { SchemaUse } from '@millrace/protocol/produce-rules';
import type { RecordProcessor, TopicRoute } from '../../model/ports.js';
import type { ServiceCaller } from '../../model/services.js';
import type { CancelHandle } from '../partitions/call-queue.js';
import { LeaderWaits } from '../partitions/leader-waits.js';
import { waitKeyOf } from '../partitions/leaders.js';
import type { Deadlines } from '../requests/deadlines.js';
import { isIntact } from './intact-batch.js';
import { SchemaIdCache, type SubjectId } from './schema-id-cache.js';
import type { RecordErrorBudget } from './topic-record-rules.js';

type SchemaVerdict = 'accepted' | 'invalid' | 'unavailable';

export interface SchemaValidatorPorts {
  readonly services: ServiceCaller;
  readonly deadlines: Deadlines;
  readonly clock: Clock;
  readonly recordWork: RecordProcessor;
  count(verdict: SchemaVerdict): void;
}

type Topic = Pick<TopicRoute, 'name' | 'rules'>;
type Release = (failure: Failure | undefined, batch: Uint8Array) => void;

interface UsedId extends SubjectId {
  readonly use: SchemaUse;
}

/** What is known about a batch so far. */
interface Findings {
  /** The IDs that the registry has not confirmed. */
  unconfirmed: readonly UsedId[];
  /** The first use of each ID that is missing or not registered. */
  readonly invalid: SchemaUse[];
  /** Why the check cannot continue. */
  failure: Failure | undefined;
}

const idsPerBatchMax = 1000;
/** The lookups for a batch end after this many invalid IDs, because each of them costs a call to the registry. */
const invalidIdsMax = 10;
const waitMs = 15_000;
/** The estimated memory of a `UsedId`. */
const usedIdSize = 128;

export class SchemaValidator {
  readonly #ports: SchemaValidatorPorts;
  readonly #cache: SchemaIdCache;
  readonly #waits: LeaderWaits;

  constructor(ports: SchemaValidatorPorts, waitingSizeMax: number) {
    this.#ports = ports;
    this.#cache = new SchemaIdCache(ports.services, ports.clock);
    this.#waits = new LeaderWaits(ports.deadlines, waitingSizeMax);
  }

  /** Also true just after validation was turned off, while earlier batches still wait. */
  appliesTo({ name, rules }: Topic, partition: number): boolean {
    return rules.schemaIds !== undefined || (!this.#waits.isEmpty && this.#waits.has(waitKeyOf(name, partition)));
  }

  /** Either calls `release` before it returns, or copies the batch and returns a handle that cancels the later call. */
  check(
    topic: Topic,
    partition: number,
    batch: Uint8Array,
    recordErrors: RecordErrorBudget,
    release: Release,
  ): CancelHandle | undefined {
    const findings = this.#inspect(topic, batch);
    const finish: Release = (obstacle, bytes) => {
      const failure = findings.invalid.length > 0 ? this.#reject(topic, bytes, findings.invalid, recordErrors) : obstacle;
      this.#ports.count(verdictOf(failure));
      release(failure, bytes);
    };
    const key = waitKeyOf(topic.name, partition);
    const nextLookup = () => this.#nextLookup(findings, recordErrors);
    if (this.#waits.has(key) || nextLookup() !== undefined)
      return this.#wait(key, findings, nextLookup, new Uint8Array(batch), finish);
    finish(findings.failure, batch);
    return undefined;
  }

  #inspect({ name, rules }: Topic, batch: Uint8Array): Findings {
    const unconfirmed: UsedId[] = [];
    const findings: Findings = { unconfirmed, invalid: [], failure: undefined };
    if (rules.schemaIds === undefined) return findings;
    const uses = this.#ports.recordWork.findSchemaUses(batch, rules.schemaIds, idsPerBatchMax);
    if (!uses.ok) findings.failure = invalid(`the records cannot be read: ${uses.error.message}`);
    else if (uses.value.length > idsPerBatchMax) findings.failure = tooManyIds;
    else {
      for (const use of uses.value) {
        if (use.id === undefined) findings.invalid.push(use);
        else unconfirmed.push({ subject: subjectFor(name, use), id: registryId(use.id), use });
      }
    }
    const isRejected = findings.failure !== undefined || findings.invalid.length > 0;
    return isRejected && !isIntact(batch) ? { unconfirmed: [], invalid: [], failure: { error: 'corrupt-batch' } } : findings;
  }

  /** Returns the ID to look up next, or `undefined` if the check is complete. */
  #nextLookup(findings: Findings, recordErrors: RecordErrorBudget): UsedId | undefined {
    const hasEnough = findings.invalid.length >= Math.min(recordErrors.left + 1, invalidIdsMax);
    if (hasEnough || findings.failure !== undefined) return undefined;
    findings.unconfirmed = findings.unconfirmed.filter((id) => !this.#cache.has(id));
    return findings.unconfirmed[0];
  }

  #wait(
    key: string,
    findings: Findings,
    nextLookup: () => UsedId | undefined,
    copy: Uint8Array,
    finish: Release,
  ): CancelHandle | undefined {
    const resume = () => {
      const next = nextLookup();
      if (next === undefined) {
        finish(findings.failure, copy);
        return true;
      }
      this.#cache.tryLookUp(next, (isRegistered) => {
        if (!isRegistered.ok) findings.failure = unavailable(isRegistered.error.message ?? 'it is not available');
        else if (!isRegistered.value) {
          findings.invalid.push(next.use);
          findings.unconfirmed = findings.unconfirmed.filter((id) => id !== next);
        }
        this.#waits.wake();
      });
      return false;
    };
    const onExpired = () => finish(unavailable(`no response within ${waitMs} ms`), copy);
    if (!this.#waits.has(key)) queueMicrotask(() => this.#waits.wake());
    const handle = this.#waits.add(key, {
      resume,
      limit: { waitMs, size: copy.length + findings.unconfirmed.length * usedIdSize, onExpired },
    });
    if (handle === undefined) finish(unavailable('too many batches are waiting for it'), copy);
    return handle;
  }

  /** Reads the batch again, to name the records that have one of the invalid IDs. */
  #reject({ name }: Topic, batch: Uint8Array, uses: readonly SchemaUse[], recordErrors: RecordErrorBudget): Failure {
    const found = this.#ports.recordWork.findWithSchemaIds(batch, uses, recordErrors.left);
    if (!found.ok) return invalid(`the records cannot be read: ${found.error.message}`);
    return recordErrors.reject(
      'invalid-batch',
      found.value.map((use) => ({ index: use.index, message: describeInvalid(name, use) })),
    );
  }
}

/** The registry writes a GUID with hyphens. */
function registryId(id: number | string): number | string {
  return typeof id === 'string' ? id.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : id;
}

function verdictOf(failure: Failure | undefined): SchemaVerdict {
  if (failure === undefined) return 'accepted';
  return failure.error === 'overloaded' ? 'unavailable' : 'invalid';
}

const partOf = ({ isKey }: SchemaUse) => (isKey ? 'key' : 'value');

const invalid = (message: string): Failure => ({ error: 'invalid-batch', message });

const tooManyIds = invalid(`the batch has more than ${idsPerBatchMax} different schema IDs; send smaller batches`);

const subjectFor = (topic: string, use: SchemaUse) => `${topic}-${partOf(use)}`;

function describeInvalid(topic: string, use: SchemaUse): string {
  const problem =
    use.id === undefined
      ? 'has no schema ID; write it with a schema registry serializer'
      : `has schema ID ${registryId(use.id)}, which is not registered under the subject ${subjectFor(topic, use)}`;
  return `the ${partOf(use)} of record ${use.index} ${problem} (confluent.${partOf(use)}.schema.validation)`;
}

function unavailable(reason: string): Failure {
  return { error: 'overloaded', message: `the batch was not stored, because the schema registry could not check it: ${reason}` };
}
