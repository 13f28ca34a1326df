import type { NodeImage } from '../image.js';
import type { Kind } from './kind.js';
import { decodeNodeState, encodeNodeState } from './node-state-changed.js';

/**
 * Starts a new run of a node, and replaces all that was known about the node. An absent rack or peer address is empty.
 *
 * ```
 * node u32 · broker epoch u64 · state u8 · directory ID text · member ID u64 · run ID text · start count u64 ·
 * shards u16 · lowest and highest metadata version u16 · release text · rack text · peer text · gateway text ·
 * count u32 and text per Kafka address · count u32 and name and value text per setting
 * ```
 */
export interface NodeRegistered {
  readonly type: 'node-registered';
  readonly node: NodeImage;
}

export const nodeRegistered: Kind<NodeRegistered> = {
  kind: 11,
  encode({ node }, fields) {
    encodeNodeState(node.state, fields.u32(node.nodeId).u64(node.brokerEpoch));
    fields.text(node.directoryId).u64(node.memberId).text(node.runId).u64(node.startCount).u16(node.shardsCount);
    fields.u16(node.metadataVersions.min).u16(node.metadataVersions.max);
    for (const text of [node.version, node.rack ?? '', node.peer ?? '', node.gateway]) fields.text(text);
    fields.u32(node.kafka.length);
    for (const address of node.kafka) fields.text(address);
    fields.texts(node.settings);
  },
  decode(fields) {
    const node: NodeImage = {
      nodeId: fields.u32(),
      brokerEpoch: fields.safeU64(),
      state: decodeNodeState(fields),
      directoryId: fields.text(),
      memberId: fields.safeU64(),
      runId: fields.text(),
      startCount: fields.safeU64(),
      shardsCount: fields.u16(),
      metadataVersions: { min: fields.u16(), max: fields.u16() },
      version: fields.text(),
      rack: fields.text() || undefined,
      peer: fields.text() || undefined,
      gateway: fields.text(),
      kafka: fields.list(() => fields.text()),
      settings: fields.texts(),
    };
    return { type: 'node-registered', node };
  },
};
