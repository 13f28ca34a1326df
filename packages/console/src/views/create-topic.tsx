import { type TopicKind, topicKinds } from '@millrace/protocol/topic-kinds';
import { useSignal } from '@preact/signals';
import { type FieldError, parseTopicForm, type TopicForm } from '../forms/new-topic.js';
import { Field, Select, TextInput } from '../parts/field.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

const kindHints: Readonly<Record<TopicKind, string>> = {
  events: 'A history. Records are kept until their retention ends.',
  state: 'The latest value of each key, kept until the key is deleted. Use it for tables.',
  jobs: 'Work for a queue. Only its age can remove a waiting job.',
};

export function CreateTopic() {
  const app = useConsole();
  const form = useSignal<TopicForm>({
    name: '',
    kind: 'events',
    partitions: '1',
    replicationFactor: '',
    durability: 'fsync',
    settings: '',
  });
  const problem = useSignal<FieldError | undefined>(undefined);
  const nodesCount = app.cluster.nodesCount.value;
  const set = (change: Partial<TopicForm>) => {
    form.value = { ...form.value, ...change };
    problem.value = undefined;
  };
  const errorFor = (field: keyof TopicForm) => (problem.value?.field === field ? problem.value.why : undefined);
  const partitionsHint =
    form.value.kind === 'state' ? 'This number cannot be changed later.' : 'Partitions can be added later, but not removed.';

  const create = async () => {
    const result = parseTopicForm(form.value);
    if (!result.isValid) {
      problem.value = result.problem;
      return;
    }
    const client = app.link.client.value;
    if (client === undefined) throw new Error('Not connected to the node yet. Try again in a moment.');
    const { name, ...options } = result.request;
    await client.admin.createTopic(name, options);
    app.close(`Topic ${name} was created.`);
    app.navigate({ view: 'topic', topic: name, tab: 'records' });
  };

  return (
    <ActionDialog title="Create topic" action="Create" busyAction="Creating…" onSubmit={create}>
      <Field label="Name" problem={errorFor('name')} hint="Letters, digits, dots, dashes and underscores.">
        <TextInput value={form.value.name} onText={(input) => set({ name: input })} />
      </Field>
      <Field label="Kind" hint={kindHints[form.value.kind]}>
        <Select of={topicKinds} value={form.value.kind} onChoice={(kind: TopicKind) => set({ kind })} />
      </Field>
      <Field label="Partitions" problem={errorFor('partitions')} hint={partitionsHint}>
        <TextInput inputMode="numeric" value={form.value.partitions} onText={(input) => set({ partitions: input })} />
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
        <TextInput
          inputMode="numeric"
          placeholder="Cluster default"
          value={form.value.replicationFactor}
          onText={(input) => set({ replicationFactor: input })}
        />
      </Field>
      <Field
        label="Durability"
        hint="fsync: a write is acknowledged after it is synced to disk. buffered: acknowledged from the page cache, as in Kafka."
      >
        <Select
          of={['fsync', 'buffered']}
          value={form.value.durability}
          onChoice={(durability: TopicForm['durability']) => set({ durability })}
        />
      </Field>
      <Field
        label="Settings"
        problem={errorFor('settings')}
        hint="Kafka topic configs, one per line, such as retention.ms=3d or retention.bytes=10GiB"
      >
        <textarea
          rows={3}
          spellcheck={false}
          value={form.value.settings}
          onInput={(event) => set({ settings: event.currentTarget.value })}
        />
      </Field>
    </ActionDialog>
  );
}
