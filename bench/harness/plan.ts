import type { Scenario } from '../scenarios/definition.js';
import type { CoresAwake, Measurement } from './measurement.js';

/** One case to run in a child process. It must produce one measurement for each entry of `coresAwake`. */
export interface PlannedCase {
  readonly scenario: Scenario;
  readonly case: string;
  readonly coresAwake: readonly CoresAwake[];
}

export interface CaseSelection {
  /** Names of the form `SCENARIO` or `SCENARIO/CASE`. An empty list selects everything. */
  readonly names: readonly string[];
  readonly coresAwake: 'on' | 'off' | 'both';
}

/** Returns the selected cases in scenario table order, or an error message if a name is unknown. */
export function planCases(scenarios: readonly Scenario[], choice: CaseSelection): readonly PlannedCase[] | string {
  const known = new Set(scenarios.flatMap(({ name, cases }) => [name, ...cases.map((row) => `${name}/${row.name}`)]));
  const unknown = choice.names.filter((name) => !known.has(name));
  if (unknown.length > 0) return `unknown scenario ${unknown.join(', ')}: expected one of ${[...known].join(', ')}`;
  const isChosen = ({ name }: Scenario, caseName: string) =>
    choice.names.length === 0 || choice.names.includes(name) || choice.names.includes(`${name}/${caseName}`);
  return scenarios.flatMap((scenario) =>
    scenario.cases
      .filter(({ name }) => isChosen(scenario, name))
      .map(({ name }) => ({ scenario, case: name, coresAwake: selectedModes(scenario.coresAwake, choice.coresAwake) })),
  );
}

function selectedModes(coresAwake: readonly CoresAwake[], choice: CaseSelection['coresAwake']): readonly CoresAwake[] {
  return coresAwake.filter((mode) => mode === 'none' || choice === 'both' || choice === mode);
}

/** Cases that run in one process. `whole` stands for all of them in its command line, its time limit and the progress line. */
export interface PlannedProcess {
  readonly whole: PlannedCase;
  readonly cases: readonly PlannedCase[];
}

export function planProcesses(runs: readonly PlannedCase[]): readonly PlannedProcess[] {
  return runs.flatMap((run) => {
    if (run.scenario.sharesProcess !== true) return [{ whole: run, cases: [run] }];
    const cases = runs.filter(({ scenario }) => scenario.name === run.scenario.name);
    const secondsMax = cases.reduce((sum, { scenario }) => sum + scenario.secondsMax, 0);
    const whole = { ...run, scenario: { ...run.scenario, secondsMax }, case: cases.map((one) => one.case).join(',') };
    return cases[0] === run ? [{ whole, cases }] : [];
  });
}

export function findMeasurement(
  { scenario, case: caseName }: PlannedCase,
  coresAwake: CoresAwake,
  measurements: readonly Measurement[],
): Measurement | undefined {
  return measurements.find(
    (measurement) =>
      measurement.scenario === scenario.name && measurement.case === caseName && measurement.coresAwake === coresAwake,
  );
}
