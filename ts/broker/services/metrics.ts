import { counter, gauge } from '@millrace/common/metrics/definitions';

/** Each series has the label `service`. */
export const serviceMetrics = {
  running: gauge('service_running', 'none', "1 while the service's thread runs. A service starts when it is first used."),
  restarts: counter(
    'service_restarts',
    'none',
    "Times that the service's thread ended unexpectedly. The node log gives the reason.",
  ),
};
