// Batches the controller's commands into entries of the metadata log, so that many commands share one Raft round and one sync.
//
// Each command is decided against a *draft*: the committed metadata (the *image*) plus the records of the commands before it in
// the batch. If two commands in one batch create the topic `orders`, the second therefore fails. controller.ts proposes the batch
// to Raft, and then accepts or rejects all of its commands together.

import { assert } from '@millrace/common/assert';
import { concatBytes } from '@millrace/common/bytes';
import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Decision } from '../commands/decision.js';
import { placeOnDrives } from '../commands/drive-placement.js';
import type { Image } from '../metadata/image.js';
import { InvalidText } from '../metadata/records/fields.js';
import { decodeRecords, encodeRecords, type MetadataRecord } from '../metadata/records/record.js';
import { Draft } from '../metadata/reducer.js';

/** A queued command: its decision function, and callbacks for the outcome. */
export interface Command<A> {
  /** The command's name in log messages. */
  readonly name: string;
  /** Has no side effects, so an exception fails only this command. */
  decide(image: Image): Decision<A>;
  /** Exactly one of `reject` and `accept` is called, once. */
  reject(failure: Failure): void;
  /** Called when the command's records are committed, or if it produced none. */
  accept(response: A): void;
}

/** Commands that share one entry of the metadata log. */
export interface Batch {
  /** Empty if there is nothing to commit. */
  readonly content: Uint8Array;
  accept(): void;
  reject(failure: Failure): void;
}

/** An entry is a single write, so a larger one would delay the commands after it. */
const batchCountMax = 256;
const batchSizeMax = 2 ** 19;
/** A batch takes no further commands after this long, because the same thread must also send heartbeats. */
const batchMsMax = 10;

export interface QueuePorts {
  readonly capacity: number;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** The lowest metadata version in which the record may be written. */
  metadataVersionOf(record: MetadataRecord): number;
  onException(command: string, error: unknown): void;
}

/** A FIFO queue of commands. Each is decided against the image that results from those before it. */
export class CommandQueue {
  readonly #ports: QueuePorts;
  readonly #waiting: Command<unknown>[] = [];

  constructor(ports: QueuePorts) {
    this.#ports = ports;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Returns false if the queue is full. */
  add<A>(command: Command<A>): boolean {
    if (this.#waiting.length >= this.#ports.capacity) return false;
    this.#waiting.push(command as Command<unknown>);
    return true;
  }

  /** Adds a command that must not wait for others, even to a full queue. The caller limits how many it adds. */
  addFirst<A>(command: Command<A>): void {
    this.#waiting.unshift(command as Command<unknown>);
  }

  /**
   * Decides as many commands as fit in one entry. A failing command is rejected immediately, even if the cause is an
   * uncommitted command in the same entry. A client that retries will see that command's final outcome.
   */
  takeBatch(image: Image): Batch {
    const contents: Uint8Array[] = [];
    const accepted: { readonly command: Command<unknown>; readonly response: unknown }[] = [];
    const { clock, onException } = this.#ports;
    const endMs = clock.monotonicMs() + batchMsMax;
    const draft = new Draft(image);
    let size = 0;
    do {
      const command = this.#waiting.shift();
      if (command === undefined) break;
      let decided: Result<EncodedDecision, Failure>;
      try {
        decided = decideOn(draft, command, this.#ports);
      } catch (error) {
        onException(command.name, error);
        command.reject({ error: 'internal' });
        // The draft may be half changed, so the entry ends here.
        break;
      }
      if (!decided.ok) {
        command.reject(decided.error);
        continue;
      }
      size += decided.value.content.length;
      contents.push(decided.value.content);
      accepted.push({ command, response: decided.value.response });
    } while (accepted.length < batchCountMax && size < batchSizeMax && clock.monotonicMs() < endMs);
    return {
      content: concatBytes(contents),
      accept: () => {
        for (const { command, response } of accepted) command.accept(response);
      },
      reject: (failure) => {
        for (const { command } of accepted) command.reject(failure);
      },
    };
  }

  /** Rejects all queued commands. */
  rejectAll(failure: Failure): void {
    for (const command of this.#waiting.splice(0)) command.reject(failure);
  }
}

interface EncodedDecision {
  readonly content: Uint8Array;
  readonly response: unknown;
}

function decideOn(draft: Draft, command: Command<unknown>, ports: QueuePorts): Result<EncodedDecision, Failure> {
  const decision = command.decide(draft.image);
  if (!decision.ok) return failed(decision.error);
  const { records, response } = decision.value;
  const unreadable = checkReadable(draft.image, records, ports);
  if (unreadable !== undefined) return failed(unreadable);
  try {
    const content = encodeAndApply(draft, records);
    const placed = encodeAndApply(draft, placeOnDrives(draft.image, records));
    return ok({ content: concatBytes([content, placed]), response });
  } catch (error) {
    // Encoding comes first, so the draft is unchanged.
    if (error instanceof InvalidText) return failed({ error: 'invalid-request', message: error.message });
    throw error;
  }
}

/**
 * A committed entry that cannot be applied would stop every node, again after each restart. The records are therefore encoded,
 * decoded and applied to the draft first, exactly as the nodes will do it.
 */
function encodeAndApply(draft: Draft, records: readonly MetadataRecord[]): Uint8Array {
  const content = encodeRecords(records);
  const decoded = decodeRecords(content);
  const contradiction = decoded.ok ? draft.applyAll(decoded.value) : decoded.error.message;
  assert(contradiction === undefined, `a command produced records that the reducer rejects: ${contradiction ?? ''}`);
  return content;
}

/** A node that meets a record of an unknown kind must stop, so no command may write one before every node knows it. */
function checkReadable({ metadataVersion }: Image, records: readonly MetadataRecord[], ports: QueuePorts): Failure | undefined {
  let version = Math.max(metadataVersion, 1);
  for (const record of records) {
    if (record.type === 'metadata-version-set') version = Math.max(version, record.version);
    const needed = ports.metadataVersionOf(record);
    if (needed > version) {
      const message = `the change "${record.type}" needs metadata version ${needed}, but the cluster uses ${metadataVersion}; upgrade every node (see \`millrace cluster versions\`)`;
      return { error: 'unsupported-version', message };
    }
  }
  return undefined;
}
