// Types and helpers for defining benchmark scenarios: their cases, targets and reported metrics.

import type { Spinners } from '../harness/measurement.js';

/** A bound that a metric must meet. A ratio target is exact. An absolute target has twofold slack, because machines vary. */
export interface Target {
  readonly metric: string;
  readonly bound: 'at most' | 'at least';
  readonly value: number;
  readonly kind: 'ratio' | 'absolute';
  /** Overrides the value for one case in which the normal one is arithmetically impossible. State the reason next to it. */
  readonly of?: { readonly case: string; readonly value: number };
  /** Skips the target in a quick run, which does too little work to meet it. */
  readonly isFullRunOnly?: boolean;
  /** The source of the number that the target is derived from, if it is quoted instead of measured in the same session. */
  readonly quoted?: string;
}

/** The headline metrics of Millrace and of the variant it is compared with. Ratios are shown separately. */
export interface HeadlineMetrics {
  readonly ours: string;
  readonly bare?: string;
  readonly unit: string;
}

/** A metric that is printed next to the verdict, followed by its label. */
export interface Remark {
  readonly metric: string;
  readonly remark: string;
}

export interface Case {
  readonly name: string;
  readonly isLeftOutOfQuick?: boolean;
}

/** The definition of a scenario. To add one, write a definition and a program that prints its measurements. */
export interface Scenario {
  readonly name: string;
  /** The native benchmark program, or a program in this folder. */
  readonly program: 'native' | `${string}.js`;
  /** Each case runs in its own process. */
  readonly cases: readonly Case[];
  /** The spinner modes for which each case must produce a measurement. */
  readonly spinners: readonly Spinners[];
  readonly shown: HeadlineMetrics;
  /** What the number in the case names counts, if the cases are points of a scaling curve. */
  readonly growsWith?: string;
  readonly targets: readonly Target[];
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
export const bothSpinnerModes: readonly Spinners[] = ['off', 'on'];

export const atMost = (metric: string, value: number): Target => ({ metric, bound: 'at most', value, kind: 'ratio' });
export const atMostAbsolute = (metric: string, value: number): Target => ({ metric, bound: 'at most', value, kind: 'absolute' });
export const atLeast = (metric: string, value: number): Target => ({ metric, bound: 'at least', value, kind: 'ratio' });

/** Remarks for the servers that peers/logs.ts measures. */
export const otherLogs: readonly Remark[] = [
  remark('jetstream_krecords_per_s', 'k/s NATS JetStream'),
  remark('redis_krecords_per_s', 'k/s Redis'),
];

/** With `--system-calls`, lists the most frequent calls by name. */
export const systemCalls = (side: string, name: string, unit: string): Remark =>
  remark(`${side}_calls_of_a_${unit}`, `per ${unit.replaceAll('_', ' ')} by ${name}`);
