import type { SourceCluster } from '../../kafka-client/cluster.js';
import type { ServiceContext } from '../service.js';
import type { PositionLog } from './copy/position-log.js';
import type { Definition, MirrorStore } from './store.js';

/** What all mirrors on a node share. */
export interface NodePorts extends Pick<ServiceContext, 'client' | 'cluster' | 'clock' | 'log' | 'fetch' | 'markCopied'> {
  readonly store: MirrorStore;
  readonly positions: PositionLog;
}

export interface MirrorPorts extends NodePorts {
  /** As it was when the work began. `store.stateOf` has the current state. */
  readonly mirror: Definition;
  readonly source: SourceCluster;
}
