import { profileOf } from './machine.js';
import { columnsOf } from './report.js';
import { type Result, type Results, short } from './results.js';
import { peers } from './sides.js';
import { median, spreadOf } from './statistics.js';

/** One metric of one figure, in two runs. */
export interface Difference {
  readonly figure: Result;
  readonly metric: string;
  readonly before: number;
  /** NaN: it was owed and did not come. */
  readonly after: number;
  /** What it grew by, as a share of what it was. */
  readonly change: number;
  /** So much more, or so much less, may be nothing: as a share of the smaller of the two. */
  readonly noise: number;
  readonly verdict: 'better' | 'worse' | 'within noise';
}

/** Nobody knows how far laps lie apart where there was only one. */
const spreadOfOneLap = 0.2;
/** Of the machine, by others; something was measured after all. */
const shareMax = 0.99;
/** Two runs of the same on an idle machine differ by as much. */
const noiseMin = 0.02;

/** Every metric that both have and of which it is known what is better; a sentence where a comparison would say nothing. */
export function compareResults(before: Results, after: Results): readonly Difference[] | string {
  const [was, is] = [profileOf(before.machine), profileOf(after.machine)];
  if (was !== is) return `these are two machines, ${was} and ${is}: only runs on the same hardware are compared`;
  if (before.isQuick !== after.isQuick)
    return 'one is a quick run, the other a whole one: they do different amounts of work, so their figures have nothing in common';
  const pairs = after.figures.flatMap((figure) => {
    const other = before.figures.find((candidate) => nameOf(candidate) === nameOf(figure));
    return other === undefined ? [] : [{ other, figure }];
  });
  const differences = pairs.flatMap(({ other, figure }) => differencesOf(other, figure));
  return differences.length > 0 ? differences : 'they have no figure in common';
}

export function nameOf({ scenario, case: name, spinners }: Result): string {
  return `${scenario}/${name}${spinners === 'none' ? '' : `, spinners ${spinners}`}`;
}

function differencesOf(before: Result, after: Result): readonly Difference[] {
  // An absent one may have numbers all the same, of a program that failed behind them: they say nothing.
  if (before.verdict === 'absent') return [];
  if (after.verdict === 'absent') return absenceOf(before, after);
  return Object.keys(after.numbers).flatMap((metric) => {
    const [was, is] = [before.numbers[metric], after.numbers[metric]];
    const better = betterOf(after, metric);
    if (was === undefined || is === undefined || better === undefined || !isComparable(was, is, after, metric)) return [];
    const noise = noiseOf(before, after, metric);
    const verdict = distance(was, is) <= noise ? 'within noise' : is > was === (better === 'more') ? 'better' : 'worse';
    return [{ figure: after, metric, before: was, after: is, change: is / was - 1, noise, verdict }];
  });
}

function absenceOf({ numbers, shown }: Result, after: Result): readonly Difference[] {
  const was = numbers[shown.ours];
  if (was === undefined) return [];
  const nothing = { after: Number.NaN, change: Number.NaN, noise: 0 };
  return [{ figure: after, metric: shown.ours, before: was, ...nothing, verdict: 'worse' }];
}

/** By what the larger exceeds the smaller: half of a rate is as far away as twice of it. */
function distance(a: number, b: number): number {
  return a === b ? 0 : Math.max(a, b) / Math.min(a, b) - 1;
}

/** Of what may be below zero, as differences are, no share can be taken; from zero only where it has to stay there. */
function isComparable(was: number, is: number, { targets }: Result, metric: string): boolean {
  const staysZero = targets.some((target) => target.metric === metric && target.value === 0);
  return was >= 0 && is >= 0 && (was > 0 || staysZero);
}

const costs = /_(s|ms|us|kib|mib|per_(gb|million|thousand|mb|byte|batch|commit))$/;

/** A few events make them: fourfold between two runs of the same build is nothing, and one lap does not tell it. */
const tails = /_(p99|max)_/;

/** How late the clients were and what they took, how many laps there were, how many of them all sides bore, and how many the host stopped. */
const ofBench = /_behind_|_client_per_|^laps|_laps_(stopped|too_short)$/;

/** Of what has a target its bound says it, of what is ours its unit. What peers and the bench itself do is nobody's progress. */
function betterOf({ targets, shown, laps }: Result, metric: string): 'more' | 'less' | undefined {
  if (ofBench.test(metric) || peers.some((peer) => metric.startsWith(`${peer}_`))) return undefined;
  const target = targets.find((one) => one.metric === metric);
  if (target !== undefined) return target.bound === 'at most' ? 'less' : 'more';
  if (!metric.startsWith('ours_') && metric !== shown.ours) return undefined;
  if (tails.test(metric) && (laps[metric] ?? []).length < 2) return undefined;
  if (metric.endsWith('_per_s')) return 'more';
  return costs.test(metric) ? 'less' : undefined;
}

/** Of two sides of one run, or of bytes to bytes. */
const ratios = /_(ratio|to)(_|$)|^amplification$/;

/**
 * How far the laps of both runs lie from their medians, and what the machine did: what others had of it, or what the same metric of a
 * peer changed by, whose program was the same in both. A ratio has that in both its sides.
 */
function noiseOf(before: Result, after: Result, metric: string): number {
  const spreads = [before, after].map(({ laps }) => spreadOf(laps[metric] ?? []) ?? spreadOfOneLap);
  const machine = ratios.test(metric) ? 0 : Math.max(disturbanceOf(before), disturbanceOf(after), driftOf(before, after, metric));
  return noiseMin + spreads.reduce((sum, spread) => sum + spread, 0) + machine;
}

/** By what a rate could have been more without the others: with half of the machine it is half of it. */
function disturbanceOf({ taken }: Result): number {
  const share = Math.min(taken.stolenShare + taken.othersShare, shareMax);
  return share / (1 - share);
}

function driftOf(before: Result, after: Result, metric: string): number {
  const changes = peers.flatMap((peer) => {
    const name = `${peer}_${metric.replace(/^ours_/, '')}`;
    const [was, is] = [before.numbers[name], after.numbers[name]];
    return was === undefined || is === undefined || !(was > 0 && is > 0) ? [] : [distance(was, is)];
  });
  return changes.length === 0 ? 0 : median(changes);
}

const heads = ['figure', 'metric', 'before', 'after', 'change', 'noise', 'verdict'];

/** What stands for each figure, and whatever else changed by more than noise; then the count of all. */
export function differenceTable(differences: readonly Difference[]): string {
  const isTold = ({ metric, verdict, figure }: Difference) => verdict !== 'within noise' || metric === figure.shown.ours;
  const count = (wanted: Difference['verdict']) => differences.filter(({ verdict }) => verdict === wanted).length;
  return [
    columnsOf([heads, ...differences.filter(isTold).map(cellsOf)]),
    '',
    `${count('better')} better, ${count('worse')} worse, ${count('within noise')} within noise`,
  ].join('\n');
}

function cellsOf({ figure, metric, before, after, change, noise, verdict }: Difference): readonly string[] {
  const percent = (share: number) => `${(share * 100).toFixed(0)} %`;
  const signed = Number.isFinite(change) ? `${change > 0 ? '+' : ''}${percent(change)}` : '-';
  return [nameOf(figure), metric, short(before), Number.isNaN(after) ? 'absent' : short(after), signed, percent(noise), verdict];
}
