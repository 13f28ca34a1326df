// Each node reports the partitions that it leads.

import { counter, gauge } from '@millrace/common/metrics/definitions';

export const mirrorMetrics = {
  stopped: gauge('mirror_stopped_partitions', 'none', 'Partitions that are not mirrored until an operator acts.'),
  failing: gauge('mirror_failures', 'none', 'Mirrors, topics, partitions and groups whose last attempt at copying failed.'),
};

export const metricsByMirror = {
  lag: gauge('mirror_lag_records', 'none', 'Offsets that were left to copy at the last fetch, by mirror and topic.'),
  copied: counter('mirror_copied', 'bytes', 'Size of the source batches that were copied, by mirror.'),
};
