// The events of the Nexmark benchmark's online auction, with its usual proportions, sizes and skew.

export interface Person {
  readonly id: number;
  readonly name: string;
  readonly email: string;
  readonly creditCard: string;
  readonly city: string;
  readonly state: string;
  readonly dateTime: number;
  readonly extra: string;
}

export interface Auction {
  readonly id: number;
  readonly itemName: string;
  readonly description: string;
  readonly initialBid: number;
  readonly reserve: number;
  readonly dateTime: number;
  readonly expires: number;
  readonly seller: number;
  readonly category: number;
  readonly extra: string;
}

export interface Bid {
  readonly auction: number;
  readonly bidder: number;
  readonly price: number;
  readonly dateTime: number;
  readonly extra: string;
}

/** Bids are keyed by auction, and auctions by seller, so that only the second step of queries 5 and 7 repartitions. */
export type NexmarkEvent =
  | { readonly topic: 'persons'; readonly key: number; readonly value: Person }
  | { readonly topic: 'auctions'; readonly key: number; readonly value: Auction }
  | { readonly topic: 'bids'; readonly key: number; readonly value: Bid };

export type InputTopic = NexmarkEvent['topic'];

/** Each round has one person, 3 auctions and 46 bids, which makes 10,000 events per second of event time. */
const roundMs = 5;
const auctionsPerRound = 3;
const bidsPerRound = 46;
const filler = 'abcdefghijklmnopqrstuvwxyz '.repeat(16);

/** Yields the events of the given topics in time order, without end. The sequence is always the same. */
export function* nexmarkEvents(topics: readonly InputTopic[], startTime: number): Generator<NexmarkEvent, never> {
  let state = 1;
  const random = () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return state / 2 ** 32;
  };
  const below = (bound: number) => Math.floor(random() * bound);
  const text = (length: number) => filler.slice(below(27)).slice(0, length);
  const price = () => Math.round(100 * 10 ** (6 * random()));
  /** One id in each hundred is hot, and gets `hotShare` of the choices. The others go to the `recent` latest ids. */
  const choose = (last: number, hotShare: number, recent: number) =>
    random() < hotShare ? last - (last % 100) : last - below(Math.min(recent, last + 1));

  for (let round = 0; ; round++) {
    const dateTime = startTime + round * roundMs;
    if (topics.includes('persons')) {
      const details = { name: text(12), email: `${text(7)}@example.com`, creditCard: text(19), city: text(9), state: text(2) };
      yield { topic: 'persons', key: round, value: { id: round, ...details, dateTime, extra: text(60) } };
    }
    for (let index = 0; index < auctionsPerRound && topics.includes('auctions'); index++) {
      const [id, seller, initialBid] = [round * auctionsPerRound + index, choose(round, 0.75, 1000), price()];
      const item = { id, itemName: text(20), description: text(100), initialBid, reserve: initialBid + price() };
      const value = { ...item, dateTime, expires: dateTime + below(2000), seller, category: below(5), extra: text(210) };
      yield { topic: 'auctions', key: seller, value };
    }
    for (let index = 0; index < bidsPerRound && topics.includes('bids'); index++) {
      const auction = choose((round + 1) * auctionsPerRound - 1, 0.5, 100);
      const value = { auction, bidder: choose(round, 0.75, 1000), price: price(), dateTime, extra: text(20) };
      yield { topic: 'bids', key: auction, value };
    }
  }
}
