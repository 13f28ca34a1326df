import { gauge } from '@millrace/common/metrics/definitions';

/** Machine-wide utilization, including other processes. */
export const machineMetrics = {
  coresBusy: gauge(
    'machine_cores_busy',
    'ratio',
    'Utilization of the cores available to the node over the last few seconds, by any process. If the container CPU quota was exhausted for a larger share of that time, that share is reported instead.',
  ),
  networkBusy: gauge(
    'machine_network_busy',
    'ratio',
    'Utilization of the busiest network interface over the last few seconds. Only interfaces whose speed the kernel reports are considered.',
  ),
} as const;
