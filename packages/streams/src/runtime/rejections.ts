import type { BatchFailure } from '@millrace/client';
import type { TopicLimits } from '../contract.js';
import { schemaIdsOf } from '../graph/limits.js';

// Tasks check each record against its topic's configs, but the broker can still reject a batch:
//
// - Only the broker knows which schema IDs are registered.
// - It checks timestamps a little later, and with its own clock.
// - If the topic has a `compression.type`, it compresses the batch, which makes incompressible data larger.
//
// Each such rejection tightens the topic's limits. The instance then returns to its last commit, and this time the task's own
// check fails, so the error policy gets the input record.

/** How long the tightened limits last. A schema may have been registered meanwhile, or a clock corrected. */
const lifetimeMs = 60_000;
/** Each rejection doubles a margin. If the broker rejects a batch despite the largest margin, the instance stops. */
const timestampMarginsMs = { first: 1000, last: 64_000 };
const sizeMargins = { first: 256, last: 16_384 };

/** The limits that this instance adds to a topic's configured ones, after the broker has rejected a write. */
interface Tightening {
  readonly timestampMarginMs: number;
  readonly sizeMargin: number;
  readonly invalidSchemaIds: ReadonlyMap<string, string>;
}

const none: Tightening = { timestampMarginMs: 0, sizeMargin: 0, invalidSchemaIds: new Map() };

/** What the broker's recent rejections have shown about the topics that an instance writes. */
export class Rejections {
  readonly #byTopic = new Map<string, Tightening>();
  #expiresAt = 0;

  /** Records a rejection. Returns whether it has tightened the limits. If not, repeating the work would fail in the same way. */
  add(failure: BatchFailure, limits: TopicLimits, now: number): boolean {
    const known = this.#byTopic.get(failure.topic) ?? none;
    const change = changeFor(failure, limits, known);
    if (change === undefined) return false;
    if (this.#byTopic.size === 0) this.#expiresAt = now + lifetimeMs;
    this.#byTopic.set(failure.topic, { ...known, ...change });
    return true;
  }

  /**
   * Forgets the rejections if their time is up, and returns whether it did. Call it only after a commit, so that the instance
   * makes progress before the same records can be rejected again.
   */
  expire(now: number): boolean {
    if (this.#byTopic.size === 0 || now < this.#expiresAt) return false;
    this.#byTopic.clear();
    return true;
  }

  /** Returns the limits that tasks apply to a topic. */
  tighten(topic: string, limits: TopicLimits): TopicLimits {
    const { timestampMarginMs, sizeMargin, invalidSchemaIds } = this.#byTopic.get(topic) ?? none;
    // A margin takes at most half of a limit. With a small limit, it would otherwise make every record fail.
    const reduce = (limit: number, margin: number) => limit - Math.min(margin, Math.floor(limit / 2));
    return {
      ...limits,
      batchSizeMax: reduce(limits.batchSizeMax, sizeMargin),
      timestampBeforeMaxMs: reduce(limits.timestampBeforeMaxMs, timestampMarginMs),
      timestampAfterMaxMs: reduce(limits.timestampAfterMaxMs, timestampMarginMs),
      invalidSchemaIds,
    };
  }
}

function changeFor({ error, record }: BatchFailure, limits: TopicLimits, known: Tightening): Partial<Tightening> | undefined {
  if (error.code === 'invalid-timestamp' && known.timestampMarginMs < timestampMarginsMs.last)
    return { timestampMarginMs: 2 * known.timestampMarginMs || timestampMarginsMs.first };
  if (error.code === 'batch-too-large' && known.sizeMargin < sizeMargins.last)
    return { sizeMargin: 2 * known.sizeMargin || sizeMargins.first };
  if (error.code !== 'invalid-batch' || record === undefined || limits.validatedParts.length === 0) return undefined;
  const ids = schemaIdsOf(record, limits);
  if (known.invalidSchemaIds.has(ids)) return undefined;
  return { invalidSchemaIds: new Map(known.invalidSchemaIds).set(ids, error.reason) };
}
