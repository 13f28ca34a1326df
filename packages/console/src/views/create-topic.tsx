import { useSignal } from '@preact/signals';
import { parseTopicForm, type TopicForm } from '../forms/new-topic.js';
import { messageOf } from '../live/loaded.js';
import { Dialog } from '../parts/dialog.js';
import { Field } from '../parts/field.js';
import { useConsole } from './context.js';

export function CreateTopic() {
  const app = useConsole();
  const form = useSignal<TopicForm>({ name: '', partitions: '1', replicationFactor: '', durability: 'fsync', settings: '' });
  const problem = useSignal<{ readonly field: keyof TopicForm | 'all'; readonly why: string } | undefined>(undefined);
  const nodesCount = app.cluster.nodesCount.value;
  const isBusy = useSignal(false);
  const set = (change: Partial<TopicForm>) => {
    form.value = { ...form.value, ...change };
    problem.value = undefined;
  };
  const errorFor = (field: keyof TopicForm | 'all') => (problem.value?.field === field ? problem.value.why : undefined);

  const create = async () => {
    const result = parseTopicForm(form.value);
    if (!result.isValid) {
      problem.value = result.problem;
      return;
    }
    const client = app.link.client.value;
    if (client === undefined) {
      problem.value = { field: 'all', why: 'Not connected to the node yet. Try again in a moment.' };
      return;
    }
    isBusy.value = true;
    const { name, ...options } = result.request;
    try {
      await client.admin.createTopic(name, options);
      app.close();
      app.notify(`Topic ${name} was created.`);
      app.navigate({ view: 'topic', topic: name, tab: 'records' });
    } catch (error) {
      problem.value = { field: 'all', why: messageOf(error) };
    } finally {
      isBusy.value = false;
    }
  };

  return (
    <Dialog title="Create topic" onClose={() => app.close()}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void create();
        }}
      >
        <Field label="Name" problem={errorFor('name')} hint="Letters, digits, dots, dashes and underscores.">
          <input
            type="text"
            autocomplete="off"
            spellcheck={false}
            value={form.value.name}
            onInput={(event) => set({ name: event.currentTarget.value })}
          />
        </Field>
        <Field label="Partitions" problem={errorFor('partitions')} hint="Partitions can be added later, but not removed.">
          <input
            type="text"
            inputMode="numeric"
            value={form.value.partitions}
            onInput={(event) => set({ partitions: event.currentTarget.value })}
          />
        </Field>
        <Field
          label="Replication factor"
          problem={errorFor('replicationFactor')}
          hint={
            nodesCount === 1
              ? 'A single node holds one copy.'
              : `Copies of each partition, on different nodes: at most ${nodesCount}.`
          }
        >
          <input
            type="text"
            inputMode="numeric"
            placeholder="Cluster default"
            value={form.value.replicationFactor}
            onInput={(event) => set({ replicationFactor: event.currentTarget.value })}
          />
        </Field>
        <Field
          label="Durability"
          hint="fsync: a write is acknowledged after it is synced to disk. buffered: acknowledged from the page cache, as in Kafka."
        >
          <select
            value={form.value.durability}
            onChange={(event) => set({ durability: event.currentTarget.value === 'buffered' ? 'buffered' : 'fsync' })}
          >
            <option value="fsync">fsync</option>
            <option value="buffered">buffered</option>
          </select>
        </Field>
        <Field
          label="Settings"
          problem={errorFor('settings')}
          hint="Kafka topic configs, one per line, such as retention.ms=86400000"
        >
          <textarea
            rows={3}
            spellcheck={false}
            value={form.value.settings}
            onInput={(event) => set({ settings: event.currentTarget.value })}
          />
        </Field>
        {errorFor('all') !== undefined && (
          <p class="failure" role="alert">
            {errorFor('all')}
          </p>
        )}
        <div class="actions">
          <button type="button" onClick={() => app.close()}>
            Cancel
          </button>
          <button type="submit" class="main" disabled={isBusy.value}>
            {isBusy.value ? 'Creating…' : 'Create'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
