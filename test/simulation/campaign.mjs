// The `nodes` target of `npm run sim`. Runs consecutive seeds of the cluster simulator until the time is up or one fails. A
// failing plan is shrunk and saved, and its timeline printed. docs/internals/simulator.md describes the options.
import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { dist } from '#paths';
import { rareBranches } from './branches.mjs';
import { directedPlans } from './directed-plans.mjs';
import { planOf } from './plan.mjs';
import { Simulator } from './simulator.mjs';

// A wrong option or a missing plan file gets one line, without a stack trace.
process.once('uncaughtException', (error) => {
  console.error('code' in error ? `${error.message}; see npm run sim -- --help` : error);
  process.exit(2);
});

const { values: options } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '60' },
    runs: { type: 'string' },
    plan: { type: 'string' },
    workload: { type: 'string' },
    edit: { type: 'string', multiple: true, default: [] },
    timeline: { type: 'boolean', default: false },
    'keep-going': { type: 'boolean', default: false },
    'shrink-runs': { type: 'string', default: '40' },
  },
});

/** After this many runs, every rare branch must have been reached. */
const runsForAllBranches = 300;

/** After this many runs, a new process repeats the last one. That checks determinism, and frees what the runs have leaked. */
const runsPerProcess = 25;

/** If this many seeds in a row lack the wanted workload, its name is wrong. */
const skippedSeedsMax = 1000;

/** @type {import('./plan.mjs').Plan | undefined} */
const givenPlan = options.plan === undefined ? undefined : JSON.parse(readFileSync(options.plan, 'utf8'));
console.log('building the simulator; after a change to the Rust code, this takes about three minutes');
const simulator = await Simulator.build(options.edit.map((edit) => JSON.parse(edit)));
let endMs = performance.now() + 1000 * Number(options.seconds);
// The first SIGTERM ends the campaign after the current run, with its summary.
process.once('SIGTERM', () => (endMs = 0));
const runsMax = options.plan === undefined ? Number(options.runs ?? Number.POSITIVE_INFINITY) : 1;
/** @type {Record<string, number>} */
const totals = Object.fromEntries(Object.keys(rareBranches).map((name) => [name, 0]));
let [runsCount, failedCount, simulatedMs, cpuMs] = [0, 0, 0, 0];

for (const [name, plan] of plansToRun()) {
  runsCount += 1;
  if (options.timeline) console.log(describePlan(plan));
  const outcome = await simulator.run(plan, { printsTimeline: options.timeline });
  [simulatedMs, cpuMs] = [simulatedMs + outcome.simulatedMs, cpuMs + outcome.cpuMs];
  for (const [counted, count] of Object.entries({ ...outcome.branches, ...outcome.counts }))
    totals[counted] = (totals[counted] ?? 0) + count;
  const [violation] = runsCount % runsPerProcess === 0 ? await repeat(plan, outcome) : outcome.violations;
  if (violation === undefined) {
    const size = `${plan.nodes.length} nodes, ${Math.round(outcome.simulatedMs / 1000)} s in ${Math.round(outcome.cpuMs / 1000)} s of CPU time`;
    console.log(`${name} passes: ${size}, trace ${outcome.digest.toString(16)}`);
  } else {
    failedCount += 1;
    console.log(`${name} fails after ${(outcome.simulatedMs / 1000).toFixed(1)} s: ${violation.kind}: ${violation.description}`);
    if (!options['keep-going'] && !options.timeline) await explain(name, plan, outcome);
  }
  if ((failedCount > 0 && !options['keep-going']) || runsCount >= runsMax || performance.now() >= endMs) break;
}
simulator.close();

if (runsCount > 1) {
  console.log('How often the runs took each rare branch, and what their clients did:');
  for (const [name, count] of Object.entries(totals)) console.log(`${String(count).padStart(9)}  ${name}`);
}
const unreached = runsCount >= runsForAllBranches ? Object.keys(rareBranches).filter((name) => totals[name] === 0) : [];
for (const name of unreached) console.log(`no run has reached the branch "${name}"; see test/simulation/branches.mjs`);
console.log(`${Math.round(simulatedMs / 1000)} s simulated in ${Math.round(cpuMs / 1000)} s of CPU time`);
console.log(`${runsCount} run, ${failedCount + unreached.length} failed`);
process.exitCode = failedCount + unreached.length === 0 ? 0 : 1;

/** @returns {Generator<[name: string, plan: import('./plan.mjs').Plan]>} */
function* plansToRun() {
  if (givenPlan !== undefined) yield [`seed ${givenPlan.seed}`, givenPlan];
  /** @param {import('./plan.mjs').Plan} plan */
  const hasWorkload = ({ load }) =>
    options.workload === 'transactions' ? load.transactorsCount > 0 : load.workloads.some((name) => name === options.workload);
  for (const [name, plan] of Object.entries(directedPlans)) if (hasWorkload(plan)) yield [`plan ${name}`, plan];
  for (let [index, skippedCount] = [0n, 0]; skippedCount < skippedSeedsMax; index++) {
    const plan = planOf(Number((BigInt(options.seed) + index) % 2n ** 28n));
    skippedCount = options.workload === undefined || hasWorkload(plan) ? 0 : skippedCount + 1;
    if (skippedCount === 0) yield [`seed ${plan.seed}`, plan];
  }
  throw Object.assign(new Error(`no seed has the workload "${options.workload}"`), { code: 'unknown-workload' });
}

/** @param {import('./plan.mjs').Plan} plan @param {import('./simulator.mjs').Outcome} outcome */
async function repeat(plan, { violations, digest }) {
  simulator.restart();
  if (violations.length > 0 || (await simulator.run(plan)).digest === digest) return violations;
  return [{ kind: 'nondeterminism', description: 'a new process has a different trace for this seed' }];
}

/** @param {string} name @param {import('./plan.mjs').Plan} plan @param {import('./simulator.mjs').Outcome} outcome */
async function explain(name, plan, outcome) {
  console.log(`shrinking the plan, with up to ${options['shrink-runs']} more runs`);
  const smallest = await simulator.shrink(plan, outcome, Number(options['shrink-runs']));
  const file = relative(process.cwd(), join(dist, 'simulation', `${name.replace(' ', '-')}.json`));
  writeFileSync(file, JSON.stringify(smallest, undefined, 1));
  console.log(describePlan(smallest));
  await simulator.run(smallest, { printsTimeline: true });
  if (name.startsWith('seed'))
    console.log(`Replay the seed with: npm run sim -- --target nodes --seed ${plan.seed} --runs 1 --timeline`);
  console.log(`Replay the shrunk plan above with: npm run sim -- --target nodes --plan ${file} --timeline`);
}

/** @param {import('./plan.mjs').Plan} plan */
function describePlan({ episodes, ...cluster }) {
  /** @param {import('./plan.mjs').Fault} fault */
  const describe = ({ kind, victim, atMs }) =>
    `${kind} (${victim === 'controller' ? victim : `node ${victim}`}) after ${atMs} ms`;
  const lines = episodes.map(({ faults, lasting, linkFaults = [] }, index) => {
    const parts = [
      ...faults.toSorted((a, b) => a.atMs - b.atMs).map((fault) => `${describe(fault)} for ${fault.forMs} ms`),
      ...(lasting ? [`lasting ${describe(lasting)}`] : []),
      ...linkFaults.map((fault) => `${describe(fault)}, lasting outside the core`),
    ];
    return `episode ${index + 1}: ${parts.join(', ')}`;
  });
  return [`cluster: ${JSON.stringify(cluster)}`, ...lines].join('\n');
}
