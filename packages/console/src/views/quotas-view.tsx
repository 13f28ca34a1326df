import { parseSize } from '@millrace/common/quantities';
import { type QuotaEntity, type QuotaName, quotaNames } from '@millrace/protocol/security/quotas';
import { useSignal } from '@preact/signals';
import { count, sizeRate } from '../format/numbers.js';
import { admin, poll } from '../live/http.js';
import { Field, Select } from '../parts/field.js';
import { SecurityList } from './security-list.js';

/** One quota of one entity. */
interface Quota {
  readonly entity: QuotaEntity;
  readonly name: QuotaName;
  readonly value: number;
  readonly isNodeDefault: boolean;
}

/** Stands for Kafka's default entity, as in Kafka's tools. */
const defaultName = '<default>';

const kinds: Readonly<Record<QuotaName, { readonly hint: string; readonly format: (value: number) => string }>> = {
  producer_byte_rate: { hint: 'Bytes per second, such as 10MiB.', format: sizeRate },
  consumer_byte_rate: { hint: 'Bytes per second, such as 10MiB.', format: sizeRate },
  request_percentage: { hint: "100 is one data thread's time.", format: (value) => `${value} %` },
  max_connections: { hint: 'Kafka and WebSocket connections.', format: count },
  connection_creation_rate: { hint: 'New connections per second.', format: (value) => `${count(value)}/s` },
};

export function QuotasView() {
  return (
    <SecurityList
      title="Quotas"
      noun="quota"
      action="Set"
      headings={['User', 'Client id', 'IP address', 'Quota', 'Limit on each node']}
      cellsOf={({ entity, name, value, isNodeDefault }) => [
        ...namesOf(isNodeDefault ? { user: '<node-default>' } : entity).map((each) => each ?? '–'),
        name,
        kinds[name].format(value),
      ]}
      nameOf={sentenceOf}
      whenEmpty="Without a quota, one client can use all of a node's capacity."
      whenDeleted="This takes effect at once. A less specific quota, such as a default, may apply instead."
      load={loadQuotas}
      create={async (field) => setQuota(entityIn(field), field('quota'), limitIn(field('limit')))}
      remove={removeQuota}
    >
      <QuotaFields />
    </SecurityList>
  );
}

async function loadQuotas(): Promise<readonly Quota[]> {
  return (await poll('listQuotas')).flatMap(({ entity, values, isNodeDefault = false }) =>
    Object.entries(values).map(([name, value]) => ({ entity, name: name as QuotaName, value, isNodeDefault })),
  );
}

async function removeQuota({ entity, name, isNodeDefault }: Quota) {
  if (isNodeDefault)
    throw new Error("This is a quota.default setting. Remove it from the node's config file, or set a quota instead.");
  return setQuota(entity, name, null);
}

function namesOf({ user, clientId, ip }: QuotaEntity): readonly (string | undefined)[] {
  return [user, clientId, ip].map((name) => (name === null ? defaultName : name));
}

function sentenceOf({ entity, name }: Quota): string {
  const labels = ['user', 'client id', 'address'];
  const parts = namesOf(entity).flatMap((each, index) => (each === undefined ? [] : `${labels[index]} ${each}`));
  return `${name} of ${parts.join(' with ')}`;
}

/** The node validates the rest. */
function entityIn(field: (name: string) => string): QuotaEntity {
  const [user, clientId, ip] = ['user', 'clientId', 'ip'].map((name) => {
    const text = field(name).trim();
    return text === defaultName ? null : text || undefined;
  });
  if (user === undefined && clientId === undefined && ip === undefined) throw new Error('Enter a user, a client id or both.');
  return { user, clientId, ip };
}

/** Throws for text that is not a number, because JSON would turn NaN into the null that removes a quota. */
function limitIn(text: string): number {
  const limit = parseSize(text.replaceAll(' ', '')) ?? Number(text);
  if (!Number.isFinite(limit)) throw new Error(`The limit "${text}" is not a number or a size such as 10MiB.`);
  return limit;
}

function QuotaFields() {
  const quota = useSignal<QuotaName>('producer_byte_rate');
  const hintFor = (what: string) => `${defaultName} gives each ${what} its own.`;
  return (
    <>
      <div class="pair">
        <Field label="Quota" hint="It also applies to super users.">
          <Select name="quota" of={quotaNames} onChoice={(name: QuotaName) => (quota.value = name)} />
        </Field>
        <Field label="Limit on each node" hint={kinds[quota.value].hint}>
          <input type="text" name="limit" autocomplete="off" spellcheck={false} required />
        </Field>
      </div>
      {quota.value === 'connection_creation_rate' ? (
        <Field label="IP address" hint={hintFor('address')}>
          <input type="text" name="ip" autocomplete="off" spellcheck={false} required />
        </Field>
      ) : (
        <div class="pair">
          <Field label="User" hint={hintFor('user')}>
            <input type="text" name="user" placeholder="Any" autocomplete="off" spellcheck={false} />
          </Field>
          <Field label="Client id" hint={hintFor('client id')}>
            <input type="text" name="clientId" placeholder="Any" autocomplete="off" spellcheck={false} />
          </Field>
        </div>
      )}
    </>
  );
}

/** The value `null` removes the quota. */
function setQuota(entity: QuotaEntity, name: string, value: number | null): Promise<void> {
  return admin().setQuotas(entity, { [name]: value });
}
