import type { Client } from '@millrace/client';
import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { useSignal } from '@preact/signals';
import { useEffect, useMemo } from 'preact/hooks';
import { TopicMonitor } from '../live/topic-monitor.js';
import { Empty, Loading } from '../parts/basics.js';
import { Field, TextInput } from '../parts/field.js';
import { hashOf, type Tab, tabs } from '../route.js';
import { ActionDialog, DialogButton } from './action-dialog.js';
import { useConsole } from './context.js';
import { PartitionsTab } from './partitions-tab.js';
import { ProduceRecord } from './produce-record.js';
import { GroupsTab } from './record-context.js';
import { RecordsTab } from './records-tab.js';
import { RowsTab } from './rows-tab.js';
import { SettingsTab } from './settings-tab.js';

/** Confirmation dialog for deleting a topic. The user must type its name, because deletion cannot be undone. */
function DeleteTopic({ client, topic }: { readonly client: Client; readonly topic: string }) {
  const app = useConsole();
  const typed = useSignal('');

  const remove = async () => {
    await client.admin.deleteTopic(topic);
    app.close(`Topic ${topic} was deleted.`);
    app.navigate({ view: 'topics' });
  };

  return (
    <ActionDialog
      title={`Delete ${topic}`}
      action="Delete"
      busyAction="Deleting…"
      isDangerous
      isDisabled={typed.value !== topic}
      onSubmit={remove}
    >
      <p>This permanently deletes the topic and all its records.</p>
      <Field label={`Type “${topic}” to confirm`}>
        <TextInput value={typed.value} onText={(input) => (typed.value = input)} />
      </Field>
    </ActionDialog>
  );
}

const tabTexts: Readonly<Record<Tab, string>> = {
  records: 'Records',
  rows: 'Rows',
  partitions: 'Partitions',
  groups: 'Groups',
  settings: 'Settings',
};

export function TopicView({ topic, tab }: { readonly topic: string; readonly tab: Tab }) {
  const app = useConsole();
  const client = app.link.client.value;
  const watch = useMemo(() => (client === undefined ? undefined : new TopicMonitor(client.admin, topic)), [client, topic]);
  useEffect(() => watch?.start(), [watch]);
  const details = watch?.details.value;
  const isMissing = details?.is === 'failed' && details.code === 'unknown-topic';
  const hasRows = tab === 'rows' || (details?.is === 'ready' && ['state', 'compacted'].includes(details.value.kind));
  return (
    <section class={`topic ${tab}`} aria-labelledby="topic-title">
      <div class="bar">
        <h1 id="topic-title">{topic}</h1>
        {details?.is === 'ready' && <span class="tag">{details.value.kind}</span>}
        {!isMissing && (
          <nav class="tabs" aria-label="Topic">
            {tabs
              .filter((each) => each !== 'rows' || hasRows)
              .map((each) => (
                <a key={each} href={hashOf({ view: 'topic', topic, tab: each })} aria-current={each === tab ? 'page' : undefined}>
                  {tabTexts[each]}
                </a>
              ))}
          </nav>
        )}
        <span class="grow" />
        {!isMissing && !isInternalTopic(topic) && (
          <>
            <DialogButton dialog="delete" label="Delete topic" />
            <DialogButton dialog="produce" label="Produce record" class="main" />
          </>
        )}
      </div>
      {client === undefined || watch === undefined || details === undefined ? (
        <Loading what="topic" />
      ) : isMissing ? (
        <TopicNotFound topic={topic} />
      ) : (
        <>
          {tab === 'records' && <RecordsTab key={topic} client={client} watch={watch} />}
          {tab === 'rows' && <RowsTab key={topic} topic={topic} />}
          {tab === 'partitions' && <PartitionsTab watch={watch} />}
          {tab === 'groups' && <GroupsTab topic={topic} />}
          {tab === 'settings' && <SettingsTab client={client} watch={watch} />}
          {app.dialog.value === 'produce' && <ProduceRecord client={client} topic={topic} watch={watch} />}
          {app.dialog.value === 'delete' && <DeleteTopic client={client} topic={topic} />}
        </>
      )}
    </section>
  );
}

function TopicNotFound({ topic }: { readonly topic: string }) {
  return (
    <Empty title={`Topic ${topic} does not exist`} isAlert>
      <p>It may have been deleted.</p>
      <p>
        Go to <a href="#/topics">all topics</a>, where you can create it.
      </p>
    </Empty>
  );
}
