// Turns samples of the counters into costs, and decides whether a cost has grown.

import { type Meter, meters, type Site } from './layout.js';

/** How far each counter that has changed rose in one sample. Counter `index` belongs to site `index % sites.length`. */
export type Sample = ReadonlyMap<number, number>;

/** By meter and function. */
export type Cost = Readonly<Record<Meter, ReadonlyMap<string, number>>>;

/** A cost may reach `factor` times the earlier one, plus a slack for each meter's total and one for each function. */
export interface Rule {
  readonly factor: number;
  readonly slack: Readonly<Record<Meter, number>>;
  readonly functionSlack: number;
}

export const sum = (counts: Iterable<number>) => Iterator.from(counts).reduce((total, count) => total + count, 0);
export const mean = (counts: readonly number[]) => sum(counts) / counts.length;
/** Leaves out a timer that fires in fewer than three quarters of the samples. */
export const lowerQuartile = (counts: readonly number[]) => counts.toSorted((one, other) => one - other)[counts.length >> 2] ?? 0;

/** Applies the statistic to each counter by itself. Every sample may have some timer's work, while each timer is in only a few. */
export function costOf(sites: readonly Site[], samples: readonly Sample[], statistic: (counts: number[]) => number): Cost {
  const cost = Object.fromEntries(meters.map((meter) => [meter, new Map()])) as Record<Meter, Map<string, number>>;
  for (const index of new Set(samples.flatMap((sample) => [...sample.keys()]))) {
    const { meter, name } = sites[index % sites.length] as Site;
    cost[meter].set(name, (cost[meter].get(name) ?? 0) + statistic(samples.map((sample) => sample.get(index) ?? 0)));
  }
  return cost;
}

/** Returns `cost` plus `times` times `other`. */
export function addCost(cost: Cost, other: Cost, times: number): Cost {
  const all = Object.fromEntries(meters.map((meter) => [meter, new Map(cost[meter])])) as Record<Meter, Map<string, number>>;
  for (const meter of meters)
    for (const [name, count] of other[meter]) all[meter].set(name, (all[meter].get(name) ?? 0) + times * count);
  return all;
}

const functionsShownMax = 8;

/** Describes each meter that breaks the rule, with the functions that have grown most. Empty if the cost keeps to it. */
export function findGrowth(before: Cost, after: Cost, { factor, slack, functionSlack }: Rule): readonly string[] {
  return meters.flatMap((meter) => {
    const total = { name: meter, from: sum(before[meter].values()), to: sum(after[meter].values()) };
    const functions = Array.from(after[meter], ([name, to]) => ({ name, from: before[meter].get(name) ?? 0, to }))
      .filter(({ name, from, to }) => name !== '' && to > factor * from)
      .sort((one, other) => other.to - factor * other.from - (one.to - factor * one.from));
    const exceeds = ({ from, to }: { from: number; to: number }, allowed: number) => to > factor * from + allowed;
    if (!exceeds(total, slack[meter]) && !functions.some((each) => exceeds(each, functionSlack))) return [];
    return [total, ...functions.slice(0, functionsShownMax)].map(
      ({ name, from, to }, index) => `${index === 0 ? '' : '  '}${Math.round(from)} -> ${Math.round(to)}  ${name}`,
    );
  });
}
