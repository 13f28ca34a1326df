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
import { isCount, isRecord, isText, parseJson } from './json.js';

/**
 * The versions of the peer protocol that this release speaks. A connection uses the highest that both ends speak.
 * Version 3 lets a follower tell its leader that it has consumers.
 */
export const peerVersions: VersionRange = { min: 2, max: 3 };

export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

export interface PeerIdentity {
  /** Empty until the node has joined a cluster. */
  readonly clusterId: string;
  readonly nodeId: number;
  /** 0 until this run of the node is registered. */
  readonly brokerEpoch: number;
}

/** What a connection is for. The listener passes each kind to a different thread. */
export type Plane =
  /** Raft, heartbeats and forwarded commands, between two cluster threads. */
  | { readonly kind: 'control' }
  /** From the follower's shard `fromShard` to the leader's shard `shard`. */
  | { readonly kind: 'replication'; readonly shard: number; readonly fromShard: number }
  /** From a gateway to the leader's thread of shard `shard`, for WebSocket and REST clients. */
  | { readonly kind: 'proxy'; readonly shard: number };

export interface Hello {
  readonly versions: VersionRange;
  readonly from: PeerIdentity;
  /** The node that the dialer expects at this address, or `noNode` for any. */
  readonly to: number;
  readonly plane: Plane;
  /** Further data for the plane's owner, which validates it. */
  readonly details?: unknown;
}

export interface Welcome {
  readonly version: number;
  readonly from: PeerIdentity;
  readonly details?: unknown;
}

export interface Rejection {
  /** A stable name, such as `wrong-cluster`. */
  readonly rejected: string;
  readonly message: string;
  /** With `recovered`, the cluster that the dialer should join. */
  readonly clusterId?: string;
}

/** A connection between two owners. The receiver must attach it, discard it or give it to native code (transport.ts). */
export interface DetachedConnection {
  readonly descriptor: number;
  /** The ID of its TLS session, if it has one. */
  readonly tlsSession?: number;
}

/** A connection that the listener has welcomed, on its way to a data thread. */
export interface AcceptedConnection extends DetachedConnection {
  readonly from: PeerIdentity;
  readonly plane: Exclude<Plane, { kind: 'control' }>;
  readonly version: number;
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
  const message = parseJson(bytes.subarray(headerSize, headerSize + size));
  return isRecord(message) ? ok(message) : failed('its handshake is not a JSON object');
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

export function isVersionRange(value: unknown): value is VersionRange {
  return isRecord(value) && isCount(value['min']) && isCount(value['max']);
}

export function isHello(value: unknown): value is Hello {
  if (!isRecord(value)) return false;
  return isVersionRange(value['versions']) && isIdentity(value['from']) && isCount(value['to']) && isPlane(value['plane']);
}

export function isWelcome(value: unknown): value is Welcome {
  return isRecord(value) && isCount(value['version']) && isIdentity(value['from']);
}

export function isRejection(value: unknown): value is Rejection {
  return isRecord(value) && isText(value['rejected']) && isText(value['message']) && isText(value['clusterId'] ?? '');
}

function isIdentity(value: unknown): value is PeerIdentity {
  if (!isRecord(value)) return false;
  const { clusterId, nodeId, brokerEpoch } = value;
  return isText(clusterId) && isCount(nodeId) && nodeId > 0 && nodeId < 2 ** 31 && isCount(brokerEpoch);
}

function isPlane(value: unknown): value is Plane {
  if (!isRecord(value)) return false;
  const { kind, shard, fromShard } = value;
  return kind === 'control' || (isCount(shard) && (kind === 'proxy' || (kind === 'replication' && isCount(fromShard))));
}
