import { clusterScenarios } from './cluster-scenarios.js';
import type { Scenario } from './definition.js';
import { kafkaScenarios } from './kafka-scenarios.js';
import { liveDataScenarios } from './live-data-scenarios.js';
import { nodeScenarios } from './node-scenarios.js';
import { serviceScenarios } from './service-scenarios.js';

/** All scenarios, in the order in which they run. */
export const scenarios: readonly Scenario[] = [
  ...nodeScenarios,
  ...liveDataScenarios,
  ...serviceScenarios,
  ...kafkaScenarios,
  ...clusterScenarios,
];
