import type { InputRecord, TopicLimits } from '../contract.js';
import type { ProcessingError } from '../errors.js';
import { type OutputRecord, recordProblem, timestampProblem } from './limits.js';

const headerOf = (name: string, value: unknown) => ({
  name: `__streams.errors.${name}`,
  value: Buffer.from(String(value).slice(0, 4096)),
});

/**
 * Returns the input record with the headers that Kafka Streams adds to dead letters (KIP-1034). If the topic would reject that, the
 * value is left out, and then the key and the original headers too. The header `omitted` says so. The caller must still check
 * the result, because the topic may reject even the smallest form.
 */
export function deadLetterOf(
  input: InputRecord | undefined,
  { cause, message, operator, topic, partition, offset }: ProcessingError,
  limits: TopicLimits | undefined,
  now: number,
): OutputRecord {
  const exception = cause instanceof Error ? cause.name : typeof cause;
  const details = Object.entries({ exception, message, operator, topic, partition, offset });
  const added = details.flatMap(([name, value]) => (value === undefined ? [] : [headerOf(name, value)]));
  const { key = null, value = null, timestamp = -1, headers = [] } = input ?? {};
  const substituteKey = limits?.needsKeys ? Buffer.from(`${topic ?? operator}-${partition}-${offset ?? now}`) : null;
  const whole: OutputRecord = {
    key: key ?? substituteKey,
    value,
    timestamp: timestamp >= 0 && timestampProblem(timestamp, limits, now) === undefined ? timestamp : now,
    headers: [...headers, ...added],
  };
  const withoutValue = { ...whole, value: null, headers: [...whole.headers, headerOf('omitted', 'value')] };
  const smallest = { ...withoutValue, key: substituteKey, headers: [...added, headerOf('omitted', 'key,value,headers')] };
  return [whole, withoutValue].find((record) => recordProblem(record, limits, now) === undefined) ?? smallest;
}
