// Computes the result of each query directly from the events. A run ends when its output equals this, so a wrong result fails it.

import type { InputTopic, NexmarkEvent } from './events.js';
import { advanceMs, type Best, better, largeWindowMs, windowMs } from './queries.js';

/** The last value of each key for queries 5 and 7, and otherwise the number of results and the sum of their prices. */
export class Outcome {
  readonly windows = new Map<string, Best>();
  count = 0;
  sum = 0;

  add(key: string, value: Best | { readonly price: number }): void {
    if ('price' in value) {
      this.count++;
      this.sum += value.price;
    } else this.windows.set(key, { auction: value.auction, score: value.score, auctions: value.auctions });
  }

  toString(): string {
    return JSON.stringify({ count: this.count, sum: this.sum, windows: [...this.windows].sort() });
  }
}

export interface Model {
  readonly topics: readonly InputTopic[];
  add(event: NexmarkEvent): void;
  outcome(): Outcome;
}

export function modelOf(query: string): Model {
  if (query === 'q1') return priceModel(({ price }) => Math.floor((price * 908) / 1000));
  if (query === 'q2') return priceModel(({ auction, price }) => (auction % 123 === 0 ? price : undefined));
  if (query === 'q5') return windowModel(advanceMs, (count) => count + 1);
  if (query === 'q7') return windowModel(windowMs, Math.max);
  return joinModel(query === 'q8' ? windowMs : largeWindowMs);
}

function priceModel(priceOf: (bid: { auction: number; price: number }) => number | undefined): Model {
  const outcome = new Outcome();
  const add = ({ topic, value }: NexmarkEvent) => {
    const price = topic === 'bids' ? priceOf(value) : undefined;
    if (price !== undefined) outcome.add('', { price });
  };
  return { topics: ['bids'], add, outcome: () => outcome };
}

function windowModel(stepMs: number, nextScore: (score: number, price: number) => number): Model {
  /** By window start and auction. */
  const windows = new Map<number, Map<number, number>>();
  return {
    topics: ['bids'],
    add: ({ topic, value }) => {
      if (topic !== 'bids') return;
      for (let start = value.dateTime - (value.dateTime % stepMs); start > value.dateTime - windowMs; start -= stepMs) {
        const scores = windows.get(start) ?? new Map<number, number>();
        windows.set(start, scores.set(value.auction, nextScore(scores.get(value.auction) ?? 0, value.price)));
      }
    },
    outcome: () => {
      const outcome = new Outcome();
      for (const [start, scores] of windows) {
        const candidates = [...scores].map(([auction, score]): Best => ({ auction, score, auctions: 1 }));
        outcome.add(String(start), candidates.reduce(better));
      }
      return outcome;
    },
  };
}

function joinModel(withinMs: number): Model {
  const outcome = new Outcome();
  const registrationTimes: number[] = [];
  const add = ({ topic, value }: NexmarkEvent) => {
    if (topic === 'persons') registrationTimes[value.id] = value.dateTime;
    if (topic === 'auctions' && value.dateTime - (registrationTimes[value.seller] ?? 0) <= withinMs)
      outcome.add('', { price: value.reserve });
  };
  return { topics: ['persons', 'auctions'], add, outcome: () => outcome };
}
