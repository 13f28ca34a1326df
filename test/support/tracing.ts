// The real OpenTelemetry SDK, with an exporter that keeps the spans in memory.

import { context, propagation, trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, type ReadableSpan, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { expect, onTestFinished } from 'vitest';

export interface SpanSummary {
  readonly name: string;
  readonly id: string;
  readonly parentId: string | undefined;
}

/** Registers OpenTelemetry until the end of the test. */
export function startTracing() {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  onTestFinished(() => {
    for (const api of [trace, context, propagation]) api.disable();
  });
  const spans = () => exporter.getFinishedSpans();
  return {
    spans,
    named: (name: string) => spans().filter((span) => span.name === name),
    /** Runs `work` in a span of the application. */
    inSpan: <T>(name: string, work: () => T): Promise<Awaited<T>> =>
      trace.getTracer('test').startActiveSpan(name, async (span): Promise<Awaited<T>> => {
        try {
          return await work();
        } finally {
          span.end();
        }
      }),
    /**
     * Waits for a chain of spans in which each is the parent of the next, such as "a > b > c". `others` are from another process.
     */
    async expectChain(chain: string, others: () => readonly SpanSummary[] = () => []): Promise<void> {
      await expect.poll(() => chainsOf([...spans().map(summaryOf), ...others()]), { timeout: 50_000 }).toContain(chain);
    },
  };
}

function summaryOf(span: ReadableSpan): SpanSummary {
  return { name: span.name, id: span.spanContext().spanId, parentId: span.parentSpanContext?.spanId };
}

/** Returns the names of each span's ancestors and itself. A parent that is not among the spans is shown as "?". */
function chainsOf(spans: readonly SpanSummary[]): readonly string[] {
  const chainOf = (span: SpanSummary | undefined): string => {
    if (span?.parentId === undefined) return span?.name ?? '?';
    return `${chainOf(spans.find(({ id }) => id === span.parentId))} > ${span.name}`;
  };
  return spans.map(chainOf);
}
