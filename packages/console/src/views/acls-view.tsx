import { type Acl, type AclOperation, clusterResourceName, patternTypes } from '@millrace/protocol/security/acl';
import { aclWarnings, principalFromInput, whyAclNeverMatches } from '@millrace/protocol/security/acl-mistakes';
import { useSignal } from '@preact/signals';
import { admin, poll } from '../live/http.js';
import { Field, Select } from '../parts/field.js';
import { SecurityList } from './security-list.js';

const listAcls = (): Promise<readonly Acl[]> => poll('listAcls');

/** The operations that some request needs, for each type of resource. */
const operationsByType: Readonly<Record<string, readonly AclOperation[]>> = {
  topic: ['read', 'write', 'describe', 'create', 'delete', 'alter', 'describe-configs', 'alter-configs', 'all'],
  group: ['read', 'describe', 'delete', 'describe-configs', 'alter-configs', 'all'],
  'transactional-id': ['write', 'describe', 'all'],
  cluster: ['describe', 'alter', 'create', 'describe-configs', 'alter-configs', 'idempotent-write', 'cluster-action', 'all'],
};

export function AclsView() {
  return (
    <SecurityList
      title="ACLs"
      noun="ACL"
      headings={['Principal', 'Permission', 'Operation', 'Resource type', 'Resource', 'Pattern', 'Host']}
      cellsOf={(acl) => [
        acl.principal,
        acl.permission,
        acl.operation,
        acl.resourceType,
        acl.resourceName,
        acl.patternType,
        acl.host,
      ]}
      nameOf={sentenceOf}
      whenEmpty="A request is denied unless an ACL allows it or it comes from a super user."
      whenDeleted="This takes effect at once, also for clients that are connected."
      load={listAcls}
      create={(field) => createUnlessUseless(aclIn(field))}
      warningsFor={(field) => warningsAbout(aclIn(field))}
      remove={(acl) => admin().deleteAcls(acl)}
    >
      <AclFields />
    </SecurityList>
  );
}

const prefixOption = 'the pattern "prefixed"';

async function createUnlessUseless(acl: Acl): Promise<void> {
  const reason = whyAclNeverMatches(acl, prefixOption);
  if (reason !== undefined) throw new Error(reason);
  await admin().createAcls([acl]);
}

async function warningsAbout(acl: Acl): Promise<readonly string[]> {
  const users = await poll('listUsers').catch(() => undefined);
  const cluster = await poll('describeCluster').catch(() => undefined);
  return aclWarnings([acl], { users, nodes: cluster?.nodes }, prefixOption);
}

function sentenceOf({ permission, principal, operation, resourceType, patternType, resourceName, host }: Acl): string {
  const resource =
    patternType === 'prefixed' ? `${resourceType}s starting with ${resourceName}` : `${resourceType} ${resourceName}`;
  return `${permission} ${principal} ${operation} on ${resource}${host === '*' ? '' : ` from ${host}`}`;
}

/** The node validates the result. Controls that are disabled for the cluster have no value. */
function aclIn(field: (name: keyof Acl) => string): Acl {
  return {
    principal: principalFromInput(field('principal').trim()),
    host: field('host').trim(),
    permission: field('permission'),
    operation: field('operation'),
    resourceType: field('resourceType'),
    patternType: field('patternType') || 'literal',
    resourceName: field('resourceType') === 'cluster' ? clusterResourceName : field('resourceName').trim(),
  } as Acl;
}

function AclFields() {
  const type = useSignal('topic');
  const isCluster = type.value === 'cluster';
  return (
    <>
      <div class="pair">
        <Field label="Principal" hint="User:* is every user, and anonymous Kafka clients.">
          <input type="text" name="principal" placeholder="User:alice" autocomplete="off" spellcheck={false} required />
        </Field>
        <Field label="Host" hint="An IP address, or * for all.">
          <input type="text" name="host" defaultValue="*" spellcheck={false} required />
        </Field>
      </div>
      <div class="pair">
        <Field label="Resource type">
          <Select name="resourceType" of={Object.keys(operationsByType)} onChoice={(chosen) => (type.value = chosen)} />
        </Field>
        <Field label="Operation">
          <Select key={type.value} name="operation" of={operationsByType[type.value] ?? []} />
        </Field>
      </div>
      <div class="pair">
        <Field label="Resource name" hint="The literal * matches every name.">
          <input type="text" name="resourceName" autocomplete="off" spellcheck={false} disabled={isCluster} required />
        </Field>
        <Field label="Pattern" hint="A prefix matches names that start with it.">
          <Select name="patternType" of={patternTypes} disabled={isCluster} />
        </Field>
      </div>
      <Field label="Permission" hint="An ACL that denies wins over any that allows.">
        <Select name="permission" of={['allow', 'deny']} />
      </Field>
    </>
  );
}
