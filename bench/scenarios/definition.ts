// Types and helpers for defining benchmark scenarios: their cases, goals and reported metrics.

import type { CoresAwake } from '../harness/measurement.js';

/** A bound that a metric should meet. docs/BENCHMARKS.md explains the goals. */
export interface Goal {
  readonly metric: string;
  readonly bound: 'at most' | 'at least';
  readonly value: number;
  /** A miss by at most this fraction of the value counts as nearly met. */
  readonly tolerance?: number;
}

/** The headline metrics of Millrace and of the variant it is compared with. Ratios are shown separately. */
export interface HeadlineMetrics {
  readonly ours: string;
  readonly peer?: string;
  readonly unit: string;
}

/** A metric that is printed next to the verdict, followed by its label. */
export interface Remark {
  readonly metric: string;
  readonly remark: string;
}

export interface Case {
  readonly name: string;
}

/** The definition of a scenario. To add one, write a definition and a program that prints its measurements. */
export interface Scenario {
  readonly name: string;
  /** The program in this folder that measures a case. */
  readonly program: `${string}.js`;
  /** Each case runs in its own process, unless `sharesProcess` is set. */
  readonly cases: readonly Case[];
  /** All selected cases of this name run in one process, so that they can reuse servers. It gets them separated by commas. */
  readonly sharesProcess?: boolean;
  /** The cores-awake modes for which each case must produce a measurement. */
  readonly coresAwake: readonly CoresAwake[];
  readonly headline: HeadlineMetrics;
  readonly goals: readonly Goal[];
  readonly remarks: readonly Remark[];
  /** Time limit per case. A case that exceeds it fails. */
  readonly secondsMax: number;
  /** The duration, if it is known in advance. */
  readonly seconds?: number;
  /** Prints output lines that are not measurements as progress, instead of treating them as errors. */
  readonly showsLines?: boolean;
}

export const cases = (...names: string[]): readonly Case[] => names.map((name) => ({ name }));
export const remark = (metric: string, text: string): Remark => ({ metric, remark: text });
export const asleepAndAwake: readonly CoresAwake[] = ['off', 'on'];

export const atMost = (metric: string, value: number): Goal => ({ metric, bound: 'at most', value });
export const atLeast = (metric: string, value: number): Goal => ({ metric, bound: 'at least', value });

/** Marks a goal that holds an earlier result. Results vary from day to day, so only a miss by more than 15 % is a regression. */
export const hold = (goal: Goal): Goal => ({ ...goal, tolerance: 0.15 });

/** With `--count-syscalls`, lists the most frequent calls by name. */
export const systemCalls = (variant: string, name: string, unit: string): Remark =>
  remark(`${variant}_top_calls_per_${unit}`, `per ${unit.replaceAll('_', ' ')} by ${name}`);
