// The messages of a proxy connection, on which a gateway calls a shard of another node.
//
//   frame:  header size u32 · header (JSON) · record batches          An empty frame is a heartbeat.
//
//   gateway                                    leader
//     start                              ──►
//                                        ◄──   window
//     call                               ──►
//                                        ◄──   result (a read has its batches), or failure
//                                        ◄──   tail …, ended        after the result of a `watch` call, under its ID
//     unwatch                            ──►
//     idle                               ──►                        no heartbeats until the gateway's next frame
//
// The *window* is the number of calls and bytes that may be in flight. The gateway stays within it, so the leader never has to
// stop reading. A *watch* is a call that stays open, and gets a *tail* whenever the partition's offsets advance. Unknown header
// fields are ignored.
//
// Appends take the replication link instead (leader-link.ts), whose limits the window states too.

import type { ByteString } from '@millrace/protocol/record-filter';
import type { Batches, FoundOffset, KeyQuery, KnownProducer, PartitionDescription, ReadResult, Tail } from '../../model/ports.js';
import {
  anything,
  array,
  between,
  boolean,
  type CallSchemas,
  count,
  failure,
  integer,
  matches,
  nothing,
  number,
  object,
  offset,
  oneOf,
  optional,
  partitionName,
  refine,
  type Schema,
  type TypeOf,
  text,
  typed,
  unchecked,
  union,
} from '../../rpc/schema.js';
import type { EpochEnd } from '../operations/end-of-epoch.js';
import type { EndsQuery, ForwardedCall, KeyQuestion } from '../partitions/remote-calls.js';
import { groupCalls, groupOperationCalls } from './group-calls.js';
import { fetchedSize, shareCalls } from './share-calls.js';
import { coordinatorCalls, marker, openTransaction, transactionContext } from './transaction-calls.js';

export type Header = Readonly<Record<string, unknown>>;

/** The most bytes that a `read` call may ask for. */
export const readSizeMax = 1 << 20;
/** The most bytes that a frame holds apart from its batches. The longest header lists the aborted transactions of a read. */
export const headerSizeMax = 2 << 20;

/** A partition under one leader epoch. The leader serves a call only in that epoch. */
const target = object({ ...partitionName, leaderEpoch: count });
export type Target = TypeOf<typeof target>;

/** What one connection may have in flight. A single call may exceed the sizes. */
const window = object({
  callsMax: count,
  /** The appends on the replication link may have this size together, and number half of `callsMax`. */
  appendSizeMax: count,
  /** The sum of the reads' `sizeMax`. */
  readSizeMax: count,
  /** The largest batch that the leader accepts. */
  batchSizeMax: count,
});
export type ProxyLimits = TypeOf<typeof window>;

/** A `ReadResult` or `Tail`, whose batches follow the header. */
export interface ReadHeader extends Omit<ReadResult, 'batches'>, Pick<Tail, 'isCommitted'> {
  readonly batches?: Pick<Batches, 'base' | 'next' | 'leaderEpoch'> | undefined;
}

const offsets = { logStart: offset, highWatermark: offset, lastStable: offset };
const compactionBounds = { purgedBelow: optional(count), replacedBelow: optional(count) };
const batchRange = optional(
  refine(
    typed<NonNullable<ReadHeader['batches']>>({ base: offset, next: offset, leaderEpoch: number }),
    ({ base, next }) => base < next,
  ),
);
const readHeader = typed<ReadHeader>({
  ...offsets,
  batches: batchRange,
  aborted: optional(array(typed({ producerId: count, firstOffset: offset }))),
  isCommitted: optional(boolean),
  ...compactionBounds,
});
const description = typed<PartitionDescription>({
  ...offsets,
  isHighWatermarkKnown: unchecked,
  logEnd: offset,
  leaderEpoch: count,
  size: count,
  segmentsCount: count,
  keyIndexSize: optional(count),
  replication: optional(typed({ logEnd: unchecked, followers: array(typed({ nodeId: count, end: offset })) })),
  compaction: optional(typed({ cleanedOffset: offset, dirtySize: count, isUncleanable: unchecked })),
  tiering: optional(
    typed({
      localStartOffset: offset,
      remoteEndOffset: offset,
      remoteSize: count,
      uploadLagSize: count,
      isLogStartKnown: unchecked,
    }),
  ),
});
const isolation = optional(oneOf('read_uncommitted', 'read_committed'));
const byteStrings = array(text as Schema<ByteString>);
const keyQuery = typed<KeyQuery>({
  keys: optional(typed({ keys: byteStrings, prefixes: byteStrings })),
  isolation: oneOf('read_uncommitted', 'read_committed'),
  isLatest: optional(boolean),
  sampling: optional(typed({ intervalMs: between(1, 2 ** 32 - 1), from: offset })),
  from: offset,
  until: offset,
  sizeMax: between(1, readSizeMax),
  sender: optional(text),
});
const keyReadHeader = object({
  batches: batchRange,
  ...compactionBounds,
  isIsolated: boolean,
  isUnfinished: optional(boolean),
  indexStart: count,
  indexEnd: count,
  durationMs: number,
});
export type KeyReadHeader = TypeOf<typeof keyReadHeader>;
const endsQuery = typed<EndsQuery>({
  topicId: partitionName.topicId,
  partition: optional(count),
  keyTtlMs: optional(count),
  isMirror: optional(boolean),
});
const keyQuestion = typed<KeyQuestion>({
  key: text as Schema<ByteString>,
  keyTtlMs: optional(count),
  skipsValue: optional(boolean),
  writeId: optional(text),
  from: optional(count),
});
/** The record's batch follows the header. */
const keyAnswer = object({
  record: optional(object({ offset: count, timestamp: number, isTombstone: boolean })),
  ...{ logStart: count, highWatermark: count, position: count },
  ...{ isContended: boolean, scannedSize: count, durationMs: number },
});
const noArguments = object({});

/** The transaction or the condition of an append, if it has one. */
export const appendContext = refine(
  object({
    transaction: optional(transactionContext),
    condition: optional(object({ offset, kind: oneOf('import', 'unchanged-from', 'latest-at') })),
  }),
  ({ transaction, condition }) => transaction === undefined || condition === undefined,
);
export type AppendFields = TypeOf<typeof appendContext>;

/** The methods of `ShardPort` that cross the connection. The fields of a request are in the header, beside `method`. */
const shardCalls = {
  read: { request: object({ offset: offset, sizeMax: between(1, readSizeMax), isolation }), response: readHeader },
  select: { request: object({ query: keyQuery }), response: union(nothing, keyReadHeader) },
  watch: { request: noArguments, response: readHeader },
  find: {
    request: object({ timestampMs: integer, isolation }),
    response: union(nothing, typed<FoundOffset>({ offset: offset, timestampMs: number, leaderEpoch: number })),
  },
  epochEnd: { request: object({ epoch: integer }), response: typed<EpochEnd>({ end: offset, leaderEpoch: number }) },
  describe: { request: noArguments, response: description },
  raiseLogStart: { request: object({ to: optional(offset) }), response: offset },
  producers: {
    request: noArguments,
    response: array(
      typed<KnownProducer>({
        producerId: number,
        producerEpoch: number,
        lastSequence: number,
        timestampMs: number,
        coordinatorEpoch: number,
        transactionStart: unchecked,
      }),
    ),
  },
};

const calls = {
  ...shardCalls,
  ...groupCalls,
  writeMarker: { request: object({ marker }), response: anything },
  // The response has the end offsets of many partitions. They are not validated here, which would cost a function call for
  // each. A value that is not a number makes only its own partition count as unavailable.
  ends: { request: object({ queries: array(endsQuery) }), response: array(refine(anything, Array.isArray)) },
  turn: { request: object({ key: text, holder: text, holdMs: count }), response: anything },
  readKey: { request: keyQuestion, response: keyAnswer },
  openTransactions: { request: noArguments, response: array(openTransaction) },
} satisfies Record<Exclude<Method['method'], keyof typeof operationCalls>, CallSchemas<unknown, unknown>>;

/** The methods that carry one of several operations. */
const operationCalls = { coordinate: coordinatorCalls, share: shareCalls, groupOperation: groupOperationCalls };
const operationCall = object({ operation: text, request: anything });
const anyMethod = object({ method: text, isolation, call: anything });

export type Method =
  | ForwardedCall
  | {
      [M in keyof typeof shardCalls]: { readonly method: M } & TypeOf<(typeof shardCalls)[M]['request']>;
    }[keyof typeof shardCalls];

const callHeader = object({ kind: oneOf('call'), id: count, target });
export type Call = TypeOf<typeof callHeader> & Method;

const notCall = union(
  // Ends any earlier connection of the same gateway, whose writes could otherwise be stored after later ones.
  object({ kind: oneOf('start'), gateway: count }),
  object({ kind: oneOf('unwatch'), id: count }),
  object({ kind: oneOf('idle') }),
);
export type ToLeader = Call | TypeOf<typeof notCall>;

const toGateway = union(
  object({ kind: oneOf('result'), id: count, value: anything }),
  object({ kind: oneOf('tail'), id: count, value: readHeader }),
  object({ kind: oneOf('failure', 'ended'), id: count, failure }),
  object({ kind: oneOf('window'), window }),
);
export type ToGateway = TypeOf<typeof toGateway>;

/** Everything that crosses the connection. tools/stable-surface.ts guards these schemas against incompatible changes. */
export const proxySchemas = { callHeader, notCall, toGateway, appendContext, ...calls, ...operationCalls };

/** Finds the schemas of a call, and the part of its header that is the request. An unknown call has no schemas. */
function findCall(header: unknown): readonly [CallSchemas<unknown, unknown> | undefined, unknown] {
  if (!matches(anyMethod, header)) return [undefined, undefined];
  const operations = entryOf<Table<CallSchemas<unknown, unknown>>>(operationCalls, header.method);
  if (operations === undefined) return [entryOf<CallSchemas<unknown, unknown>>(calls, header.method), header];
  const call = header.method === 'groupOperation' ? header : header.call;
  return matches(operationCall, call) ? [entryOf(operations, call.operation), call.request] : [undefined, undefined];
}

type Table<T> = Readonly<Record<string, T>>;

const entryOf = <T>(table: Table<T>, name: string) => (Object.hasOwn(table, name) ? table[name] : undefined);

export function isMethod(header: unknown): boolean {
  const [schemas, request] = findCall(header);
  return schemas !== undefined && matches(schemas.request, request);
}

export function isToLeader(header: Header): header is Header & ToLeader {
  return matches(callHeader, header) ? isMethod(header) : matches(notCall, header);
}

/** Checks all but the value of a result, which depends on the call: see `isResultOf`. */
export function isToGateway(header: Header, batchesSize: number): header is Header & ToGateway {
  return matches(toGateway, header) && (header.kind !== 'tail' || announcesBatches(header.value, batchesSize));
}

export function isResultOf(call: Method, value: unknown, batchesSize: number): boolean {
  const [schemas] = findCall(call);
  if (schemas === undefined || !matches(schemas.response, value)) return false;
  if (call.method === 'read' || call.method === 'watch' || call.method === 'select')
    return announcesBatches(value ?? {}, batchesSize);
  return call.method !== 'share' || call.call.operation !== 'acquire' || fetchedSize(value) === batchesSize;
}

/** Whether the header agrees with the message: it must describe batches if any follow it, and must not if none do. */
function announcesBatches({ batches }: Pick<ReadHeader, 'batches'>, batchesSize: number): boolean {
  return (batches === undefined) === (batchesSize === 0);
}
