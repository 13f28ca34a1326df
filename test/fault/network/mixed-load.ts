import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, text } from '@millrace/client';

const partitions = [0, 1, 2];
const transactionalIds = ['a', 'b', 'c', 'd', 'e', 'f'];

/** A value holds its send time, and needs several full packets. */
const newValue = () => String(performance.now()).padEnd(4000);

/** Every kind of client, on topics with three partitions. A flow is one partition or transactional ID of one kind of client. */
export class MixedLoad {
  static readonly topics = ['plain', 'transactional', 'kafka'];
  /** For each client workload, the completion time and the send time of its latest completed record. */
  readonly #flows = new Map<string, { readonly doneMs: number; readonly sentMs: number }>();
  readonly #pausesMs = new Map<string, number>();
  readonly #errors = new Set<string>();
  readonly #stopped = new AbortController();

  constructor(client: Client, kafkaAddresses: readonly string[]) {
    const onError = (error: unknown) => void this.#errors.add(String(error));
    const kcat = (...args: string[]) =>
      spawn('kcat', ['-b', kafkaAddresses.join(), '-t', 'kafka', '-E', ...args], {
        stdio: ['pipe', 'pipe', 'ignore'],
        signal: this.#stopped.signal,
        killSignal: 'SIGKILL',
      }).on('error', onError);
    const repeat = async (step: (value: string) => Promise<unknown>) => {
      while (!this.#stopped.signal.aborted) await Promise.all([step(newValue()).catch(onError), sleep(250)]);
    };

    const onProduced = this.#track('producer', partitions);
    for (const partition of partitions) {
      const producer = client.producer();
      void repeat((value) => producer.send({ topic: 'plain', partition, value }).then(() => onProduced(partition, value)));
      const input = kcat('-P', '-p', String(partition), '-X', 'enable.idempotence=true').stdin.on('error', onError);
      void repeat(async (value) => input.write(`${value}\n`));
    }
    const onKafkaRecord = this.#track('librdkafka', partitions);
    createInterface(kcat('-C', '-u', '-o', 'beginning', '-f', '%p %s\n').stdout).on('line', (line) =>
      onKafkaRecord(line.charAt(0), line.slice(2)),
    );

    const onCommitted = this.#track('transaction', transactionalIds);
    for (const transactionalId of transactionalIds) {
      const producer = client.producer({ transactionalId });
      void repeat(async (value) => {
        await producer.transaction((tx) =>
          Promise.all(partitions.map((partition) => tx.send({ topic: 'transactional', partition, value }))),
        );
        onCommitted(transactionalId, value);
      });
    }

    const reading = { from: 'beginning', valueDeserializer: text.deserialize } as const;
    const [onRead, onJob] = [this.#track('read_committed', partitions), this.#track('queue', partitions)];
    client
      .consumer({ ...reading, topics: ['transactional'], group: 'readers', onError, isolation: 'read_committed' })
      .run({ eachMessage: ({ partition, value }) => onRead(partition, value) })
      .catch(onError);
    // With one job per round trip, a worker on a busy machine would fall ever further behind the producers.
    client
      .queue({ ...reading, topics: ['plain'], group: 'workers', prefetch: 20, onError })
      .run({ eachMessage: ({ partition, value }) => onJob(partition, value) })
      .catch(onError);
  }

  /** Adds the flows of one kind of client. Returns the function that notes a completed record. */
  #track(kind: string, ids: readonly (number | string)[]) {
    for (const id of ids) this.#flows.set(`${kind} ${id}`, { doneMs: performance.now(), sentMs: 0 });
    return (id: number | string, value: string | null) => {
      this.#notePauses();
      this.#flows.set(`${kind} ${id}`, { doneMs: performance.now(), sentMs: Number(value) });
    };
  }

  #notePauses(): void {
    for (const [flow, { doneMs }] of this.#flows) {
      const [kind = ''] = flow.split(' ');
      this.#pausesMs.set(kind, Math.max(this.#pausesMs.get(kind) ?? 0, performance.now() - doneMs));
    }
  }

  /** The flows that have completed no record that was sent after this time. */
  stalledSince(sinceMs: number): readonly string[] {
    return [...this.#flows].filter(([, { sentMs }]) => sentMs <= sinceMs).map(([flow]) => flow);
  }

  /** Describes the longest pause of each kind of client, and the errors, since the previous call. */
  takeReport(): string {
    this.#notePauses();
    const pauses = [...this.#pausesMs].map(([kind, ms]) => `${kind} ${(ms / 1000).toFixed(1)} s`);
    const report = [pauses.join(', '), ...this.#errors].join('\n');
    this.#pausesMs.clear();
    this.#errors.clear();
    return report;
  }

  stop(): void {
    this.#stopped.abort();
  }
}
