import type { SearchPage } from '@millrace/client/admin';
import type { SearchFields } from '../tail/view.js';
import { admin } from './http.js';

// Pages through a search of a topic's records, for the console's record list (tail.ts). The node does the scanning, with the
// admin API's `searchRecords`. Each response has a page of matches and, unless the search is complete, a cursor from which the
// next request continues.

export type Direction = 'forward' | 'backward';

/** A search on the node, and how far it has come. */
export class Search {
  readonly #topic: string;
  /** The next request, or `undefined` if there is nothing more to ask for. */
  #fields: SearchFields | undefined;

  constructor(topic: string, fields: SearchFields | undefined) {
    this.#topic = topic;
    this.#fields = fields;
  }

  get isDone(): boolean {
    return this.#fields === undefined;
  }

  /** Fetches the next page. Until `accept` is called, that is the same page again, so a cancelled request skips nothing. */
  fetch(limit: number): Promise<SearchPage> {
    return admin({ retry: true, requestTimeoutMs: 40_000 }).searchRecords({ ...this.#fields, topic: this.#topic, limit });
  }

  accept({ cursor }: SearchPage): void {
    this.#fields = cursor === undefined ? undefined : { ...this.#fields, cursor };
  }
}
