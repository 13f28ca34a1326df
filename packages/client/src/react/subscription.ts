import { useMemo, useState, useSyncExternalStore } from 'react';
import type { Client, TableStatus } from '../core/index.js';
import { useClient, useConnectionStatus } from './provider.js';

// What the hooks `useTable`, `useKey` and `useStream` share: opening a source of data when a component mounts, rendering again
// when it changes, and closing it on unmount. A hook's identity is the list of arguments, such as the topic, whose change
// requires a new source.

export interface SubscriptionOptions {
  /** While this is false, the hook reads nothing and its status is `loading`. Default: true. */
  readonly enabled?: boolean | undefined;
}

export interface SubscriptionState {
  readonly status: TableStatus;
  /** If the status is `closed`, the reason. Otherwise the most recent problem, such as a record that a deserializer rejected. */
  readonly error: Error | undefined;
}

/** An open table or consumer. */
export interface Source<State> {
  /** Returns an immutable copy of the current state. */
  read(): State;
  close(): void;
}

/** Opens a source, which calls `onChange` whenever `read` would return something new. */
type Open<Opened> = (client: Client, onChange: () => void) => Opened;

/**
 * An external store for one component. React may render without mounting, and may mount twice. So creating a store has no
 * effect, and its source is open exactly while React is subscribed.
 */
class Store<State extends SubscriptionState, Opened extends Source<State>> {
  source: Opened | undefined;
  readonly #client: Client | undefined;
  readonly #open: Open<Opened>;
  readonly #initial: State;
  #state: State;

  constructor(client: Client | undefined, open: Open<Opened>, initial: State) {
    this.#client = client;
    this.#open = open;
    this.#initial = initial;
    this.#state = initial;
  }

  readonly getSnapshot = (): State => this.#state;

  readonly subscribe = (notify: () => void): (() => void) => {
    if (this.#client === undefined) return () => undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isClosed = false;
    // The SDK handles one message from the node in many microtasks. A timer runs after all of them, so that they cause one
    // render.
    const source = this.#open(this.#client, () => {
      if (isClosed) return;
      timer ??= setTimeout(() => {
        timer = undefined;
        this.#state = source.read();
        notify();
      });
    });
    this.source = source;
    return () => {
      isClosed = true;
      clearTimeout(timer);
      this.source = undefined;
      this.#state = this.#initial;
      source.close();
    };
  };
}

/**
 * Returns the state of a source, which is opened again when the client or `identity` changes. `identity` is compared as JSON, and
 * `open` is taken from the render in which it changed. Inline options and functions therefore do not reopen anything.
 */
export function useSubscription<State extends SubscriptionState, Opened extends Source<State>>(
  identity: readonly unknown[],
  { enabled = true }: SubscriptionOptions,
  initial: State,
  open: Open<Opened>,
): readonly [State, { readonly source: Opened | undefined }] {
  const provided = useClient();
  const { status, error } = useConnectionStatus();
  const client = enabled ? provided : undefined;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `identity` is compared as JSON, and `open` is new in every render.
  const store = useMemo(() => new Store(client, open, initial), [client, JSON.stringify(identity)]);
  const state = useSyncExternalStore(store.subscribe, store.getSnapshot, store.getSnapshot);
  return [status === 'closed' ? { ...state, status, error } : state, store];
}

/**
 * Returns the first render's initial data, until the hook has loaded or `identity` changes. That data belongs to the first
 * render's topic and options, so it would be wrong for any others.
 */
export function useInitialData<Data>(
  identity: readonly unknown[],
  status: TableStatus,
  create: () => Data | undefined,
): Data | undefined {
  const json = JSON.stringify(identity);
  const [firstJson] = useState(json);
  const [data, setData] = useState(create);
  if (json === firstJson && (status === 'loading' || status === 'closed')) return data;
  if (data !== undefined) setData(undefined);
  return undefined;
}

export const toError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)));
