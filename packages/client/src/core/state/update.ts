// Implements `client.update`: a read-modify-write of one key of a topic, with optimistic concurrency (docs/internals/keys.md).
//
// Say a counter is 10 at offset 104. An update reads it, calls the user's function, and writes 11 on the condition that the key
// is still at 104. If another client has written first, the write conflicts, and all three steps run again.
//
// With retries alone, the client nearest to the leader would always win. So the read after a conflict waits for a *turn*, a
// period in which the node makes other updates of the key wait (ts/gateway/operations/key-turns.ts). The write ends the turn. An
// update that writes nothing ends it with an empty `writeRecord`, or else the others would wait until it times out.
//
// A topic that is *declared* with `defineTopic` may have a schema, and the user's function then gets the schema's output instead
// of the stored JSON. Writing that back has two dangers:
//
// - The schema may strip fields that it does not know. They are put back before the write (unknown-fields.ts).
// - The schema may transform the value. If it multiplies by 100, a stored 5 is read as 500, and writing that back would make it
//   50,000. The update detects that a value would be *transformed again*, and refuses to build on it.

import { unlessAborted } from '@millrace/common/async';
import {
  aFunction,
  aNumber,
  checkArgument,
  checkedLater,
  checkOptions,
  checkRange,
  checkTopicName,
  type Shape,
  timerMsMax,
} from '../arguments.js';
import { unlessDisconnected } from '../connection/disconnect-timeout.js';
import { aKey, bytesOf } from '../consumer/filter.js';
import { type Context, withRetries } from '../context.js';
import { isReadDifferently, isTransformedAgain, withDeserializers } from '../declaration.js';
import { ConflictError, invalidArgument, RecordError, TimeoutError, UnknownTopicError } from '../errors.js';
import { topicWaitMs } from '../recent-topics.js';
import { headersOf, type ProducerRecord, serializeValue } from '../record.js';
import { headerDecoder, type Serializer } from '../serde.js';
import { isDeclared, type Topic, withNames } from '../topic.js';
import { findOrCreate } from '../topic-creation.js';
import { deserialized, type GetOptions, getShape, readKey, recordOf } from './get.js';
import { findUnknownFields } from './unknown-fields.js';
import { rejectWrite, type WriteProgress, writeIf } from './write.js';

/** Returns the key's next value, `null` to delete the key, or `undefined` to leave it as it is. It may be called several times. */
export type Updater<Old, Next> = (old: Old | undefined) => Next | null | undefined | PromiseLike<Next | null | undefined>;

/** Like `T`, but its arrays may be readonly at any depth. TypeScript infers readonly arrays for a `const` type parameter. */
export type OrReadonly<T> =
  | T
  | (T extends readonly (infer Element)[]
      ? number extends T['length']
        ? readonly OrReadonly<Element>[]
        : Readonly<T>
      : T extends object
        ? { [Field in keyof T]: OrReadonly<T[Field]> }
        : never);

export interface UpdateOptions<Key, Value, Next> extends GetOptions<Key, Value>, Pick<ProducerRecord, 'headers'> {
  readonly valueSerializer?: Serializer<Next>;
  /** How long to keep trying, not counting the wait for this client's earlier updates of the key. Default: 2 minutes. */
  readonly timeoutMs?: number;
}

type Options = UpdateOptions<unknown, unknown, never>;

const updateShape: Shape<Options> = { ...getShape, valueSerializer: aFunction, headers: checkedLater, timeoutMs: aNumber };

/** The longest that other clients wait for this one's turn. It doubles with each conflict, so a slow function succeeds too. */
const turnMs = { initial: 1000, max: 8000 };

/** Runs a client's updates. Updates of the same key run one after the other, because in parallel all but one would conflict. */
export class Updates {
  readonly #context: Context;
  /** Resolves when the last update of each key has ended. */
  readonly #last = new Map<string, Promise<void>>();

  constructor(context: Context) {
    this.#context = context;
  }

  async update(topic: Topic, key: string | Uint8Array, change: Updater<never, unknown>, options: Options) {
    checkTopicName('update', topic);
    checkArgument('update', 'the key', key, aKey);
    checkArgument('update', 'the function', change, aFunction);
    checkOptions('update', options, updateShape);
    const timeoutMs = checkRange('timeoutMs', options.timeoutMs ?? 120_000, 1, timerMsMax);
    const bytes = new Uint8Array(bytesOf(key));
    const name = `${withNames(topic)} ${bytes}`;
    const previous = this.#last.get(name);
    const { promise: ended, resolve: end } = Promise.withResolvers<void>();
    this.#last.set(name, ended);
    void ended.then(() => this.#last.get(name) === ended && this.#last.delete(name));
    const progress: WriteProgress = { mayBeStored: false, signal: options.signal };
    const run = async () => {
      await previous;
      // A user's function that never returns must not block the key forever, so the next update may start after 8 s.
      const cancel = this.#context.clock.after(turnMs.max, end);
      return this.#run(topic, bytes, change, options, timeoutMs, progress).finally(cancel);
    };
    return unlessAborted(run().finally(end), options.signal).catch((error) => rejectWrite(progress, error));
  }

  /** Waits for the updates that have been started, unless the connection stays lost. */
  async close(): Promise<void> {
    if (this.#last.size > 0) await unlessDisconnected(this.#context, Promise.all(this.#last.values()));
  }

  async #run(
    given: Topic,
    key: Uint8Array,
    change: Updater<never, unknown>,
    options: Options,
    timeoutMs: number,
    progress: WriteProgress,
  ) {
    const context = this.#context;
    const { clock, connection } = context;
    const { signal, valueSerializer, onError } = options;
    const readOptions = withDeserializers(options, [given]);
    const topic: string = withNames(given);
    const headers = headersOf(options.headers);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const remainingMs = () => Math.max(1, deadlineMs - clock.monotonicMs());
    for (let attempt = 0; ; attempt++) {
      const request = { topic, key, turnMs: Math.min(turnMs.initial * 2 ** attempt, turnMs.max), hasConflicted: attempt > 0 };
      const read = await readKey(context, request, remainingMs(), signal).catch(async (error: unknown) => {
        if (!(error instanceof UnknownTopicError) || typeof given === 'string') throw error;
        await withRetries(context, Math.min(remainingMs(), topicWaitMs), (ms) => findOrCreate(context, given, ms));
        return readKey(context, request, remainingMs(), signal);
      });
      const stored = await recordOf(context, topic, read);
      let value: Uint8Array | null | undefined;
      try {
        let old = await deserialized(stored, readOptions);
        const isTransformed = old !== undefined && isTransformedAgain(given, old.value);
        // A hostile writer could store a value that is transformed again, to block all updates of the key. So with `onError`, the
        // value is reported as invalid, and `change` is called as if the key had none.
        if (stored && isTransformed && onError) {
          onError(new RecordError('corrupt-data', stored, 'the value cannot be updated', { cause: transformedAgain(topic) }));
          old = undefined;
        }
        // Deserializes the record once more without the schema, to find the fields that the schema has stripped.
        const unchecked =
          old && isDeclared(given) && given.schema && withDeserializers(options, [{ ...given, schema: undefined }]);
        const restore = unchecked && findUnknownFields((await deserialized(stored, unchecked))?.value, old?.value);
        const next = await change(old?.value as never);
        signal?.throwIfAborted();
        // There is nothing to write. The record is deserialized anew, because `change` may have modified the old value in place.
        if (next === undefined || (next === null && stored === undefined))
          return old && (await deserialized(stored, readOptions));
        if (remainingMs() === 1) throw new TimeoutError('timed-out', `update: nothing was written within ${timeoutMs} ms`, true);
        if (next !== null && isTransformed && !onError) throw transformedAgain(topic);
        let whole = restore ? restore(next) : next;
        // Restored fields must not change what readers get. Say the schema is a union that strips `discount` from a draft, but
        // keeps it in an order. A hostile writer could store a draft with a discount, which would take effect when this update
        // turns the draft into an order.
        if (stored && whole !== next && isDeclared(given) && isReadDifferently(given, next, whole)) {
          if (!onError) throw changedByUnknown(topic);
          onError(new RecordError('corrupt-data', stored, 'its unknown fields are dropped', { cause: changedByUnknown(topic) }));
          whole = next;
        }
        const bytes = serializeValue(given, whole, valueSerializer);
        // The old value was treated as invalid. If the new one would be transformed again too, the schema is at fault and not a
        // writer. The update must then fail, or every later one would also discard the key's value.
        if (stored && isTransformed && bytes !== null) {
          const replacement = await deserialized({ ...stored, value: bytes }, readOptions);
          if (replacement && isTransformedAgain(given, replacement.value)) throw transformedAgain(topic);
        }
        value = bytes;
      } finally {
        // No write will follow, so an empty request ends the turn.
        if (value === undefined && read.hasTurn)
          connection.request({ writeRecord: { topic, key } }, 'writeRecord').catch(() => undefined);
      }
      try {
        const write = { topic, key, value, headers, timestamp: clock.wallMs() };
        const { partition, offset, timestamp } = await writeIf(
          context,
          write,
          { ifOffset: stored?.offset, position: read.position },
          remainingMs(),
          progress,
        );
        if (value === null) return undefined;
        // Builds the record as a later read would return it. If this client is a visitor (it has a limited token, as a web page
        // does), the node has named it as the record's author.
        const named = headers.map((header) => ({ name: headerDecoder.decode(header.name), value: header.value }));
        const identity = connection.welcome?.identity;
        const by = identity?.isVisitor && { author: identity.author, authorIssuer: identity.principal };
        return await deserialized({ topic, partition, offset, timestamp, key, value, headers: named, ...by }, readOptions);
      } catch (error) {
        if (!(error instanceof ConflictError) || remainingMs() === 1) throw error;
      }
    }
  }
}

const changedByUnknown = (topic: string) =>
  invalidArgument(
    `update: stored fields that the schema of topic '${topic}' has stripped would change the new value; add them to the schema as optional`,
  );

const transformedAgain = (topic: string) =>
  invalidArgument(
    `update: the schema of topic '${topic}' would transform the value a second time; use one without that transform`,
  );
