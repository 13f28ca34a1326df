// The Nexmark queries as topologies. Nexmark.java has the same ones for Kafka Streams, and model.ts their expected results.

import type { Stream, Table, Topology, Windowed } from '@millrace/streams';
import type { Auction, Bid, Person } from './events.js';

type Library = typeof import('@millrace/streams');

/** The best auction of a window, and how many auctions it was chosen from. */
export interface Best {
  readonly auction: number;
  readonly score: number;
  readonly auctions: number;
}

export const windowMs = 10_000;
export const advanceMs = 2000;
/** Longer than the whole input, so that the join keeps every record. */
export const largeWindowMs = 3_600_000;

export function better(one: Best, other: Best): Best {
  const isFirst = one.score > other.score || (one.score === other.score && one.auction < other.auction);
  return { ...(isFirst ? one : other), auctions: one.auctions + other.auctions };
}

/** `onInput` is called for every input record. */
export function nexmarkTopology(library: Library, query: string, output: string, onInput: () => void): Topology {
  const { Topology, serdes, hopping, tumbling } = library;
  const topology = new Topology();
  const read = <Value>(topic: string) =>
    topology.stream(topic, { key: serdes.string, value: serdes.json<Value>() }).peek(onInput);
  const results = (): { to(topic: string): void } => {
    switch (query) {
      case 'q1':
        return read<Bid>('bids').mapValues((bid) => ({ ...bid, price: Math.floor((bid.price * 908) / 1000) }));
      case 'q2':
        return read<Bid>('bids')
          .filter(({ auction }) => auction % 123 === 0)
          .mapValues(({ auction, price }) => ({ auction, price }));
      case 'q5': {
        const windows = hopping({ sizeMs: windowMs, advanceMs });
        return bestOfWindow(read<Bid>('bids').groupByKey().windowedBy(windows).count({ emit: 'final' }));
      }
      case 'q7': {
        const bids = read<Bid>('bids')
          .groupByKey()
          .windowedBy(tumbling({ sizeMs: windowMs }));
        const highest = bids.reduce((one, other) => (other.price > one.price ? other : one), { emit: 'final' });
        return bestOfWindow(highest.mapValues(({ price }) => price));
      }
      case 'q8':
      case 'q8-large':
        return read<Person>('persons').join(
          read<Auction>('auctions'),
          ({ id, name }, { reserve }) => ({ id, name, price: reserve }),
          {
            withinMs: query === 'q8' ? windowMs : largeWindowMs,
            graceMs: windowMs,
          },
        );
      default:
        throw new Error(`unknown query "${query}"`);
    }
  };
  results().to(output);
  return topology;
}

function bestOfWindow(scores: Table<Windowed<string>, number>): Stream<string, Best | null> {
  return scores
    .toStream()
    .map((score, { key, start }): [string, Best] => [String(start), { auction: Number(key), score: score ?? 0, auctions: 1 }])
    .groupByKey()
    .reduce(better)
    .coalesce()
    .toStream();
}
