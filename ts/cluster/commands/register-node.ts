// Registration is the first command of each start of a node (docs/internals/cluster.md#registration).
//
// The metadata still describes the node's previous run, and may name it as a leader or an ISR member. Whether its replicas can
// be trusted depends on how that run ended. After a clean stop they are complete. After a crash they may lack their last
// records. On another disk they are empty. One entry records this for every replica, and gives the node a new broker epoch.
//
// A *run* is one life of the node's process. The *start count* is how often its data directory has been opened. The *member ID*
// names the node's copy of the metadata log in Raft, and changes when that copy is lost. The *directory ID* names its data.

import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicDefaults } from '@millrace/protocol/topic-config';
import type { ClusterNode } from '../../model/cluster.js';
import { nodeIdMax } from '../../model/config/broker-config.js';
import { clusterTopicDefaults, topicDefaultsError } from '../../model/config/topic-defaults.js';
import type { DriveReport } from '../../model/drives.js';
import { encodeNodePolicy, type NodePolicy } from '../../model/security/node-policies.js';
import { versionRange } from '../../rpc/peer/hello.js';
import { array, boolean, count, oneOf, optional, record, text, typed, unchecked, union } from '../../rpc/schema.js';
import { type Image, lastBrokerEpoch, type NodeImage, type PartitionImage, type SettingValues } from '../metadata/image.js';
import { epochMax } from '../metadata/partition-state.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { repeatable } from './command.js';
import { areSameValues, type Decision, securityEntry } from './decision.js';
import { driveReports, registerDrives } from './drives.js';
import { raiseMetadataVersion } from './metadata-version.js';
import { PartitionChanges } from './partition-changes.js';
import { mergeStaticSettings, reconcileSettings } from './topic-defaults.js';

/** What a starting node tells the controller. Plain JSON data. */
export interface NodeRegistration
  extends Omit<ClusterNode, 'brokerEpoch' | 'state' | 'drives' | 'failingLinks' | 'isDiskFull'>,
    Pick<NodeImage, 'directoryId' | 'memberId' | 'runId' | 'startCount'> {
  /** The node's drives. Absent if the node has never had more than one data directory. */
  readonly drives?: readonly DriveReport[] | undefined;
  /** Becomes the cluster ID if the cluster has none yet. */
  readonly freshClusterId: string;
  /** The run with the previous start count synced everything, and recovery found it so. */
  readonly hasStoppedCleanly?: boolean | undefined;
  /**
   * Set if committed metadata may have been lost while this node was down, because the voters elected a controller without an
   * absent voter that may have had a longer log (decision 0127).
   */
  readonly mayHaveLostMetadata?: boolean | undefined;
  /** The topic defaults in the node's own settings. */
  readonly topicDefaults: TopicDefaults;
  /** `off` removes the node's recorded policy. Without a value the record stays, and keeps unsecured nodes from starting. */
  readonly security?: NodePolicy | 'off' | undefined;
}

export const registrationCommands = {
  registerNode: repeatable(
    typed<NodeRegistration>({
      nodeId: count,
      memberId: count,
      runId: text,
      directoryId: text,
      startCount: count,
      freshClusterId: text,
      hasStoppedCleanly: optional(boolean),
      mayHaveLostMetadata: optional(boolean),
      rack: optional(text),
      shardsCount: count,
      drives: optional(driveReports),
      version: text,
      metadataVersions: versionRange,
      peer: optional(text),
      gateway: text,
      kafka: array(text),
      departure: unchecked,
      topicDefaults: record(typed({ value: unchecked, given: array(typed({ name: text, value: text, isDynamic: unchecked })) })),
      security: optional(union(oneOf('off'), typed<NodePolicy>({ superUsers: array(text), allowsEveryoneWithoutAcl: boolean }))),
    }),
    registerNode,
  ),
};

/**
 * Ends the node's previous run and starts a new one, under a higher broker epoch. This is the first command of every run,
 * and the node's shards get no role until it is committed. Repeating it changes nothing.
 */
export function registerNode(image: Image, registration: NodeRegistration): Decision<{ readonly brokerEpoch: number }> {
  const previous = image.nodes.get(registration.nodeId);
  const node = nodeImageOf(registration, lastBrokerEpoch(image) + 1, previous);
  if (previous?.runId === node.runId && previous.memberId === node.memberId)
    return ok({ records: [], response: { brokerEpoch: previous.brokerEpoch } });
  const rejection = invalidField(node) ?? rejectionOf(image, previous, registration);
  if (rejection !== undefined) return failed(rejection);

  const nodes = new Map(image.nodes).set(node.nodeId, node);
  const kept = previous !== undefined && isSameDisk(previous, registration) ? previous : undefined;
  const driveRejection = checkDrives(kept, registration);
  if (driveRejection !== undefined) return failed(driveRejection);
  const drives = registration.drives && registerDrives(image, node.nodeId, kept, registration.drives);
  const { dynamicSettings } = image;
  const staticSettings = mergeStaticSettings(image, node.nodeId, node.settings);
  const hasNewDefaults = !areSameValues(staticSettings, image.staticSettings);
  const topicDefaults = hasNewDefaults ? clusterTopicDefaults(staticSettings, dynamicSettings) : image.topicDefaults;
  const records: readonly MetadataRecord[] = [
    ...(image.clusterId === undefined ? [{ type: 'cluster-named', clusterId: registration.freshClusterId } as const] : []),
    ...endPreviousRun({ ...image, nodes, topicDefaults }, previous, registration, hasNewDefaults, drives?.isOnOfflineDrive),
    { type: 'node-registered', node },
    ...raiseMetadataVersion({ ...image, nodes }),
    ...(drives?.records ?? []),
    ...(hasNewDefaults ? [{ type: 'topic-defaults-set', staticSettings, dynamicSettings } as const] : []),
    ...reconcileSettings(image, topicDefaults),
    ...recordPolicy(image, registration),
  ];
  return ok({ records, response: { brokerEpoch: node.brokerEpoch } });
}

function checkDrives(previous: NodeImage | undefined, node: NodeRegistration): Failure | undefined {
  const { nodeId, drives, shardsCount } = node;
  const invalid = (why: string) => ({ error: 'invalid-request', message: `cannot register node ${nodeId}: ${why}` }) as const;
  if (drives === undefined)
    return (
      previous?.drives && invalid('it has had several drives, but its file drives.json is gone; list its other drives in --data')
    );
  if (drives.reduce((sum, drive) => sum + drive.shardsCount, 0) !== shardsCount) return invalid('its drives lack some shards');
  return undefined;
}

function recordPolicy(image: Image, { nodeId, security }: NodeRegistration): readonly MetadataRecord[] {
  if (security === undefined) return [];
  const value = security === 'off' ? undefined : encodeNodePolicy(security);
  return image.security.nodes.get(String(nodeId)) === value ? [] : [securityEntry('nodes', String(nodeId), value)];
}

function nodeImageOf(registration: NodeRegistration, brokerEpoch: number, previous: NodeImage | undefined): NodeImage {
  const { freshClusterId: _, security: __, hasStoppedCleanly: ___, mayHaveLostMetadata: ____, ...described } = registration;
  const { topicDefaults, rack, peer, drives: _drives, ...rest } = described;
  const given = Object.values(topicDefaults).flatMap((topicDefault) => topicDefault.given);
  const settings: SettingValues = Object.fromEntries(given.map(({ name, value }) => [name, value]));
  const formerDirectoryIds = previous === undefined ? [] : formerDirectoriesAfter(previous, registration);
  return {
    ...rest,
    rack: rack || undefined,
    peer: peer || undefined,
    brokerEpoch,
    state: 'active',
    settings,
    formerDirectoryIds,
  };
}

/**
 * A directory is replaced for good when a host at another address takes over its node ID. A new directory at the same address
 * may be a disk that was not mounted, so the old one can still return, with the only copy of some records.
 */
function formerDirectoriesAfter(previous: NodeImage, { directoryId, peer }: NodeRegistration): readonly string[] {
  const isReplaced = previous.directoryId !== directoryId && previous.peer !== peer;
  return isReplaced ? [...previous.formerDirectoryIds, previous.directoryId] : previous.formerDirectoryIds;
}

/**
 * Whether the node has the directory of its previous run, at most without its last writes. A new member ID alone means
 * that the node's metadata log has lost entries, which is no reason to give up its records.
 */
function isSameDisk(previous: NodeImage, node: NodeRegistration): boolean {
  const isNoOlder = previous.memberId === node.memberId || node.startCount > previous.startCount || missedLastRun(previous, node);
  return previous.directoryId === node.directoryId && isNoOlder;
}

/** Whether none of the node's working drives took part in its previous run, which explains a start count that has not risen. */
function missedLastRun({ drives: known }: NodeImage, { drives }: NodeRegistration): boolean {
  const tookPart = ({ id }: DriveReport) => known?.some((drive) => drive.id === id && drive.shardsCount > 0) ?? true;
  return drives !== undefined && !drives.some((drive) => drive.shardsCount > 0 && tookPart(drive));
}

/** Rejects values that the record cannot hold or that the reducer would not accept. */
function invalidField({ nodeId, memberId, startCount, shardsCount, metadataVersions, settings }: NodeImage): Failure | undefined {
  const u16Max = 0xffff;
  const bounds = [
    ['node ID', nodeId, nodeIdMax],
    ['member ID', memberId, Number.MAX_SAFE_INTEGER],
    ['start count', startCount, epochMax],
    ['number of shards', shardsCount, u16Max],
    ['lowest metadata version', metadataVersions.min, metadataVersions.max],
    ['highest metadata version', metadataVersions.max, u16Max],
  ] as const;
  const wrong = bounds.find(([, value, max]) => !Number.isInteger(value) || value < 1 || value > max);
  const message = wrong === undefined ? topicDefaultsError(settings) : `the ${wrong[0]} ${wrong[1]} is invalid`;
  return message === undefined ? undefined : { error: 'invalid-request', message: `cannot register node ${nodeId}: ${message}` };
}

function rejectionOf({ metadataVersion }: Image, previous: NodeImage | undefined, node: NodeRegistration): Failure | undefined {
  const { nodeId, startCount, version, metadataVersions } = node;
  const { min, max } = metadataVersions;
  if (metadataVersion > 0 && (metadataVersion < min || metadataVersion > max)) {
    const advice =
      metadataVersion > max
        ? 'upgrade this node, or raise its metadata-version-max'
        : 'first upgrade every node to a release that supports both';
    return {
      error: 'unsupported-version',
      message: `the cluster uses metadata version ${metadataVersion}, but node ${nodeId} runs Millrace ${version}, which supports versions ${min} to ${max}; ${advice}`,
    };
  }
  if (previous === undefined || !isSameDisk(previous, node) || startCount > previous.startCount) return undefined;
  if (previous.memberId !== node.memberId && missedLastRun(previous, node)) return undefined;
  return {
    error: 'invalid-request',
    message: `start count ${startCount} of node ${nodeId} is not above its previous start count ${previous.startCount}; the data directory may be an old copy`,
  };
}

/** Returns the changes to partitions. `image` already has the new run and the new defaults, but the topics' old settings. */
function endPreviousRun(
  image: Image,
  previous: NodeImage | undefined,
  node: NodeRegistration,
  hasNewDefaults: boolean,
  isOnOfflineDrive?: (state: PartitionImage) => boolean,
): readonly MetadataRecord[] {
  if (previous === undefined && image.nodes.size === 1) return [];
  const { nodeId, startCount, hasStoppedCleanly = false, mayHaveLostMetadata = false } = node;
  const isWiped = previous !== undefined && !isSameDisk(previous, node);
  // A node that runs alone is elected everywhere, which one short record says for any number of partitions.
  if (image.nodes.size === 1 && !isWiped && !hasEmptiedReplicas(image)) return [{ type: 'node-started', nodeId, startCount }];
  const changes = new PartitionChanges(image);
  const previousEpoch = previous?.brokerEpoch ?? 0;
  // A clean stop counts only if it ended the registered run. Say run 5 registers and crashes, and run 6 stops cleanly without
  // having registered. Run 7 then reports a clean stop, although the replicas may lack the last writes of run 5.
  const isIntact = hasStoppedCleanly && previous?.startCount === startCount - 1 && previous.memberId === node.memberId;
  changes.changeReplicasOf(new Set([nodeId]), (draft, _, { settings, bufferedUntilEpoch }, state) => {
    const wasBuffered = settings.durability === 'buffered' || previousEpoch <= bufferedUntilEpoch;
    if (isWiped) draft.wipe(nodeId);
    else draft.restart(nodeId, isIntact ? 'clean' : wasBuffered ? 'crashed unsynced' : 'crashed');
    if (isOnOfflineDrive?.(state)) draft.fail(nodeId, false);
    if (!isWiped && mayHaveLostMetadata) draft.doubtLeader(nodeId);
  });
  if (hasNewDefaults) for (const topic of image.topics.values()) changes.reconsider(topic);
  return changes.records;
}

function hasEmptiedReplicas({ topics }: Image): boolean {
  return [...topics.values()].some(({ partitions }) => partitions.some(({ emptied }) => emptied.length > 0));
}
