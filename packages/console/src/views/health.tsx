// The cluster's health verdict, wherever the console shows it.

import { ownersIn } from '@millrace/protocol/admin/group-status';
import { type ConsumerLag, consumerText, type HealthProblem, mergedProblems, problemText } from '@millrace/protocol/admin/health';
import { latency, size } from '../format/numbers.js';
import { dayAndTime, duration } from '../format/times.js';
import { gatewayOrigins } from '../live/http.js';
import { Bar } from '../parts/basics.js';
import { Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { useConsole } from './context.js';
import { useLoaded } from './use-loaded.js';

const kinds = { notice: '', warning: 'warning', critical: 'bad' } as const;

/** The verdict as the text and the class of a badge. `worst` is absent unless a problem counts. */
export function useVerdict() {
  const loaded = useConsole().cluster.health.value;
  const { verdict = 'unknown', problems = [], nodes = [], consumers = [] } = loaded.is === 'ready' ? loaded.value : {};
  const worst = problems.find(({ severity }) => severity !== 'notice');
  const unknown =
    loaded.is === 'loading'
      ? 'Checking the nodes for problems…'
      : `Health unknown: ${loaded.is === 'failed' ? loaded.why : 'the node is starting'}`;
  const [text, kind] = worst
    ? [worst.summary, kinds[worst.severity]]
    : verdict === 'healthy'
      ? ['Healthy', 'connected']
      : [unknown, 'connecting'];
  return { verdict, text, kind, worst, problems, nodes, consumers };
}

const headlines = {
  healthy: 'No current problems',
  degraded: 'Degraded: clients are at risk',
  unhealthy: 'Unhealthy: clients fail or wait',
};

export function Problems() {
  const { verdict, text, kind, problems, consumers } = useVerdict();
  return (
    <>
      <p class={`verdict state ${kind}`} role="status" aria-label="Current problems">
        {verdict === 'unknown' ? text : headlines[verdict]}
      </p>
      <ProblemList problems={mergedProblems(problems)} />
      {consumers.length > 0 && (
        <ul class="problems" aria-label="Consumers that are behind">
          {consumers.slice(0, consumersShownMax).map((each) => (
            <Consumer key={`${each.group} ${each.topic}`} consumer={each} />
          ))}
        </ul>
      )}
    </>
  );
}

const consumersShownMax = 5;

/** Also names the member that has the partition with the oldest record. */
function Consumer({ consumer }: { readonly consumer: ConsumerLag }) {
  const { group, topic, partition, hasMembers } = consumer;
  const client = useConsole().link.client.value;
  const loaded = useLoaded(async () => (hasMembers ? client?.admin.describeGroup(group) : undefined), [client, hasMembers]);
  const owners = loaded.is === 'ready' && loaded.value ? ownersIn(loaded.value)(topic, partition) : [];
  const [member] = owners.length === 1 ? owners : [];
  return (
    <li>
      <a href={hashOf({ view: 'group', groupId: group })}>{group}</a>
      <span class="grow muted">{consumerText(consumer, Date.now())}</span>
      {member && <span>{`member ${member.clientId || member.memberId} on ${member.clientHost.replace(/^\//, '')}`}</span>}
    </li>
  );
}

export function GroupProblems({ groupId }: { readonly groupId: string }) {
  return <ProblemList problems={useVerdict().problems.filter(({ group }) => group === groupId)} />;
}

function ProblemList({ problems }: { readonly problems: readonly HealthProblem[] }) {
  if (problems.length === 0) return null;
  return (
    <ul class="problems" aria-label="Current problems">
      {problems.map((problem) => {
        const { alert, severity, summary, sinceMs, nodeId, drive, group, topic, reason } = problem;
        return (
          <li key={[alert, nodeId, drive, group, topic, reason].join()}>
            <a class={`state ${kinds[severity]}`} href={group ? hashOf({ view: 'group', groupId: group }) : '#/cluster'}>
              {summary}
            </a>
            <span class="grow muted">{problemText(problem)}</span>
            <span>
              since {dayAndTime(sinceMs)} ({duration(Math.max(0, Date.now() - sinceMs))})
            </span>
            <a
              href={`${gatewayOrigins()[0]}/runbooks.html#${alert.toLowerCase()}`}
              target="_blank"
              rel="noreferrer"
              aria-label={`Runbook: ${summary}`}
            >
              Runbook
            </a>
          </li>
        );
      })}
    </ul>
  );
}

const groupKinds: Readonly<Record<string, string>> = { Stable: 'connected', Empty: '' };

/** A group's worst problem, or else its state under Kafka's name. Any state but Stable and Empty is part of a rebalance. */
export function GroupState({ groupId, state }: { readonly groupId: string; readonly state: string }) {
  const { verdict, problems } = useVerdict();
  const problem = problems.find(({ group }) => group === groupId);
  const kind = problem ? kinds[problem.severity] : verdict === 'unknown' ? '' : (groupKinds[state] ?? 'warning');
  return <span class={`state ${kind}`}>{problem?.summary ?? state}</span>;
}

export function NodeLoads() {
  const busy = (label: string, part: number) => (
    <td>
      <Bar label={label} part={part} isAlarming={part > 0.9}>
        {Math.round(100 * part)} %
      </Bar>
    </td>
  );
  return (
    <Table label="Load" frame="short" class="multiline" columns={['Node', 'Host CPU', 'Busiest thread', 'Memory', 'Sync time']}>
      {useVerdict().nodes.map(({ nodeId, coresBusy, threadBusy, memory, drives }) => (
        <tr key={nodeId}>
          <th scope="row">{nodeId}</th>
          {busy(`Host CPU of node ${nodeId}`, coresBusy)}
          {busy(`Busiest thread of node ${nodeId}`, threadBusy)}
          <td>
            {size(memory.residentSize)} of {size(memory.limitSize)}
            <div class="muted">{memory.uses.map((use) => `${size(use.size)} ${use.name}`).join(', ')}</div>
          </td>
          <td>
            {drives.map(({ path, syncMeanMs }) => (
              <div key={path}>
                {syncMeanMs === undefined ? 'No syncs' : latency(syncMeanMs / 1000)} <span class="muted">on {path}</span>
              </div>
            ))}
          </td>
        </tr>
      ))}
    </Table>
  );
}
