import { createHash } from 'node:crypto';
import type { Formats, StoreDefinition } from '../graph/definitions.js';
import type { Handler, Lookup, Operator } from '../graph/node.js';
import { KeyCodec, toBytes } from '../serde.js';
import { afterPrefix, scan, sized } from './store-layout.js';
import type { Joiner } from './stream-join.js';

// A foreign-key join as in KIP-213. The two tables are partitioned differently, so they talk through two internal topics:
//
// 1. When a left row changes, its task sends a subscription to the task that owns the foreign key.
// 2. That task stores the subscription and responds with the right row. It responds again whenever the right row changes.
// 3. The left task joins the response with its row. A response carries a hash of the left row that it was meant for, and is
//    ignored if the row has changed since: responses from different tasks can overtake each other.

export interface ForeignKeyJoin {
  readonly name: string;
  readonly isLeftJoin: boolean;
  readonly joiner: Joiner;
  readonly foreignKeyOf: (value: unknown, key: unknown) => unknown;
  readonly left: Formats & { readonly lookup: Lookup };
  readonly right: Formats & { readonly lookup: Lookup };
  readonly subscriptions: StoreDefinition;
}

interface Subscription {
  /** The left row's store key. */
  readonly key: string;
  /** The left row's partition, which need not be the one that the default partitioner gives. */
  readonly partition: number;
  /** A hash of the left row. Null if the row was deleted. */
  readonly hash: string | null;
  /** False if the left row no longer refers to this foreign key, so that its subscription is deleted. */
  readonly isActive: boolean;
  /** Whether step 2 responds at once. `if-found` does so only if the right row exists. */
  readonly respond: 'always' | 'if-found' | 'never';
}

/** The value of a response: the hash, the right row, and the partition to send it to. */
export type Response = readonly [string | null, unknown, number];

function hashOf({ left, name }: ForeignKeyJoin, value: unknown): string | null {
  const bytes = toBytes(left.value, value, name);
  return bytes === null ? null : createHash('sha256').update(bytes).digest().toString('base64', 0, 18);
}

export function subscribe(join: ForeignKeyJoin): Operator {
  const leftKeys = new KeyCodec(join.left.key, join.name);
  const rightKeys = new KeyCodec(join.right.key, join.name);
  return (context, forward) => (key, value, timestamp, old) => {
    if (value == null && old == null) return;
    // If the user's function throws, the row has no foreign key. Only an error for the new row is reported, because that for the
    // old row was reported when it was written.
    const foreignKeyOf = (row: unknown, isNew: boolean) => {
      try {
        return row == null ? null : (join.foreignKeyOf(row, key) ?? null);
      } catch (error) {
        if (isNew) context.fail(join.name, error);
        return null;
      }
    };
    const from = foreignKeyOf(old, false);
    const to = foreignKeyOf(value, true);
    const common = { key: leftKeys.encode(key), partition: context.host.partition, hash: hashOf(join, value) };
    const send = (foreignKey: unknown, isActive: boolean, respond: Subscription['respond']) =>
      forward(foreignKey, { ...common, isActive, respond } satisfies Subscription, timestamp);
    const hasMoved = from !== null && (to === null || rightKeys.encode(from) !== rightKeys.encode(to));
    const isSent = to !== null || join.isLeftJoin;
    // The old foreign key responds only if no new subscription is sent. That response removes the joined row.
    if (hasMoved) send(from, false, isSent ? 'never' : 'always');
    if (isSent) send(to, true, hasMoved || join.isLeftJoin ? 'always' : 'if-found');
    else if (value != null) context.host.dropped('null', join.name);
  };
}

/** Step 2. The operator's two inputs are the subscriptions and the updates of the right table. */
export function respond(join: ForeignKeyJoin): Operator {
  const leftKeys = new KeyCodec(join.left.key, join.name);
  return (context, forward) => {
    const { store, keys } = context.open(join.subscriptions);
    const getRight = join.right.lookup(context);
    const send = ({ key, hash, partition }: Subscription, row: unknown, timestamp: number) =>
      forward(leftKeys.decode(key), [hash, row, partition] satisfies Response, timestamp);
    const onSubscription: Handler = (foreignKey, value, timestamp) => {
      const subscription = value as Subscription;
      if (foreignKey == null) return send(subscription, null, timestamp);
      const storeKey = sized(keys.encode(foreignKey)) + subscription.key;
      if (subscription.isActive) store.put(storeKey, { value, timestamp });
      else store.delete(storeKey);
      const row = getRight(foreignKey);
      if (subscription.respond === 'never' || (subscription.respond === 'if-found' && row === undefined)) return;
      send(subscription, subscription.isActive ? row?.value : null, Math.max(timestamp, row?.timestamp ?? 0));
    };
    const onRightUpdate: Handler = (foreignKey, row, timestamp) => {
      const prefix = sized(keys.encode(foreignKey));
      for (const [, { value }] of scan(store, prefix, afterPrefix(prefix))) send(value as Subscription, row, timestamp);
    };
    return [onSubscription, onRightUpdate];
  };
}

export function resolve(join: ForeignKeyJoin): Operator {
  return (context, forward) => {
    const getLeft = join.left.lookup(context);
    return (key, response, timestamp) => {
      const [hash, right] = response as Response;
      const left = getLeft(key)?.value;
      if (hash !== hashOf(join, left)) return;
      let joined: unknown = null;
      try {
        if (left !== undefined && (right !== null || join.isLeftJoin)) joined = join.joiner(left, right, key);
      } catch (error) {
        context.fail(join.name, error);
      }
      forward(key, joined, timestamp);
    };
  };
}
