import type { Result } from '../results.js';
import { type CurvePoint, curveOf, type Value } from './curve.js';
import type { Markup } from './markup.js';
import type { Plot } from './plot.js';

const costs = { cpu_per_gb: 'CPU-s a GB', cpu_per_million: 'CPU-s a million' } as const;

/** Plots each scenario's headline metric and CPU cost against the number in its case names. */
export function growthPlots(figures: readonly Result[]): readonly Plot[] {
  const curves = new Map<string, CurvePoint[]>();
  for (const figure of figures) {
    const [, count = '', rest = ''] = /^(\d+)(.*)$/.exec(figure.case) ?? [];
    if (figure.growsWith === undefined || count === '') continue;
    const spinners = figure.spinners === 'none' ? '' : `, spinners ${figure.spinners}`;
    const title = `${figure.scenario}${singular(rest) === singular(` ${figure.growsWith}`) ? '' : rest}${spinners}`;
    curves.set(title, [...(curves.get(title) ?? []), { count: Number(count), figure }]);
  }
  return [...curves].flatMap(([title, curvePoints]) => {
    const drawings = drawingsOf(curvePoints);
    return drawings.length === 0 ? [] : [{ title, drawings }];
  });
}

const singular = (words: string) => words.replace(/s$/, '');

function drawingsOf(curvePoints: readonly CurvePoint[]): readonly Markup[] {
  const [first] = curvePoints;
  if (first === undefined) return [];
  const { shown, growsWith = '' } = first.figure;
  const headlineSuffix = shown.ours.replace(/^ours_/, '');
  const suffixes = [
    { suffix: headlineSuffix, unit: shown.unit },
    ...Object.entries(costs).map(([suffix, unit]) => ({ suffix: suffix, unit })),
  ];
  const wanted = suffixes.filter(({ suffix }, index) => index === 0 || suffix !== headlineSuffix);
  return wanted.flatMap(({ suffix, unit }) => {
    const value: Value = (numbers, variant) => numbers[`${variant}_${suffix}`];
    return curveOf(curvePoints, value, { x: growsWith, y: unit });
  });
}
