import type { Measurement } from '../measurement.js';
import { compareVariants, isVariant, variantOf } from '../variants.js';

/** CPU share of one core at which a thread counts as saturated. */
const boundShare = 0.9;
/**
 * In an open loop, if the client's own p99 send delay reaches this fraction of the p99 latency, the result says more about
 * the client than about the server.
 */
const lateShareMax = 0.5;

const clientMetricPattern = /^([a-z]+)(_read)?_(?:busiest_client_thread|client_share_of_a_core|send_delay_p99_ms)$/;

/**
 * Describes the variants in which the client was the bottleneck. Their throughput and latency say nothing about the server.
 * The read-back phase has its own client and is checked separately.
 */
export function boundClients(numbers: Measurement['numbers']): readonly string[] {
  const clients = new Map<string, { readonly variant: string; readonly description: string }>();
  for (const metric of Object.keys(numbers)) {
    const [, variant = '', reading = ''] = clientMetricPattern.exec(metric) ?? [];
    const why = bottleneckOf(numbers, variant + reading);
    if (isVariant(variant) && why !== undefined)
      clients.set(variant + reading, {
        variant,
        description: `${variantOf(variant).label}${reading === '' ? '' : ', reading'} (${why})`,
      });
  }
  return [...clients.values()].toSorted((a, b) => compareVariants(a.variant, b.variant)).map(({ description }) => description);
}

function bottleneckOf(numbers: Measurement['numbers'], name: string): 'busy' | 'late' | undefined {
  // A multi-threaded client is judged by its busiest thread. The other clients have only one thread.
  const share = numbers[`${name}_busiest_client_thread`] ?? numbers[`${name}_client_share_of_a_core`] ?? 0;
  const [late = 0, p99 = Number.POSITIVE_INFINITY] = [numbers[`${name}_send_delay_p99_ms`], numbers[`${name}_p99_ms`]];
  if (share >= boundShare) return 'busy';
  return late > 0 && late >= p99 * lateShareMax ? 'late' : undefined;
}
