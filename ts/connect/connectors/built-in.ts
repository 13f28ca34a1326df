// The connectors that every worker has.

import type { SinkConnector } from '../api/sink.js';
import type { SourceConnector } from '../api/source.js';

export const BUILT_IN_CONNECTORS: readonly (SourceConnector | SinkConnector)[] = [];
