/** Instrumentation events for tracing and metrics. Observers are called synchronously. */
export interface InstrumentationEvents {
  readonly 'connection.connecting': { readonly url: string };
  readonly 'connection.open': { readonly url: string; readonly nodeId: number; readonly clusterId: string };
  readonly 'connection.lost': { readonly url: string; readonly code: number; readonly reason: string };
  /** A connection to a partition leader has opened. */
  readonly 'direct.open': { readonly url: string; readonly nodeId: number };
  /** A connection to a partition leader has ended or could not be opened. Its partitions now use the client's own node. */
  readonly 'direct.lost': { readonly url: string; readonly nodeId: number; readonly reason: string };
  /** A token could not be replaced. The client tries again until the old one expires. */
  readonly 'token.refresh-failed': { readonly url: string; readonly reason: string };
  readonly 'request.end': { readonly body: string; readonly durationMs: number; readonly error?: string };
  readonly 'producer.batch': {
    readonly topic: string;
    readonly partition: number;
    readonly records: number;
    readonly size: number;
  };
  readonly 'producer.retry': { readonly topic: string; readonly partition: number; readonly reason: string };
  readonly 'producer.failed': {
    readonly topic: string;
    readonly partition: number;
    readonly records: number;
    readonly code: string;
  };
  readonly 'consumer.push': { readonly topic: string; readonly partition: number; readonly size: number };
  readonly 'consumer.subscribe': { readonly topic: string; readonly partitions: number };
  readonly 'group.join': { readonly group: string; readonly memberId: string };
  readonly 'group.end': { readonly group: string; readonly memberId: string; readonly reason: string };
  readonly 'group.commit': {
    readonly group: string;
    readonly offsets: readonly { readonly topic: string; readonly partition: number; readonly offset: number }[];
  };
}

export type Observer = <Name extends keyof InstrumentationEvents>(name: Name, detail: InstrumentationEvents[Name]) => void;
