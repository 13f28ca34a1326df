// The metadata records of nodes.

import type { Departure, NodeState } from '@millrace/protocol/admin/cluster-status';
import type { FailingLink } from '../../../model/cluster.js';
import type { NodeConfigs } from '../../../model/config/node-configs.js';
import type { NodeImage } from '../image.js';
import { BadField, type FieldReader, type FieldWriter, type Kind } from './fields.js';

/** One run of a node is fenced, unfenced or stopping. Layout: node u32 · broker epoch u64 · state u8. */
export interface NodeStateChanged {
  readonly type: 'node-state-changed';
  readonly nodeId: number;
  readonly brokerEpoch: number;
  readonly state: NodeState;
}

const states: readonly NodeState[] = ['active', 'stopping', 'fenced'];

export const nodeStateChanged: Kind<NodeStateChanged> = {
  kind: 12,
  encode({ nodeId, brokerEpoch, state }, fields) {
    encodeNodeState(state, fields.u32(nodeId).u64(brokerEpoch));
  },
  decode(fields) {
    return { type: 'node-state-changed', nodeId: fields.u32(), brokerEpoch: fields.safeU64(), state: decodeNodeState(fields) };
  },
};

function encodeNodeState(state: NodeState, fields: FieldWriter): void {
  fields.u8(states.indexOf(state));
}

function decodeNodeState(fields: FieldReader): NodeState {
  const code = fields.u8();
  const state = states[code];
  if (state === undefined) throw new BadField(`unknown node state ${code}`);
  return state;
}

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

/**
 * The cluster's only node has started, with the start count from its superblock. It becomes the leader of every partition
 * that no other node has a replica of, under a new leader epoch (durability.md rule 15).
 * Layout: node u32 · start count u64.
 */
export interface NodeStarted {
  readonly type: 'node-started';
  readonly nodeId: number;
  readonly startCount: number;
}

export const nodeStarted: Kind<NodeStarted> = {
  kind: 7,
  encode({ nodeId, startCount }, fields) {
    fields.u32(nodeId).u64(startCount);
  },
  decode(fields) {
    return { type: 'node-started', nodeId: fields.u32(), startCount: fields.safeU64() };
  },
};

/** A node's disk has become full, or has room again. Layout: node u32 · is full u8. */
export interface NodeDiskChanged {
  readonly type: 'node-disk-changed';
  readonly nodeId: number;
  readonly isFull: boolean;
}

export const nodeDiskChanged: Kind<NodeDiskChanged> = {
  kind: 30,
  encode({ nodeId, isFull }, fields) {
    fields.u32(nodeId).u8(Number(isFull));
  },
  decode(fields) {
    const nodeId = fields.u32();
    const code = fields.u8();
    if (code > 1) throw new BadField(`unknown disk state ${code}`);
    return { type: 'node-disk-changed', nodeId, isFull: code === 1 };
  },
};

/** Replaces a node's failing links. Layout: node u32 · count u32 · other node u32 and drops large packets u8 per link. */
export interface NodeLinksSet {
  readonly type: 'node-links-set';
  readonly nodeId: number;
  readonly failingLinks: readonly FailingLink[];
}

export const nodeLinksSet: Kind<NodeLinksSet> = {
  kind: 43,
  encode({ nodeId, failingLinks }, fields) {
    fields.u32(nodeId).u32(failingLinks.length);
    for (const { to, dropsLargePackets } of failingLinks) fields.u32(to).u8(Number(dropsLargePackets));
  },
  decode(fields) {
    const decodeLink = () => {
      const to = fields.u32();
      const code = fields.u8();
      if (code > 1) throw new BadField(`unknown link state ${code}`);
      return { to, dropsLargePackets: code === 1 };
    };
    return { type: 'node-links-set', nodeId: fields.u32(), failingLinks: fields.list(decodeLink) };
  },
};

/**
 * A node starts or stops leaving the cluster. Unlike its state, this outlasts the node's restarts.
 * Layout: node u32 · departure u8 · throttle u64, which is 0 if there is none.
 */
export interface NodeDepartureSet {
  readonly type: 'node-departure-set';
  readonly nodeId: number;
  readonly departure: Departure | undefined;
  readonly throttle: number | undefined;
}

const departures: readonly (Departure | undefined)[] = [undefined, 'draining', 'removing'];

export const nodeDepartureSet: Kind<NodeDepartureSet> = {
  kind: 23,
  encode({ nodeId, departure, throttle = 0 }, fields) {
    fields.u32(nodeId).u8(departures.indexOf(departure)).u64(throttle);
  },
  decode(fields) {
    const nodeId = fields.u32();
    const code = fields.u8();
    const throttle = fields.safeU64();
    if (code >= departures.length) throw new BadField(`unknown kind of departure ${code}`);
    return { type: 'node-departure-set', nodeId, departure: departures[code], throttle: throttle || undefined };
  },
};

/** A node without replicas leaves the cluster for good, and its ID is retired. Layout: node u32 · last broker epoch u64. */
export interface NodeRemoved {
  readonly type: 'node-removed';
  readonly nodeId: number;
  readonly brokerEpoch: number;
}

export const nodeRemoved: Kind<NodeRemoved> = {
  kind: 24,
  encode({ nodeId, brokerEpoch }, fields) {
    fields.u32(nodeId).u64(brokerEpoch);
  },
  decode(fields) {
    return { type: 'node-removed', nodeId: fields.u32(), brokerEpoch: fields.safeU64() };
  },
};

/**
 * Replaces all of a node's dynamic configs. From metadata version 8, node 0 stands for all nodes.
 * Layout: node ID u32 · count u32 · length-prefixed key and value per config.
 */
export interface NodeConfigsSet {
  readonly type: 'node-configs-set';
  readonly nodeId: number;
  readonly configs: NodeConfigs;
}

export const nodeConfigsSet: Kind<NodeConfigsSet> = {
  kind: 20,
  encode({ nodeId, configs }, fields) {
    fields.u32(nodeId).texts(configs);
  },
  decode(fields) {
    return { type: 'node-configs-set', nodeId: fields.u32(), configs: fields.texts() };
  },
};
