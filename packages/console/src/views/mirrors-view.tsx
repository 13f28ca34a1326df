import { type CutOver, type MirrorState, type MirrorStatus, problemText } from '@millrace/protocol/admin/mirror';
import { count } from '../format/numbers.js';
import { poll } from '../live/http.js';
import { Empty, Fact, LoadStatus } from '../parts/basics.js';
import { LinkCell, NumberCells, numeric, Table } from '../parts/table.js';
import { useFollowed } from './use-loaded.js';

// The console's Mirrors page. A mirror copies topics into this cluster from another one, the source. The page shows each mirror's
// lag and problems, and whether it is safe to cut over, which means to move the applications from the source to this cluster.

/** Each request makes a node read the source's groups, ACLs and schemas. */
const pollIntervalMs = 5_000;
const problemsShownMax = 10;
const stateStyles: Partial<Readonly<Record<MirrorState, string>>> = { running: 'connected', promoted: '' };
const problemTitles = { stopped: 'Stopped.', retrying: 'Retrying.', warning: 'Warning.' };

async function loadMirrors(): Promise<readonly MirrorStatus[]> {
  const { mirrors } = await poll('listMirrors');
  return Promise.all(mirrors.map(({ name }) => poll('describeMirror', { mirror: name })));
}

export function MirrorsView() {
  const loaded = useFollowed(loadMirrors, pollIntervalMs);
  return (
    <section aria-labelledby="mirrors-title">
      <div class="bar">
        <h1 id="mirrors-title">Mirrors</h1>
      </div>
      <LoadStatus loaded={loaded} what="mirrors" />
      {loaded.is === 'ready' && loaded.value.length === 0 && (
        <Empty title="No mirrors">
          <p>A mirror copies topics into this cluster from Apache Kafka or another Millrace cluster.</p>
          <code>millrace mirror create NAME --from HOST:PORT --topics REGEX</code>
        </Empty>
      )}
      {loaded.is === 'ready' && loaded.value.map((mirror) => <Mirror key={mirror.name} mirror={mirror} />)}
    </section>
  );
}

function State({ state }: { readonly state: MirrorState }) {
  return <span class={`state ${stateStyles[state] ?? 'warning'}`}>{state}</span>;
}

function Mirror({ mirror }: { readonly mirror: MirrorStatus }) {
  const { name, state, mode, bootstrap, topics, lag, partitions, partitionsCount, pendingCount, problems, cutOver } = mirror;
  return (
    <>
      <h2>{name}</h2>
      <dl class="facts">
        <Fact name="State" value={<State state={state} />} />
        <Fact name="Mode" value={mode} />
        <Fact name="Source" value={bootstrap.join(', ')} />
        <Fact name="Topics" value={topics} />
        <Fact name="Partitions" value={`${pendingCount === undefined ? 'at least ' : ''}${count(partitionsCount)}`} />
        <Fact name="Pending" value={count(pendingCount)} />
        <Fact name="Lag" value={count(lag)} />
        {cutOver && (
          <Fact
            name="Safe to cut over"
            value={<span class={`state ${cutOver.isSafe ? 'connected' : 'warning'}`}>{cutOver.isSafe ? 'yes' : 'no'}</span>}
          />
        )}
      </dl>
      {cutOver && <Obstacles name={name} cutOver={cutOver} />}
      {problems.slice(0, problemsShownMax).map((problem) => (
        <div key={problemText(problem)} class="banner" role="alert">
          <strong>{problemTitles[problem.kind]}</strong> {problemText(problem)}
        </div>
      ))}
      {problems.length > problemsShownMax && <p class="muted">millrace mirror status {name} lists more problems.</p>}
      {partitions.length > 0 && <Partitions mirror={mirror} />}
    </>
  );
}

function Obstacles({ name, cutOver }: { readonly name: string; readonly cutOver: CutOver }) {
  return (
    <>
      {!cutOver.isSafe && (
        <ul aria-label={`Obstacles to cutting over to ${name}`}>
          {cutOver.obstacles.map(({ reason, message, count: findingsCount, details }) => (
            <li key={reason}>
              <strong>{reason}:</strong> {message}
              <ul class="muted">
                {details.map((each) => (
                  <li key={problemText(each)}>{problemText(each)}</li>
                ))}
                {findingsCount > details.length && <li>{count(findingsCount - details.length)} not shown</li>}
              </ul>
            </li>
          ))}
        </ul>
      )}
      {cutOver.notes.map((note) => (
        <p key={note} class="muted">
          Note: {note}
        </p>
      ))}
    </>
  );
}

function Partitions({ mirror }: { readonly mirror: MirrorStatus }) {
  return (
    <Table
      label={`Partitions of ${mirror.name}`}
      columns={['Topic', 'State', numeric('Partition', 'Position', 'Source end', 'Lag')]}
    >
      {mirror.partitions.map(({ topic, partition, position, sourceEnd, lag, isStopped, isPending }) => (
        <tr key={`${topic}-${partition}`}>
          <LinkCell to={{ view: 'topic', topic, tab: 'partitions' }} text={topic} />
          <td>
            {isStopped ? (
              <span class="state bad">stopped</span>
            ) : isPending ? (
              <span class="state warning">pending</span>
            ) : (
              <State state={mirror.state} />
            )}
          </td>
          <NumberCells of={[partition, count(position), count(sourceEnd), count(lag)]} />
        </tr>
      ))}
    </Table>
  );
}
