import type { BackupRun, BackupStatus } from '@millrace/protocol/admin/backup';
import { counted, size } from '../format/numbers.js';
import { dateTime, duration } from '../format/times.js';
import { admin, poll } from '../live/http.js';
import { messageOf } from '../live/loaded.js';
import { Bar, Empty, Fact, LoadStatus } from '../parts/basics.js';
import { NumberCells, numeric, TitledTable } from '../parts/table.js';
import { useConsole } from './context.js';
import { useFollowed } from './use-loaded.js';

const intervalMs = 1000;

export function BackupsView() {
  const app = useConsole();
  const loaded = useFollowed(() => poll('describeBackups'), intervalMs);
  const onStart = async () =>
    app.notify(
      await admin()
        .startBackup()
        .then(() => 'Started a backup.', messageOf),
    );
  return (
    <section aria-labelledby="backups-title">
      <div class="bar">
        <h1 id="backups-title">Backups</h1>
        <span class="grow" />
        {loaded.is === 'ready' && loaded.value.schedule !== undefined && (
          <button type="button" disabled={loaded.value.running !== undefined} onClick={onStart}>
            Back up now
          </button>
        )}
      </div>
      <LoadStatus loaded={loaded} what="backups" next="Retrying automatically." />
      {loaded.is === 'ready' && <Schedule {...loaded.value} />}
      {loaded.is === 'ready' && <Jobs jobs={loaded.value.jobs} />}
      {loaded.is === 'ready' && loaded.value.runs.length > 0 && <Runs runs={loaded.value.runs} />}
    </section>
  );
}

function Schedule({ schedule, running, nextRunMs = 0, runs }: BackupStatus) {
  if (schedule === undefined) {
    return (
      <Empty title="No backups are scheduled">
        <p>
          Start with <code>millrace backup schedule --to s3://BUCKET/PREFIX --every 1h</code>
        </p>
      </Empty>
    );
  }
  const error = runs.find(({ nodeId }) => nodeId !== undefined)?.error;
  const progress = running && (
    <Bar label="Backup progress" part={running.part}>
      {size(running.size)}
    </Bar>
  );
  return (
    <>
      {error !== undefined && (
        <div class="banner" role="alert">
          <strong>The last scheduled backup failed.</strong> {error}
        </div>
      )}
      <dl class="facts">
        <Fact name="Destination" value={schedule.url} />
        <Fact name="Every" value={duration(schedule.intervalMs)} />
        <Fact name="Keeps" value={counted(schedule.keep, 'backup')} />
        <Fact name="Verifies backups" value={schedule.verify ? 'Yes' : 'No'} />
        {running === undefined && <Fact name="Next backup in" value={duration(Math.max(0, nextRunMs - Date.now()))} />}
        {running !== undefined && <Fact name={`Running on node ${running.nodeId}`} value={progress} />}
      </dl>
    </>
  );
}

const jobNames = { create: 'Backup', restore: 'Restore', verify: 'Verification', prune: 'Pruning' };

function Jobs({ jobs = [] }: Pick<BackupStatus, 'jobs'>) {
  if (jobs.length === 0) return null;
  return (
    <>
      <h2>Running jobs</h2>
      <dl class="facts">
        {jobs.map((job) => (
          <Fact
            key={job.id}
            name={`${jobNames[job.kind]} ${job.id} (${job.url})`}
            value={
              <Bar label="Job progress" part={job.part}>
                {size(job.size)}
              </Bar>
            }
          />
        ))}
      </dl>
    </>
  );
}

function Runs({ runs }: Pick<BackupStatus, 'runs'>) {
  return (
    <>
      <TitledTable
        label="Latest runs"
        class="multiline"
        columns={['Started', 'Result', 'Run by', 'Destination', numeric('Took', 'Size', 'Uploaded'), 'Backup or error']}
      >
        {runs.map((run) => (
          <RunRow key={`${run.startedMs} ${run.nodeId}`} run={run} />
        ))}
      </TitledTable>
      <p class="muted">
        <code>millrace backup list</code> shows which backups the bucket still holds.
      </p>
    </>
  );
}

function RunRow({ run }: { readonly run: BackupRun }) {
  const hasFailed = run.error !== undefined;
  return (
    <tr>
      <th scope="row">{dateTime(run.startedMs)}</th>
      <td>
        <span class={hasFailed ? 'state bad' : 'state connected'}>{hasFailed ? 'Failed' : 'Complete'}</span>
      </td>
      <td>{run.nodeId === undefined ? 'Request' : `Node ${run.nodeId}`}</td>
      <td>{run.url}</td>
      <NumberCells of={[duration(run.durationMs), size(run.size), size(run.uploadedSize)]} />
      <td class="prose">{run.error ?? run.backupId}</td>
    </tr>
  );
}
