import type { Client } from '@millrace/client';
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { type Encoding, encodings } from '../format/bytes.js';
import { count } from '../format/numbers.js';
import { type HeaderForm, parseRecordForm, type RecordForm } from '../forms/new-record.js';
import { messageOf } from '../live/loaded.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import { Dialog } from '../parts/dialog.js';
import { Field, Select, TextInput } from '../parts/field.js';
import { useConsole } from './context.js';

const timeoutMs = 20_000;

interface ProduceProps {
  readonly client: Client;
  readonly topic: string;
  readonly watch: TopicMonitor;
}

type Outcome = { readonly isFailure: boolean; readonly text: string; readonly field?: 'value' | 'headers' };

/** Dialog for producing a record. It stays open after sending, because the next record is often similar. */
export function ProduceRecord({ client, topic, watch }: ProduceProps) {
  const app = useConsole();
  const form = useSignal<RecordForm>({ key: '', value: '', encoding: 'text', hasNoValue: false, partition: '', headers: [] });
  const outcome = useSignal<Outcome | undefined>(undefined);
  const isBusy = useSignal(false);
  const producer = useMemo(() => client.producer({ lingerMs: 0, deliveryTimeoutMs: timeoutMs }), [client]);
  useEffect(() => () => void producer.close().catch(() => undefined), [producer]);
  const set = (change: Partial<RecordForm>) => {
    form.value = { ...form.value, ...change };
  };
  const errorFor = (field: Outcome['field']) => (outcome.value?.field === field ? outcome.value?.text : undefined);

  const send = async () => {
    if (isBusy.value) return;
    const result = parseRecordForm(form.value);
    if (!result.isValid) {
      outcome.value = { isFailure: true, text: result.why, field: result.field };
      return;
    }
    isBusy.value = true;
    const { key, value, partition, headers } = result.request;
    try {
      const stored = await producer.send({ topic, key, value, headers, ...(partition === undefined ? {} : { partition }) });
      const at = stored.offset === undefined ? '' : ` at offset ${count(stored.offset)}`;
      outcome.value = { isFailure: false, text: `Stored in partition ${stored.partition}${at} (${stored.durability}).` };
    } catch (error) {
      outcome.value = { isFailure: true, text: messageOf(error) };
    } finally {
      isBusy.value = false;
    }
  };

  const details = watch.details.value;
  const partitions = details.is === 'ready' ? details.value.partitions.map(({ partition }) => partition) : [];
  return (
    <Dialog title="Produce record" onClose={() => app.close()}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void send();
        }}
        onKeyDown={(event) => {
          if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) void send();
        }}
      >
        <Field label="Key" hint="Leave empty for no key. Records with the same key go to the same partition.">
          <TextInput value={form.value.key} onText={(input) => set({ key: input })} />
        </Field>
        <Field label="Value" problem={errorFor('value')}>
          <textarea
            rows={6}
            spellcheck={false}
            disabled={form.value.hasNoValue}
            value={form.value.value}
            onInput={(event) => set({ value: event.currentTarget.value })}
          />
        </Field>
        <div class="pair">
          <Field label="Value format">
            <Select of={encodings} value={form.value.encoding} onChoice={(encoding: Encoding) => set({ encoding })} />
          </Field>
          <Field label="Partition">
            <Select
              of={[['', 'Automatic'], ...partitions]}
              value={form.value.partition}
              onChoice={(partition) => set({ partition })}
            />
          </Field>
        </div>
        <label>
          <input
            type="checkbox"
            checked={form.value.hasNoValue}
            onChange={(event) => set({ hasNoValue: event.currentTarget.checked })}
          />{' '}
          Null value (tombstone)
        </label>
        <HeaderFields headers={form.value.headers} problem={errorFor('headers')} onChange={(headers) => set({ headers })} />
        {outcome.value !== undefined && outcome.value.field === undefined && (
          <p class={outcome.value.isFailure ? 'failure' : 'success'} role={outcome.value.isFailure ? 'alert' : 'status'}>
            {outcome.value.text}
          </p>
        )}
        <div class="actions">
          <small>
            <kbd>Ctrl</kbd> <kbd>Enter</kbd> to send
          </small>
          <span class="grow" />
          <button type="button" onClick={() => app.close()}>
            Close
          </button>
          <button type="submit" class="main" disabled={isBusy.value}>
            {isBusy.value ? 'Sending…' : 'Send'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

interface HeaderFieldsProps {
  readonly headers: readonly HeaderForm[];
  readonly problem: string | undefined;
  readonly onChange: (headers: readonly HeaderForm[]) => void;
}

const headersMax = 100;

function HeaderFields({ headers, problem, onChange }: HeaderFieldsProps) {
  const change = (at: number, part: Partial<HeaderForm>) =>
    onChange(headers.map((header, index) => (index === at ? { ...header, ...part } : header)));
  return (
    <fieldset class={problem === undefined ? 'headers' : 'headers wrong'}>
      <legend>Headers</legend>
      {headers.map((header, index) => (
        // Headers have no stable identity other than their index.
        <div class="header-row" key={index}>
          <TextInput
            aria-label={`Name of header ${index + 1}`}
            placeholder="Name"
            value={header.name}
            onText={(input) => change(index, { name: input })}
          />
          <TextInput
            aria-label={`Value of header ${index + 1}`}
            placeholder="Value"
            value={header.value}
            onText={(input) => change(index, { value: input })}
          />
          <button
            type="button"
            class="quiet"
            aria-label={`Remove header ${index + 1}`}
            onClick={() => onChange(headers.filter((_, other) => other !== index))}
          >
            ✕
          </button>
        </div>
      ))}
      <button
        type="button"
        disabled={headers.length >= headersMax}
        onClick={() => onChange([...headers, { name: '', value: '' }])}
      >
        Add header
      </button>
      {problem !== undefined && <small role="alert">{problem}</small>}
    </fieldset>
  );
}
