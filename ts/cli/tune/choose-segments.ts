import { brokerSettings } from '../../model/config/broker-config.js';
import { type Choice, significanceRatio } from './choice.js';
import type { DepthPoint, DirectAppendPoint, Measurements } from './measurements.js';

const KiB = 1024;
const MiB = 1024 * KiB;

/** Keeps the default number of concurrent segment writes unless another is significantly faster. */
export function segmentWritesChoice(points: readonly DepthPoint[]): readonly Choice[] {
  const best = Math.max(0, ...points.map(({ rate }) => rate));
  const good = points.filter(({ rate }) => rate >= best * significanceRatio);
  const defaultDepth = brokerSettings['segment-writes-max'].default;
  const chosen = good.find(({ depth }) => depth === defaultDepth) ?? good[0];
  if (chosen === undefined) return [];
  const rates = points.map(({ depth, rate }) => `${depth}: ${Math.round(rate)}`).join(', ');
  return [{ setting: 'segment-writes-max', value: chosen.depth, reason: `MB/s for 256 KiB writes, by queue depth: ${rates}` }];
}

const defaultDirectAppendSize = 384 * KiB;
/** The candidate thresholds: the default, one below it and one above. */
export const directAppendSizes = [128 * KiB, defaultDirectAppendSize, MiB] as const;
/** No journal write of small batches reaches this size, so only the largest batches bypass the journal. */
const effectivelyDisabled = '8MiB';

/** Chooses the smallest write size at which bypassing the journal pays off. */
export function directAppendChoice(points: readonly DirectAppendPoint[]): readonly Choice[] {
  const setting = 'direct-append-size-min';
  const rateOf = (size: number, method: DirectAppendPoint['method']) =>
    points.find((point) => point.size === size && point.method === method)?.rate;
  const variants = directAppendSizes.flatMap((size) => {
    const journal = rateOf(size, 'journal');
    const segment = rateOf(size, 'segment');
    return journal === undefined || segment === undefined ? [] : [{ size, journal, segment }];
  });
  if (variants.length === 0)
    return [{ setting, reason: 'direct appends are unavailable here: they need io_uring and direct I/O' }];
  const rates = variants.map(
    ({ size, journal, segment }) => `${size / KiB} KiB: ${Math.round(journal)} vs ${Math.round(segment)}`,
  );
  const reason = `MB/s through the journal vs direct append, by write size: ${rates.join(', ')}`;
  const chosen = variants.find(
    ({ size, journal, segment }) =>
      segment >= journal * (size < defaultDirectAppendSize ? 1 / significanceRatio : significanceRatio),
  );
  if (chosen?.size === defaultDirectAppendSize) return [{ setting, reason }];
  return [{ setting, value: chosen === undefined ? effectivelyDisabled : `${chosen.size / KiB}KiB`, reason }];
}

const defaultReserve = 16 * MiB;

/**
 * Chooses the preallocation size. The next preallocation starts when a quarter of the previous one is left
 * (storage/append.rs). That quarter must last until it completes, or appends stall.
 */
export function reserveChoice({
  preallocation,
  segmentWrites,
}: Pick<Measurements, 'preallocation' | 'segmentWrites'>): readonly Choice[] {
  const rate = Math.max(0, ...segmentWrites.map((fill) => fill.rate));
  if (preallocation === undefined || rate === 0) return [];
  // 1 MB/s is one byte per microsecond.
  const growth = rate * preallocation.p99Us;
  const setting = 'segment-preallocate-max';
  const reason = `preallocation takes ${Math.round(preallocation.p99Us)} µs at p99, during which a segment grows by up to ${Math.ceil(growth / KiB)} KiB`;
  if (growth * 4 <= defaultReserve) return [{ setting, reason: `${reason}; a quarter of the default covers that` }];
  const size = Math.min(2 ** Math.ceil(Math.log2(growth * 4)), brokerSettings['segment-preallocate-max'].max);
  return [{ setting, value: `${size / MiB}MiB`, reason: `${reason}; a quarter of this size must cover that` }];
}
