// The handshake that starts every connection between nodes. With mutual TLS, it follows the TLS handshake and is encrypted.
//
//   dialer                                  listener
//     "MRPP" · size u32 · Hello (JSON)  ──►
//                                       ◄──  "MRPP" · size u32 · Welcome or Rejection (JSON)
//
// On a replication or proxy connection, the dialer sends nothing more until it has the response, and the listener nothing
// more until the dialer has sent again. Neither end can then have read past the handshake, so each may hand its socket to
// another thread or to native code.
// Unknown JSON fields are ignored, so a later release can add some without a new version.

import { failed, ok, type Result } from '@millrace/common/result';
import {
  anything,
  between,
  count,
  jsonObject,
  matches,
  object,
  oneOf,
  optional,
  parseJson,
  type TypeOf,
  text,
  union,
} from '../schema.js';

/** The versions of the peer protocol that this release speaks. A connection uses the highest that both ends speak. */
export const peerVersions: VersionRange = { min: 7, max: 7 };
/** Development builds have used the lower versions. */
export const firstReleasedVersion = 7;

export const versionRange = object({ min: count, max: count });
export type VersionRange = TypeOf<typeof versionRange>;

const peerIdentity = object({
  /** Empty until the node has joined a cluster. */
  clusterId: text,
  nodeId: between(1, 2 ** 31 - 1),
  /** 0 until this run of the node is registered. */
  brokerEpoch: count,
});
export type PeerIdentity = TypeOf<typeof peerIdentity>;

/** What a connection is for. The listener passes each kind to a different thread. */
const plane = union(
  // Raft, heartbeats and forwarded commands, between two cluster threads.
  object({ kind: oneOf('control') }),
  // From the follower's shard `fromShard` to the leader's shard `shard`.
  object({ kind: oneOf('replication'), shard: count, fromShard: count }),
  // From a gateway to the leader's thread of shard `shard`, for WebSocket and REST clients.
  object({ kind: oneOf('proxy'), shard: count }),
);
export type Plane = TypeOf<typeof plane>;

const hello = object({
  versions: versionRange,
  from: peerIdentity,
  /** The node that the dialer expects at this address, or `noNode` for any. */
  to: count,
  plane,
  /** Further data for the code that serves this kind of connection, which validates it. */
  details: anything,
});
export type Hello = TypeOf<typeof hello>;
export const isHello = (value: unknown) => matches(hello, value);

const welcome = object({ version: count, from: peerIdentity, details: anything });
export type Welcome = TypeOf<typeof welcome>;
export const isWelcome = (value: unknown) => matches(welcome, value);

const rejection = object({
  /** A stable name, such as `wrong-cluster`. */
  rejected: text,
  message: text,
  /**
   * Set if `rejected` is `recovered`: the survivors of a lost quorum have formed this new cluster, and the dialer should join it.
   */
  clusterId: optional(text),
});
export type Rejection = TypeOf<typeof rejection>;
export const isRejection = (value: unknown) => matches(rejection, value);

export const handshakeSchemas = { hello, welcome, rejection };

/**
 * A connection that one owner, such as a thread, has given up and the next has not taken yet. The receiver must attach it,
 * discard it or give it to native code (transport.ts).
 */
export interface DetachedConnection {
  readonly descriptor: number;
  /** The ID of its TLS session, if it has one. */
  readonly tlsSession?: number;
}

/** A connection that the listener has welcomed, on its way to a data thread. */
export interface AcceptedConnection extends DetachedConnection {
  readonly from: PeerIdentity;
  readonly plane: Exclude<Plane, { kind: 'control' }>;
}

const magic = Buffer.from('MRPP');
const headerSize = magic.length + 4;
const bodySizeMax = 4096;
/** The first byte of a TLS alert and of a TLS handshake. */
const tlsRecordTypes: readonly unknown[] = [0x15, 0x16];

export function encodeHandshake(message: Hello | Welcome | Rejection): Buffer {
  const body = Buffer.from(JSON.stringify(message));
  const header = Buffer.alloc(headerSize);
  magic.copy(header);
  header.writeUInt32BE(body.length, magic.length);
  return Buffer.concat([header, body]);
}

/** Decodes the bytes received so far. The value is `undefined` while the message is incomplete. */
export function decodeHandshake(bytes: Buffer): Result<Readonly<Record<string, unknown>> | undefined, string> {
  const start = bytes.subarray(0, magic.length);
  if (tlsRecordTypes.includes(start[0]))
    return failed('it uses TLS and this node does not: set peer.ssl.certificate.location on all nodes or none');
  if (!start.equals(magic.subarray(0, start.length))) return failed("it does not speak Millrace's peer protocol");
  if (bytes.length < headerSize) return ok(undefined);
  const size = bytes.readUInt32BE(magic.length);
  if (size > bodySizeMax) return failed(`its handshake has ${size} bytes, and at most ${bodySizeMax} are allowed`);
  if (bytes.length < headerSize + size) return ok(undefined);
  const message = parseJson(jsonObject, bytes.subarray(headerSize, headerSize + size));
  return message !== undefined ? ok(message) : failed('its handshake is not a JSON object');
}

/** The bytes that follow a complete handshake message. */
export function afterHandshake(bytes: Buffer): Buffer {
  return bytes.subarray(headerSize + bytes.readUInt32BE(magic.length));
}

/** The highest version in both ranges, or `undefined` if they have none in common. */
export function commonVersion(one: VersionRange, other: VersionRange): number | undefined {
  const version = Math.min(one.max, other.max);
  return version >= Math.max(one.min, other.min) ? version : undefined;
}
