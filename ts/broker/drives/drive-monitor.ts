// Keeps one bad drive from taking down the node. Each drive has its own *shards* (the stores of data threads), and three watchers
// from ../health: `DiskWatch` for free space, `DiskStall` for hung I/O, and `DriveHealth`, which combines their findings with I/O
// errors. When a drive's state changes, this file tells its shards and the controller, so that other nodes take over its
// partitions.
//
// The metadata log is mirrored on the node's drives. This file also takes a hung drive out of that set, and adds it again once it
// has recovered.

import { existsSync } from 'node:fs';
import type { Clock } from '@millrace/common/clock';
import type { PartitionName } from '@millrace/protocol/ids';
import { isCoordinatorTopic } from '@millrace/protocol/internal-topics';
import type { Logger } from 'pino';
import type { ControlPlane } from '../../cluster/control-plane.js';
import type { ReplicaCopy } from '../../cluster/publisher/drive-mover.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { dynamicValue } from '../../model/config/node-configs.js';
import { type DriveReport, type DriveStatus, driveOfShard, shardsOfDrive } from '../../model/drives.js';
import { diskOf } from '../../native/block-devices.js';
import { disconnectClients } from '../../native/process.js';
import type { Consensus } from '../../native/raft.js';
import { diskSpace } from '../../native/system-files.js';
import { consumerReserve } from '../health/consumer-reserve.js';
import { DiskStall, probeDisk } from '../health/disk-stall.js';
import { DiskWatch } from '../health/disk-watch.js';
import { DriveHealth } from '../health/drive-health.js';
import type { NodeStorage, OpenDrive } from '../log-directory.js';
import type { DataThreadHost } from '../threads/threads.js';
import { ReplicaFileCopy } from './replica-copy.js';

export interface DriveMonitorPorts {
  readonly clock: Clock;
  readonly log: Logger;
  readonly metadataLog: Consensus;
  /** These exist only once the node is assembled. */
  controlPlane(): ControlPlane;
  threads(): readonly DataThreadHost[];
  isShardStalled(shard: number): boolean;
  /** The state of a drive has changed. */
  onChange(): void;
}

interface WatchedDrive extends OpenDrive {
  readonly shards: readonly number[];
  readonly device: string | undefined;
  readonly health: DriveHealth;
  readonly space: DiskWatch;
  readonly stall: DiskStall;
}

/** The free space that a drive needs for a new copy of the metadata log. A log of 200,000 partitions takes about 20 MiB. */
const metadataRoomSize = 32 << 20;

function hasRoomForMetadata(path: string): boolean {
  const space = diskSpace(path);
  return space.ok && space.value.freeSize >= Math.min(metadataRoomSize, space.value.totalSize / 100);
}

/**
 * Watches each open drive for errors, stalls and lack of space, and takes only that drive's shards out of service. Runs on the
 * cluster thread.
 */
export class DriveMonitor {
  readonly #config: BrokerConfig;
  readonly #storage: NodeStorage;
  readonly #ports: DriveMonitorPorts;
  readonly #drives: readonly WatchedDrive[];
  /** The drives that held a copy of the metadata log when that was last checked. */
  #metadataCopies: readonly string[];
  /** The drives that have had a problem, and are offered a new copy once it has ended. */
  readonly #recovering = new Set<string>();
  #isWatchingStalls = false;

  constructor(config: BrokerConfig, storage: NodeStorage, ports: DriveMonitorPorts) {
    this.#config = config;
    this.#storage = storage;
    this.#ports = ports;
    this.#drives = storage.drives.map((drive) => this.#watch(drive));
    this.#metadataCopies = storage.drives.map(({ path }) => path);
    // The log that is open can grow into preallocated space, so a node whose drives are all full still starts.
    const withRoom = this.#metadataCopies.filter(hasRoomForMetadata);
    if (storage.drives.length > 1 && withRoom.length > 0) ports.metadataLog.keepCopiesIn(withRoom);
  }

  get healths(): readonly DriveHealth[] {
    return this.#drives.map(({ health }) => health);
  }

  /** The open drives in the order of their shards, and then the others. */
  get statuses(): readonly DriveStatus[] {
    const absent = this.#storage.absent.map((drive) => ({
      ...drive,
      shardsCount: 0,
      totalSize: 0,
      freeSize: 0,
      headroomSize: 0,
    }));
    const open = this.#drives.map(({ health: { status }, device }) => ({
      ...status,
      device,
      hasMetadataCopy: this.#metadataCopies.includes(status.path),
    }));
    return [...open, ...absent];
  }

  /** What the controller must know. `undefined` on a node with a single drive, which reports only that its disk is full. */
  get reports(): readonly DriveReport[] | undefined {
    return this.#storage.hasSeveralDrives
      ? this.statuses.map(({ headroomSize: _, problem: __, hasMetadataCopy: ___, device: ____, ...report }) => report)
      : undefined;
  }

  /** Whether a drive that is in service is close to a stall. With a single drive, it need not be in service. */
  get isSlow(): boolean {
    const inService = this.#drives.filter(({ health }) => !health.isOutOfService);
    return (inService.length > 0 ? inService : this.#drives).some(({ stall }) => stall.isSlow);
  }

  /**
   * The drive of a shard. A replica on a drive that was not opened has a shard number beyond the last, which gives `undefined`.
   */
  driveOf(shard: number): WatchedDrive | undefined {
    return driveOfShard(this.#drives, shard);
  }

  start(): void {
    for (const { space } of this.#drives) space.start();
  }

  /** Starts probing the drives for hung I/O. Call it only on a node that has peers, to which it can hand its partitions. */
  watchForStalls(): void {
    this.#isWatchingStalls = true;
    for (const { stall } of this.#drives) stall.start();
  }

  stop(): void {
    this.#isWatchingStalls = false;
    for (const { space, stall } of this.#drives) {
      space.stop();
      stall.stop();
    }
  }

  /**
   * Runs a compaction pass with the data directory of a replica. On a full drive, only the topics of offsets and transactions may
   * use the disk space that the node holds in reserve (../health/disk-watch.ts).
   */
  compact<T>(name: PartitionName, pass: (data: string) => Promise<T>): Promise<T> {
    const controlPlane = this.#ports.controlPlane();
    const drive = this.driveOf(controlPlane.shardOf(name));
    const run = () => pass((drive ?? this.#storage.home).path);
    const topic = controlPlane.image.topics.get(name.topicId);
    return drive && topic && isCoordinatorTopic(topic.name) ? drive.space.withRoomToCompact(run) : run();
  }

  copyReplica(name: PartitionName, fromId: number, toId: number): ReplicaCopy {
    const { controlPlane, threads } = this.#ports;
    const [from, to] = [fromId, toId].map((id) => this.#drives.find((drive) => drive.id === id)) as [WatchedDrive, WatchedDrive];
    const rateMax = () =>
      dynamicValue(controlPlane().image.nodeConfigs, this.#config['node-id'], 'replica.alter.log.dirs.io.max.bytes.per.second');
    return new ReplicaFileCopy(name, {
      clock: this.#ports.clock,
      from: { path: from.path, directoryId: from.directory.id },
      to: { path: to.path, headroomSize: () => to.health.space.headroomSize },
      writtenOffset: async () => (await threads()[controlPlane().shardOf(name)]?.call.writtenOffset(name)) ?? 0,
      rateMax: () => Number(rateMax() ?? Number.POSITIVE_INFINITY),
    });
  }

  #watch(drive: OpenDrive): WatchedDrive {
    const { clock, controlPlane, threads, isShardStalled } = this.#ports;
    const { hasSeveralDrives, drives } = this.#storage;
    const { path, id } = drive;
    const log = hasSeveralDrives ? this.#ports.log.child({ drive: path }) : this.#ports.log;
    const { first, count } = shardsOfDrive({ nodeId: 0, shardsCount: 0, drives }, id);
    const shards = Array.from({ length: count }, (_, index) => first + index);
    const health = new DriveHealth(drive, log, () => this.#onChange());
    const space = new DiskWatch(clock, () => diskSpace(path), this.#config['disk-full-percent'], consumerReserve(path), {
      onSpace: (found) => {
        health.space = found;
        this.#report();
      },
      onFull: (rejection) => {
        health.setFullDisk(rejection);
        if (!hasSeveralDrives) controlPlane().setDiskFull(rejection !== undefined);
        if (rejection === undefined) controlPlane().onDiskSpaceAvailable();
      },
      onReserveReleased: () => {
        log.warn({}, 'the disk has no free space; releasing a part of the reserve, so that consumers can go on committing');
        controlPlane().onDiskSpaceAvailable();
      },
    });
    const clientPorts = [...this.#config.kafka, ...this.#config.gateway].map(({ port }) => port);
    const stall: DiskStall = new DiskStall(this.#config['disk.stall.timeout.ms'], {
      clock,
      probe: async () => {
        if (health.status.state === 'failed' && hasSeveralDrives) return;
        const error = await probeDisk(path);
        // A failed probe takes the drive offline. An idle drive has no other I/O that could fail, and would keep getting new
        // replicas.
        if (error !== undefined && hasSeveralDrives && this.#isWatchingStalls) health.onOffline(undefined, error);
      },
      hasStalledShard: () => shards.some(isShardStalled),
      threadPings: shards.map((shard) => async () => threads()[shard]?.call.logEnds([])),
      pollVoters: () => controlPlane().voterDisks.poll(),
      resign: () => controlPlane().resign(),
      disconnectClients: (includesAccepted) => disconnectClients(clientPorts, includesAccepted),
      onChange: (state) => {
        if (state !== 'working' && state !== 'recovering') this.#spareMetadataLog(path);
        health.setDiskState(state);
      },
    });
    return { ...drive, shards, health, space, stall, device: existsSync(drive.path) ? diskOf(drive.path) : undefined };
  }

  #onChange(): void {
    const { controlPlane, threads, onChange } = this.#ports;
    const failed = new Set(this.#drives.flatMap(({ health, shards }) => (health.isOutOfService ? shards : [])));
    onChange();
    for (const [shard, thread] of threads().entries()) thread.send.pauseReplication(failed.has(shard));
    this.#report();
    controlPlane().setFailedShards(failed);
  }

  #report(): void {
    const { reports } = this;
    if (reports === undefined) return;
    this.#reviewMetadataCopies();
    this.#ports.controlPlane().setDrives(reports);
  }

  /** Logs the copies of the metadata log that have failed, and gives a copy back to a drive that was full or stalled. */
  #reviewMetadataCopies(): void {
    const { metadataLog, log } = this.#ports;
    const copies = metadataLog.copies();
    for (const drive of this.#metadataCopies.filter((path) => !copies.includes(path)))
      log.error({ drive, copiesCount: copies.length }, 'a drive no longer holds a copy of the metadata log');
    this.#metadataCopies = copies;
    const healthy = this.#healthyPaths;
    for (const { path } of this.#drives) if (!healthy.includes(path)) this.#recovering.add(path);
    const returning = healthy.filter((path) => this.#recovering.has(path));
    // Changing the set of drives abandons a write of the metadata log that is in progress. That is safe only if its drive hangs,
    // so this waits for a later call.
    if (returning.length === 0 || metadataLog.isWriting) return;
    for (const path of returning) this.#recovering.delete(path);
    if (returning.some((path) => !copies.includes(path))) this.#keepMetadataIn([...new Set([...copies, ...returning])]);
  }

  /** Stops a drive that hangs from holding up every write of the metadata log. */
  #spareMetadataLog(stalled: string): void {
    const others = this.#healthyPaths.filter((path) => path !== stalled);
    if (others.length > 0 && this.#metadataCopies.includes(stalled)) this.#keepMetadataIn(others);
  }

  get #healthyPaths(): readonly string[] {
    return this.#drives.filter(({ health }) => health.problems.length === 0 && !health.isOutOfService).map(({ path }) => path);
  }

  #keepMetadataIn(drives: readonly string[]): void {
    const failure = this.#ports.metadataLog.keepCopiesIn(drives);
    if (failure === undefined) this.#ports.log.info({ drives }, 'keeping the metadata log on these drives');
    else this.#ports.log.error({ drives, failure }, 'could not change the drives that hold the metadata log');
  }
}
