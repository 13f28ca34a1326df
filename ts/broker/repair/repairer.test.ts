import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import type { RepairCall, StepOutcome } from '../../shard/repair.js';
import { SteppedClock, topicId } from './repair.fixture.js';
import { type OtherReplicas, Repairer } from './repairer.js';
import { segmentOf } from './replica-checks.js';

/** A follower of node 2 with one damaged batch. */
class Scenario {
  readonly clock = new SteppedClock();
  readonly actions: string[] = [];
  others: OtherReplicas | undefined = { all: [2, 3], sources: [2], isLedHere: false, areTooFew: false };
  isDamaged = true;
  keepsPatches = true;
  isWritable = true;
  hasMoved = false;
  /** The nodes that supply the lost batch. */
  suppliers: number[] = [];
  intactNodes = [2];
  refusal: Failure | undefined;
  onVerify: () => unknown = () => undefined;
  readonly repairer = new Repairer({
    clock: this.clock,
    run: async (_, call) => this.#run(call),
    isWritable: () => this.isWritable,
    othersOf: () => this.others,
    copy: async (nodeId) => new Uint8Array(this.suppliers.includes(nodeId) ? 10 : 0),
    isIntact: async (nodeId) => {
      this.onVerify();
      return this.intactNodes.includes(nodeId);
    },
    request: async (change, _, source) => {
      this.actions.push(`${change} ${source}`);
      return this.refusal;
    },
    replace: async () => void this.actions.push('delete'),
    onEvent: (event) => void (event === 'suspected' || this.actions.push(event)),
  });

  #run(call: RepairCall): StepOutcome {
    const done = { status: 'done', size: 10, logEnd: 5 } as const;
    if (call.step === 'check') return this.isDamaged ? { ...done, damage: { at: segmentOf(0), path: '0.log' } } : done;
    if (call.step === 'patch') this.isDamaged = !this.keepsPatches;
    else this.actions.push(call.step);
    return call.step === 'confirm' && this.hasMoved ? { ...done, status: 'unavailable' } : done;
  }

  static async after(durationMs: number, prepare: (scenario: Scenario) => unknown): Promise<Scenario> {
    const scenario = new Scenario();
    prepare(scenario);
    scenario.repairer.suspect({ topicId, partition: 0, offset: 0 });
    await scenario.clock.advance(durationMs);
    return scenario;
  }
}

const set = (fields: Partial<Scenario>) => (scenario: Scenario) => Object.assign(scenario, fields);
const replaced = ['suspend', 'discardDamaged 2', 'confirm', 'delete', 'replaced'];

test.each<[string, (scenario: Scenario) => unknown, string[]]>([
  ['any replica has the batch, it is patched', set({ suppliers: [3] }), ['found', 'repaired']],
  ['the suspicion is wrong, nothing is changed', set({ isDamaged: false }), ['cleared']],
  ['no copy fits, it is replaced with the consent of the controller', set({}), ['found', ...replaced]],
  ['the device does not keep a patch, it is replaced', set({ suppliers: [2], keepsPatches: false }), ['found', ...replaced]],
  [
    'it leads, it first hands over to an intact replica',
    set({ others: { all: [2, 3], sources: [3, 2], isLedHere: true, areTooFew: false } }),
    ['found', 'handOverDamaged 2', ...replaced],
  ],
  [
    'the source has just come back, it is still patched',
    (scenario) => Object.assign(scenario, { onVerify: () => scenario.suppliers.push(2) }),
    ['found', 'repaired'],
  ],
])('if %s', async (_, prepare, actions) => {
  const scenario = await Scenario.after(60_000, prepare);
  expect(scenario.actions).toEqual(actions);
  expect(scenario.repairer.repairs).toEqual([]);
});

test.each<[string, Partial<Scenario>]>([
  ['no other replica', { others: { all: [], sources: [], isLedHere: true, areTooFew: false } }],
  ['an intact copy', { intactNodes: [3] }],
  ['more in-sync replicas', { others: { all: [2, 3], sources: [2], isLedHere: false, areTooFew: true } }],
  ['the disk is full', { isWritable: false }],
])('a replica that is stuck with "%s" is kept, and repaired once a copy appears', async (reason, fields) => {
  const scenario = await Scenario.after(600_000, set(fields));
  expect(scenario.actions).toEqual(['found', 'stuck']);
  expect(scenario.repairer.repairs[0]?.obstacle).toContain(reason);
  Object.assign(scenario, { suppliers: [2], others: new Scenario().others });
  await scenario.clock.advance(30_000);
  expect(scenario.actions).toEqual(['found', 'stuck', 'repaired']);
});

test('if the controller refuses, the replica follows again and is not deleted', async () => {
  const scenario = await Scenario.after(1500, set({ refusal: { error: 'leader-not-available' } }));
  expect(scenario.actions).toEqual(['found', 'suspend', 'discardDamaged 2', 'resume', 'stuck']);
});

test('a replica that may have followed again on another shard is not deleted', async () => {
  const scenario = await Scenario.after(1500, set({ hasMoved: true }));
  expect(scenario.actions).toEqual(['found', 'suspend', 'discardDamaged 2', 'confirm', 'resume', 'stuck']);
});

test('a repair ends when its replica has moved away', async () => {
  const scenario = await Scenario.after(5000, set({ intactNodes: [] }));
  scenario.others = undefined;
  await scenario.clock.advance(30_000);
  expect(scenario.actions).toEqual(['found', 'stuck', 'cleared']);
});
