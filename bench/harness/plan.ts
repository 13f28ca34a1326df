import type { Scenario } from '../scenarios/definition.js';
import type { Measurement, Spinners } from './measurement.js';

/** One case to run in a child process. It must produce one measurement for each entry of `spinners`. */
export interface PlannedCase {
  readonly scenario: Scenario;
  readonly case: string;
  readonly spinners: readonly Spinners[];
}

export interface CaseSelection {
  /** Names of the form `SCENARIO` or `SCENARIO/CASE`. An empty list selects everything. */
  readonly targets: readonly string[];
  readonly isQuick: boolean;
  readonly spinners: 'on' | 'off' | 'both';
}

/** Returns the selected cases in scenario table order, or an error message if a name is unknown. */
export function planCases(scenarios: readonly Scenario[], choice: CaseSelection): readonly PlannedCase[] | string {
  const names = new Set(scenarios.flatMap(({ name, cases }) => [name, ...cases.map((row) => `${name}/${row.name}`)]));
  const unknown = choice.targets.filter((target) => !names.has(target));
  if (unknown.length > 0) return `no target ${unknown.join(', ')}: expected one of ${[...names].join(', ')}`;
  const isChosen = ({ name }: Scenario, caseName: string) =>
    choice.targets.length === 0 || choice.targets.includes(name) || choice.targets.includes(`${name}/${caseName}`);
  return scenarios.flatMap((scenario) =>
    scenario.cases
      .filter(({ name, isLeftOutOfQuick }) => isChosen(scenario, name) && !(choice.isQuick && isLeftOutOfQuick === true))
      .map(({ name }) => ({ scenario, case: name, spinners: selectedModes(scenario.spinners, choice.spinners) })),
  );
}

function selectedModes(spinners: readonly Spinners[], choice: CaseSelection['spinners']): readonly Spinners[] {
  return spinners.filter((mode) => mode === 'none' || choice === 'both' || choice === mode);
}

export function findMeasurement(
  { scenario, case: caseName }: PlannedCase,
  spinners: Spinners,
  measurements: readonly Measurement[],
): Measurement | undefined {
  return measurements.find(
    (measurement) => measurement.scenario === scenario.name && measurement.case === caseName && measurement.spinners === spinners,
  );
}
