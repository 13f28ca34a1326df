// The connectors that every worker has.

import type { SinkConnector } from '../api/sink.js';
import type { SourceConnector } from '../api/source.js';
import { fileSink } from './file/sink.js';
import { fileSource } from './file/source.js';
import { httpSink } from './http-sink.js';
import { postgresSink } from './postgres/sink/connector.js';
import { postgresSource } from './postgres/source/connector.js';
import { s3Sink } from './s3/connector.js';

export const builtInConnectors: readonly (SourceConnector | SinkConnector)[] = [
  fileSource,
  fileSink,
  httpSink,
  postgresSource,
  postgresSink,
  s3Sink,
];
