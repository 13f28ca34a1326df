// Shows the control plane's safety checker what every simulated node does, through wrappers around five shipped methods. The
// wrappers only read, so they change no event of a run.

import { DataThread } from '../../ts/broker/threads/data-thread.js';
import { ControlPlane } from '../../ts/cluster/control-plane.js';
import { ClusterTime } from '../../ts/cluster/node/cluster-time.js';
import { Consensus, type ConsensusMember } from '../../ts/native/raft.js';
import type { SafetyChecker } from '../support/control-plane/safety.js';
import { type Process, scheduler } from './runtime/scheduler.js';
import type { UnknownProducers } from './unknown-producers.js';

/** What a node's process has learned from the others. */
interface Knowledge {
  appliedIndex: number;
  /** Whether it has found the time that a majority agrees on. */
  hasFoundTime: boolean;
}

interface Watched extends Knowledge {
  readonly checker: SafetyChecker;
  readonly unknownProducers: UnknownProducers;
  readonly nodeId: number;
  /** The node's control plane. The wrapper of `start` sets it, before any other wrapper runs. */
  controlPlane: ControlPlane;
  /** A copy of the Raft group's members at the last applied entry. The checker runs later, when the Raft log may be closed. */
  members: readonly ConsensusMember[];
}

const runs = new WeakMap<Process, Watched>();
const currentRun = () => runs.get(scheduler.running) as Watched;

/** Registers a simulated process with the safety checker. It must be called before the process runs its node. */
export function watch(process: Process, nodeId: number, checker: SafetyChecker, unknownProducers: UnknownProducers): void {
  runs.set(process, { checker, unknownProducers, nodeId, appliedIndex: 0, hasFoundTime: false } as Watched);
}

export const knowledgeOf = (process: Process): Readonly<Knowledge> => runs.get(process) as Watched;

const [{ start }, { processReady }, { applyRoles }] = [ControlPlane.prototype, Consensus.prototype, DataThread.prototype];

ControlPlane.prototype.start = function () {
  const [run, { allocateProducer }] = [currentRun(), this.commands];
  [run.controlPlane, run.members] = [this, []];
  this.commands.allocateProducer = async () => {
    const result = await allocateProducer();
    if (result.ok) run.checker.checkProducerId(result.value.producerId);
    return result;
  };
  start.call(this);
};

Consensus.prototype.processReady = function () {
  const [run, ready] = [currentRun(), processReady.call(this)];
  if (!ready.ok) return ready;
  run.checker.checkRaftState(run, this);
  if (ready.value.committed.length === 0 && ready.value.snapshot === undefined) return ready;
  run.members = this.members();
  // The caller applies the entries before this runs.
  queueMicrotask(() => {
    run.appliedIndex = run.controlPlane.appliedIndex;
    run.checker.checkImage(run, () => run.members);
  });
  return ready;
};

const { review } = ClusterTime.prototype;
ClusterTime.prototype.review = function () {
  review.call(this);
  currentRun().hasFoundTime ||= this.tell().agreedMs !== undefined;
};

DataThread.prototype.applyRoles = function (update) {
  const run = currentRun();
  for (const role of update.roles) {
    run.checker.checkRole(run, role);
    if (role.leader === run.nodeId) run.unknownProducers.onLeader({ ...role, nodeId: run.nodeId });
  }
  applyRoles.call(this, update);
};
