// The messages of a logical replication connection, with version 1 of the pgoutput protocol. In that version the server sends
// only committed transactions, whole and in commit order. A log sequence number (LSN) is a byte position in the WAL. It is held
// in a number, which is exact for the first 8 PiB.

/** Column values in PostgreSQL's text format. `undefined` is an unchanged TOAST value, which the server does not send. */
export type Row = (string | null | undefined)[];

export interface Relation {
  readonly kind: 'relation';
  readonly oid: number;
  readonly schema: string;
  readonly name: string;
  readonly hasFullIdentity: boolean;
  readonly columns: readonly {
    readonly isIdentity: boolean;
    readonly name: string;
    readonly typeOid: number;
    readonly modifier: number;
  }[];
}

/** An insert, update or delete. */
export interface RowMessage {
  readonly kind: 'row';
  readonly op: 'c' | 'u' | 'd';
  readonly lsn: number;
  readonly oid: number;
  /** The old values of the replica identity; other columns are null. An update that keeps its key usually has none. */
  readonly before: Row | undefined;
  readonly after: Row | undefined;
}

export type Message =
  | Relation
  | RowMessage
  | { readonly kind: 'begin'; readonly commitLsn: number; readonly timeMicros: number; readonly id: number }
  | { readonly kind: 'commit'; readonly endLsn: number }
  | { readonly kind: 'origin'; readonly lsn: number; readonly name: string }
  | { readonly kind: 'truncate'; readonly lsn: number; readonly oids: readonly number[] }
  | { readonly kind: 'type' }
  | { readonly kind: 'keepalive'; readonly lsn: number; readonly wantsReply: boolean };

/** PostgreSQL's epoch, the start of the year 2000, in microseconds since 1970. */
const epochMicros = Date.UTC(2000, 0, 1) * 1000;

export function parseLsn(text: string): number {
  const [high = '', low = ''] = text.split('/');
  return Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16);
}

export function formatLsn(lsn: number): string {
  return `${Math.floor(lsn / 2 ** 32).toString(16)}/${(lsn % 2 ** 32).toString(16)}`.toUpperCase();
}

class Reader {
  readonly #bytes: Buffer;
  #position = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Advances by `size` bytes, and returns the position before them. */
  skip(size: number): number {
    const start = this.#position;
    this.#position += size;
    if (this.#position > this.#bytes.length) throw new Error('PostgreSQL sent a truncated replication message');
    return start;
  }

  uint8(): number {
    return this.#bytes.readUInt8(this.skip(1));
  }

  uint16(): number {
    return this.#bytes.readUInt16BE(this.skip(2));
  }

  uint32(): number {
    return this.#bytes.readUInt32BE(this.skip(4));
  }

  uint64(): number {
    return this.uint32() * 2 ** 32 + this.uint32();
  }

  tag(): string {
    return String.fromCharCode(this.uint8());
  }

  text(size: number): string {
    return this.#bytes.toString(undefined, this.skip(size), this.#position);
  }

  zeroTerminated(): string {
    const start = this.#position;
    while (this.uint8() !== 0);
    return this.#bytes.toString('utf8', start, this.#position - 1);
  }
}

/** Decodes the payload of one CopyData message. The result does not refer to `bytes`. */
export function decodeMessage(bytes: Buffer): Message {
  const reader = new Reader(bytes);
  const tag = reader.tag();
  const lsn = reader.uint64();
  if (tag === 'k') {
    reader.skip(8); // The server's clock.
    return { kind: 'keepalive', lsn, wantsReply: reader.uint8() === 1 };
  }
  if (tag !== 'w') throw unknownTag(tag);
  reader.skip(16); // The end of the WAL, and the server's clock.
  return readLogicalMessage(reader, lsn);
}

function readLogicalMessage(reader: Reader, lsn: number): Message {
  const tag = reader.tag();
  switch (tag) {
    case 'I':
      return readChange(reader, 'c', lsn);
    case 'U':
      return readChange(reader, 'u', lsn);
    case 'D':
      return readChange(reader, 'd', lsn);
    case 'B':
      return { kind: 'begin', commitLsn: reader.uint64(), timeMicros: reader.uint64() + epochMicros, id: reader.uint32() };
    case 'C':
      reader.skip(9); // Flags, and the start of the commit record.
      return { kind: 'commit', endLsn: reader.uint64() };
    case 'R':
      return readRelation(reader);
    case 'T': {
      const length = reader.uint32();
      reader.skip(1); // CASCADE and RESTART IDENTITY.
      return { kind: 'truncate', lsn, oids: Array.from({ length }, () => reader.uint32()) };
    }
    case 'O':
      return { kind: 'origin', lsn: reader.uint64(), name: reader.zeroTerminated() };
    case 'Y':
      return { kind: 'type' };
    default:
      throw unknownTag(tag);
  }
}

function readRelation(reader: Reader): Relation {
  return {
    kind: 'relation',
    oid: reader.uint32(),
    schema: reader.zeroTerminated(),
    name: reader.zeroTerminated(),
    hasFullIdentity: reader.tag() === 'f',
    columns: Array.from({ length: reader.uint16() }, () => ({
      isIdentity: reader.uint8() === 1,
      name: reader.zeroTerminated(),
      typeOid: reader.uint32(),
      modifier: reader.uint32() | 0,
    })),
  };
}

function readChange(reader: Reader, op: RowMessage['op'], lsn: number): RowMessage {
  const oid = reader.uint32();
  if (reader.tag() === 'N') return { kind: 'row', op, lsn, oid, before: undefined, after: readRow(reader) };
  const before = readRow(reader);
  if (op === 'd') return { kind: 'row', op, lsn, oid, before, after: undefined };
  reader.skip(1); // The tag of the new row.
  // The old row has the unchanged TOAST values that are part of the replica identity.
  const after = readRow(reader).map((value, index) => (value === undefined ? (before[index] ?? undefined) : value));
  return { kind: 'row', op, lsn, oid, before, after };
}

function readRow(reader: Reader): Row {
  const row: Row = new Array(reader.uint16());
  for (let index = 0; index < row.length; index++) {
    const tag = reader.tag();
    if (tag === 't') row[index] = reader.text(reader.uint32());
    else if (tag === 'n') row[index] = null;
    else if (tag === 'u') row[index] = undefined;
    else throw unknownTag(tag);
  }
  return row;
}

function unknownTag(tag: string): Error {
  return new Error(`PostgreSQL sent a replication message with the unknown tag ${JSON.stringify(tag)}`);
}

/** Encodes a standby status update in a CopyData message. The server may discard the WAL before `lsn`; 0 confirms nothing. */
export function encodeStatus(lsn: number, nowMs: number, wantsReply: boolean): Buffer {
  const bytes = Buffer.alloc(39);
  bytes.write('d');
  bytes.writeUInt32BE(bytes.length - 1, 1);
  bytes.write('r', 5);
  // The positions written, flushed and applied.
  for (const position of [6, 14, 22]) bytes.writeBigUInt64BE(BigInt(lsn), position);
  bytes.writeBigInt64BE(BigInt(nowMs * 1000 - epochMicros), 30);
  bytes.writeUInt8(Number(wantsReply), 38);
  return bytes;
}
