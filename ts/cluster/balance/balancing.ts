// The control plane's entry point to this folder. It connects three parts: usage-collector.ts asks the nodes for their disk
// usage, balancer.ts evens out leaders and replicas, and drainer.ts empties the nodes that are leaving. It also answers the admin
// requests that describe usage or preview a plan.

import { failed, ok, type Result } from '@millrace/common/result';
import type { DriveDescription, PlannedDriveMove } from '@millrace/protocol/admin/generated/api';
import type { NodeUsage, ReplicaSize } from '@millrace/protocol/admin/node-usage';
import type { BalanceCounts, RebalancePreview, RebalanceStatus } from '@millrace/protocol/admin/rebalance';
import type { Failure } from '@millrace/protocol/errors';
import { noNode } from '../../model/cluster.js';
import { anything, boolean, count, optional, typed, unchecked } from '../../rpc/schema.js';
import { withDeadline } from '../node/with-deadline.js';
import { BackgroundPlanner } from './background-planner.js';
import { Balancer } from './balancer.js';
import { Drainer, type DrainerPorts } from './drainer.js';
import { describeDrives, planDriveMoves } from './drive-usage.js';
import { nodeUsages, replicaSizes, UsageCollector, type UsagePorts } from './usage-collector.js';

export interface BalancingPorts extends Omit<DrainerPorts, 'planner'>, UsagePorts {
  controllerId(): number;
}

const statusWaitMs = 2000;

export const rebalanceStatusCall = {
  name: 'rebalanceStatus',
  request: anything,
  response: typed<RebalanceStatus>({
    isRunning: boolean,
    progress: optional(
      typed({ movesCount: count, runningCount: count, doneCount: count, skippedCount: count, copySize: count, doneSize: count }),
    ),
    throttle: unchecked,
    movesPerNodeMax: unchecked,
  }),
};

/** The balancing subsystem of one node. Any node can report usage and show a plan, and only the controller moves anything. */
export class Balancing {
  readonly #ports: BalancingPorts;
  readonly usage: UsageCollector;
  readonly #planner: BackgroundPlanner;
  readonly #balancer: Balancer;
  readonly #drainPlanner: BackgroundPlanner;
  readonly #drainer: Drainer;

  constructor(ports: BalancingPorts) {
    this.#ports = ports;
    this.usage = new UsageCollector(ports);
    this.#planner = new BackgroundPlanner(this.usage, ports.clock, ports.image);
    this.#balancer = new Balancer({ ...ports, planner: this.#planner });
    this.#drainPlanner = new BackgroundPlanner(this.usage, ports.clock, ports.image, 'drain');
    this.#drainer = new Drainer({ ...ports, planner: this.#drainPlanner });
  }

  get counts(): BalanceCounts {
    return this.#balancer.counts;
  }

  review(): void {
    this.#balancer.review();
  }

  onLinkRecovered(): void {
    this.#balancer.onLinkRecovered();
  }

  tick(): void {
    this.#balancer.tick();
    this.#drainer.tick();
  }

  stop(): void {
    this.#balancer.stop();
    this.#planner.stop();
    this.#drainPlanner.stop();
  }

  /** The progress as this node knows it. */
  get status(): RebalanceStatus {
    return this.#balancer.status;
  }

  /** The disks and the replication lag of the nodes that respond within two seconds. */
  describeUsage(): Promise<Result<readonly NodeUsage[], Failure>> {
    return new Promise((resolve) => this.usage.collect('none', (reports) => resolve(ok(nodeUsages(reports)))));
  }

  /** The size of each replica, on those nodes, of the partitions that are being reassigned. */
  describeReassigningReplicas(): Promise<Result<readonly ReplicaSize[], Failure>> {
    return new Promise((resolve) => this.usage.collect('reassigning', (reports) => resolve(ok(replicaSizes(reports)))));
  }

  describeDrives(): Promise<Result<readonly DriveDescription[], Failure>> {
    return new Promise((resolve) =>
      this.usage.collect('none', (reports) => resolve(ok(describeDrives(this.#ports.image(), reports)))),
    );
  }

  /** Plans for one node, or for all. */
  planDriveMoves(nodeId: number | undefined): Promise<Result<readonly PlannedDriveMove[], Failure>> {
    return new Promise((resolve) =>
      this.usage.collect('all', (reports) => resolve(planDriveMoves(this.#ports.image(), reports, nodeId))),
    );
  }

  planRebalance(): Promise<Result<RebalancePreview, Failure>> {
    return new Promise((resolve) => this.#planner.plan((plan) => resolve(ok(plan))));
  }

  /** Asks the controller for the progress of a rebalance. No request is needed if the metadata shows that none is running. */
  describeRebalance(): Promise<Result<RebalanceStatus, Failure>> {
    const { nodeId, links, clock, controllerId } = this.#ports;
    const local = this.#balancer.status;
    const controller = controllerId();
    if (controller === noNode) return Promise.resolve(failed({ error: 'no-controller' }));
    if (controller === nodeId || !local.isRunning) return Promise.resolve(ok(local));
    return new Promise((resolve) => {
      let status = local;
      const finish = withDeadline(clock, statusWaitMs, () => resolve(ok(status)));
      links.request(controller, rebalanceStatusCall, {}, (response) => {
        status = response ?? local;
        finish();
      });
    });
  }
}
