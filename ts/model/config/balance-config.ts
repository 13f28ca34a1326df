// The broker settings for balancing. The controller's values apply.

import { movesPerNodeLimit } from '@millrace/protocol/admin/rebalance';

const interval = { kind: 'count', value: 'SECONDS', default: 300, min: 1, max: 7 * 24 * 3600 } as const;

export const balanceSettings = {
  'auto.leader.rebalance.enable': {
    kind: 'flag',
    default: true,
    help: 'Move leaderships back to their preferred replicas once those are in sync.',
  },
  'leader.imbalance.check.interval.seconds': {
    ...interval,
    help: 'Time between checks for partitions that their preferred replica does not lead.',
  },
  'auto.replica.rebalance.enable': {
    kind: 'flag',
    default: false,
    help: 'Start a rebalance whenever replicas or bytes are spread unevenly and all nodes are running.',
  },
  'replica.imbalance.check.interval.seconds': {
    ...interval,
    help: 'Time between the checks of auto.replica.rebalance.enable.',
  },
  'rebalance-throttle': {
    kind: 'size',
    default: '50MiB',
    min: 0,
    help: 'Default for the bytes per second that a node sends, or receives, for a rebalance. 0 means unlimited.',
  },
  'rebalance-moves-per-node-max': {
    kind: 'count',
    default: 4,
    min: 1,
    max: movesPerNodeLimit,
    help: 'Default for the number of partitions that a rebalance copies from or to one node at a time.',
  },
} as const;
