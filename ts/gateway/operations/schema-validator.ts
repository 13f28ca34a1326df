// Checks that the records of a batch carry registered schema IDs. It runs on the node that leads the partition.
//
// 1. A partition's batches leave in the order in which they came, also when one of them waits for the registry.
// 2. An ID counts as unregistered only after a lookup that began after the batch had arrived.
// 3. While the registry cannot say, a batch is rejected with a retriable error. It is never accepted unchecked.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { SchemaUse } from '@millrace/protocol/produce-rules';
import type { RecordProcessor, TopicRoute } from '../../model/ports.js';
import type { ServiceCaller } from '../../model/services.js';
import type { CancelHandle } from '../call-queue.js';
import type { Deadlines } from '../deadlines.js';
import { LeaderWaits } from '../leader-waits.js';
import { waitKeyOf } from '../leaders.js';
import { isIntact } from './intact-batch.js';
import { type LookupResult, SchemaIdCache, type SubjectId } from './schema-id-cache.js';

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

const idsPerBatchMax = 1000;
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
  check(topic: Topic, partition: number, batch: Uint8Array, release: Release): CancelHandle | undefined {
    const finish: Release = (failure, bytes) => {
      this.#ports.count(verdictOf(failure));
      release(failure, bytes);
    };
    const key = waitKeyOf(topic.name, partition);
    const ids = this.#idsIn(topic, batch);
    if (this.#waits.has(key) || (ids.ok && !ids.value.every((id) => this.#cache.has(id))))
      return this.#wait(key, ids, new Uint8Array(batch), finish);
    finish(ids.ok ? undefined : ids.error, batch);
    return undefined;
  }

  #idsIn({ name, rules }: Topic, batch: Uint8Array): Result<readonly UsedId[], Failure> {
    if (rules.schemaIds === undefined) return ok([]);
    const uses = this.#ports.recordWork.findSchemaUses(batch, rules.schemaIds, idsPerBatchMax);
    const ids = uses.ok ? idsOf(name, uses.value) : failed(invalid(`the records cannot be read: ${uses.error.message}`));
    return ids.ok || isIntact(batch) ? ids : failed({ error: 'corrupt-batch' });
  }

  #wait(key: string, ids: Result<readonly UsedId[], Failure>, copy: Uint8Array, finish: Release): CancelHandle | undefined {
    let unconfirmed = ids.ok ? ids.value : [];
    let failure = ids.ok ? undefined : ids.error;
    const resume = () => {
      unconfirmed = unconfirmed.filter((id) => !this.#cache.has(id));
      const [next] = unconfirmed;
      if (next === undefined || failure !== undefined) {
        finish(failure, copy);
        return true;
      }
      this.#cache.tryLookUp(next, (result) => {
        failure = failureOf(next, result);
        this.#waits.wake();
      });
      return false;
    };
    const onExpired = () => finish(unavailable(`no response within ${waitMs} ms`), copy);
    if (!this.#waits.has(key)) queueMicrotask(() => this.#waits.wake());
    const handle = this.#waits.add(key, {
      resume,
      limit: { waitMs, size: copy.length + unconfirmed.length * usedIdSize, onExpired },
    });
    if (handle === undefined) finish(unavailable('too many batches are waiting for it'), copy);
    return handle;
  }
}

function idsOf(topic: string, uses: readonly SchemaUse[]): Result<readonly UsedId[], Failure> {
  if (uses.length > idsPerBatchMax)
    return failed(invalid(`the batch has more than ${idsPerBatchMax} different schema IDs; send smaller batches`));
  const ids: UsedId[] = [];
  for (const use of uses) {
    if (use.id === undefined) return failed(invalidRecord(use, 'has no schema ID; write it with a schema registry serializer'));
    ids.push({ subject: `${topic}-${partOf(use)}`, id: typeof use.id === 'string' ? withHyphens(use.id) : use.id, use });
  }
  return ok(ids);
}

function withHyphens(guid: string): string {
  return guid.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

function failureOf({ subject, id, use }: UsedId, result: LookupResult): Failure | undefined {
  if (!result.ok) return unavailable(result.error.message ?? 'it is not available');
  return result.value
    ? undefined
    : invalidRecord(use, `has schema ID ${id}, which is not registered under the subject ${subject}`);
}

function verdictOf(failure: Failure | undefined): SchemaVerdict {
  if (failure === undefined) return 'accepted';
  return failure.error === 'overloaded' ? 'unavailable' : 'invalid';
}

const partOf = ({ isKey }: SchemaUse) => (isKey ? 'key' : 'value');

const invalid = (message: string): Failure => ({ error: 'invalid-batch', message });

function invalidRecord(use: SchemaUse, problem: string): Failure {
  const message = `the ${partOf(use)} of record ${use.index} ${problem} (confluent.${partOf(use)}.schema.validation)`;
  return { ...invalid(message), recordIndex: use.index };
}

function unavailable(reason: string): Failure {
  return { error: 'overloaded', message: `the batch was not stored, because the schema registry could not check it: ${reason}` };
}
