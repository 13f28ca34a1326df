// Each node reports the partitions that it leads. The leader of `__mirrors` also reports the figures of each whole mirror.

import { counter, gauge } from '@millrace/common/metrics/definitions';

export const mirrorMetrics = {
  stopped: gauge('mirror_stopped_partitions', 'Partitions that are not mirrored until an operator acts.'),
  failing: gauge('mirror_failures', 'Mirrors, topics, partitions and groups whose last attempt at copying failed.'),
};

export const metricsByMirror = {
  lag: gauge(
    'mirror_lag_records',
    'Offsets that were left to copy at the last fetch, by mirror and topic. NaN while a fetch fails.',
  ),
  copied: counter('mirror_copied_bytes', 'Size of the source batches that were copied, by mirror.'),
  partitions: gauge(
    'mirror_partitions',
    "The source's partitions that a mirror should copy. One node reports it, as NaN if it is unknown.",
  ),
  pending: gauge('mirror_pending_partitions', 'Partitions that a mirror should copy, but has no copy of yet. NaN if unknown.'),
  totalLag: gauge(
    'mirror_total_lag_records',
    "Offsets left to copy in all of a mirror's partitions. NaN unless each partition's lag is known.",
  ),
  safe: gauge('mirror_cut_over_safe', '1 if it is known to be safe to cut over to a link, and otherwise 0. One node reports it.'),
  obstacles: gauge(
    'mirror_cut_over_obstacles',
    'Findings that make it unsafe to cut over to a link, by mirror and reason. NaN if unknown.',
  ),
};
