import type { ConsumerEvent } from '@millrace/client';
import { count } from '../format/numbers.js';

/** Describes a consumer event for display in the record list. */
export function eventText(event: ConsumerEvent): string {
  const at = `Partition ${event.partition}`;
  switch (event.type) {
    case 'offset-out-of-range':
      return `${at}: offsets ${count(event.requestedOffset)} to ${count(event.offset - 1)} were removed by retention or deletion. Continuing at ${count(event.offset)}.`;
    case 'truncated':
      return `${at}: the log was truncated to offset ${count(event.offset)}. Records shown at or after it no longer exist.`;
    case 'topic-recreated':
      return `The topic was deleted and recreated. The following records are from the new topic.`;
    case 'topic-deleted':
      return `The topic was deleted.`;
    case 'partition-added':
      return `${at} was added to the topic.`;
    case 'partition-removed':
      return `The topic was recreated without partition ${event.partition}.`;
    case 'partition-failed':
      return `${at} is temporarily unavailable, retrying: ${event.error.message}`;
  }
}
