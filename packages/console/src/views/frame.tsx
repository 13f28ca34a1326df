import { useEffect } from 'preact/hooks';
import { ConnectorsView } from '../connect/connectors-view.js';
import { isDenied } from '../live/loaded.js';
import { Empty } from '../parts/basics.js';
import { Dialog } from '../parts/dialog.js';
import { actionOf, shortcuts } from '../shortcuts.js';
import { AclsView } from './acls-view.js';
import { BackupsView } from './backups-view.js';
import { ConsoleLink } from './cluster-nodes.js';
import { ClusterView } from './cluster-view.js';
import { useConsole } from './context.js';
import { CreateTopic } from './create-topic.js';
import { GroupView } from './group-view.js';
import { GroupsView } from './groups-view.js';
import { Header } from './header.js';
import { LoginView } from './login-view.js';
import { MirrorsView } from './mirrors-view.js';
import { NodeView } from './node-view.js';
import { Overview } from './overview.js';
import { QuotasView } from './quotas-view.js';
import { SchemasView } from './schemas-view.js';
import { SettingsView } from './settings-view.js';
import { StreamsView } from './streams-view.js';
import { SubjectView } from './subject-view.js';
import { TopicView } from './topic-view.js';
import { TopicsView } from './topics-view.js';
import { TransactionsView } from './transactions-view.js';
import { UsersView } from './users-view.js';
import { VisitorsView } from './visitors-view.js';

// The console's top-level component. It shows the login page, or else the header and the view for the current URL. It also
// listens for keyboard shortcuts, and shows the banners about a lost or moved connection.

/** Elements in which key presses enter text or select options. */
const textInputSelector = 'input, textarea, select, [contenteditable], dialog';
/** Elements that handle the space bar themselves. */
const spaceHandlerSelector = 'button, a, summary';

export function Frame() {
  const session = useConsole().session.state.value;
  if (session.is === 'checking') return null;
  return session.is === 'logged-out' ? <LoginView reason={session.reason} /> : <Pages />;
}

function Pages() {
  const app = useConsole();
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const target = event.target instanceof Element ? event.target : undefined;
      const isHandledByFocus =
        target?.closest(textInputSelector) != null || (event.key === ' ' && target?.closest(spaceHandlerSelector) != null);
      const hasModifier = event.ctrlKey || event.metaKey || event.altKey;
      const action = actionOf({ key: event.key, hasModifier, isHandledByFocus }, app.route.value);
      if (action !== undefined && app.dialog.value === undefined && app.perform(action)) event.preventDefault();
    };
    document.addEventListener('keydown', onKey);
    return () => document.removeEventListener('keydown', onKey);
  }, [app]);
  return (
    <>
      <Header />
      <main id="main">
        <Unreachable />
        <View />
      </main>
      <p class="notice" role="status" aria-label="Last action">
        {app.notice.value}
      </p>
      {app.dialog.value === 'shortcuts' && <Shortcuts />}
      {app.dialog.value === 'create' && <CreateTopic />}
    </>
  );
}

function View() {
  const app = useConsole();
  const route = app.route.value;
  switch (route.view) {
    case 'overview':
      return isDenied(app.cluster.status.value) ? <OverviewDenied /> : <Overview query={route.query} />;
    case 'topics':
      return <TopicsView />;
    case 'topic':
      return <TopicView key={route.topic} topic={route.topic} tab={route.tab} />;
    case 'groups':
      return <GroupsView />;
    case 'group':
      return <GroupView key={route.groupId} groupId={route.groupId} />;
    case 'streams':
      return <StreamsView />;
    case 'schemas':
      return <SchemasView />;
    case 'subject':
      return <SubjectView key={route.subject} subject={route.subject} />;
    case 'transactions':
      return <TransactionsView />;
    case 'mirrors':
      return <MirrorsView />;
    case 'connectors':
      return <ConnectorsView group={route.group} name={route.name} />;
    case 'cluster':
      return isDenied(app.cluster.status.value) ? <ClusterDenied /> : <ClusterView />;
    case 'node':
      return isDenied(app.node.facts.value) ? <ClusterDenied /> : <NodeView />;
    case 'backups':
      return <BackupsView />;
    case 'settings':
      return <SettingsView />;
    case 'users':
      return <UsersView />;
    case 'acls':
      return <AclsView />;
    case 'visitors':
      return <VisitorsView />;
    case 'quotas':
      return <QuotasView />;
    case 'not-found':
      return (
        <section class="empty">
          <h1>Page not found</h1>
          <p>
            Go to the <a href="#/topics">topics</a> or the <a href="#/node">node</a>.
          </p>
        </section>
      );
  }
}

/** A user that may not describe the cluster starts on the topics instead. */
function OverviewDenied() {
  const isFirstPage = !location.hash.includes('overview');
  useEffect(() => (isFirstPage ? location.replace('#/topics') : undefined), [isFirstPage]);
  return isFirstPage ? null : <ClusterDenied />;
}

function ClusterDenied() {
  return (
    <section>
      <Empty title="Not authorized" isAlert>
        <p>This page needs the describe permission on the cluster. Reload it once you have that.</p>
      </Empty>
    </section>
  );
}

/** A banner shown above the current view while the node is unreachable. The last known data stays on screen. */
function Unreachable() {
  const { link } = useConsole();
  if (link.state.value === 'connected') return <Moved />;
  const isFirst = link.client.value === undefined;
  if (isFirst && link.lastError.value === '') return null;
  return (
    <div class="banner" role="alert">
      <strong>{isFirst ? 'The node is not responding.' : 'Lost connection to the node.'}</strong>{' '}
      {isFirst
        ? 'Check that it is running and that this address is its gateway. Retrying automatically.'
        : 'Reconnecting automatically, then resuming where you left off. If this persists, check that the node is running.'}
      <OtherConsoles />
    </div>
  );
}

/** A banner shown while the console uses another node than the one that served the page. */
function Moved() {
  const fallback = useConsole().link.fallback.value;
  if (fallback === undefined) return null;
  return (
    <p class="banner calm" role="alert">
      <strong>The console has moved to node {fallback.nodeId}</strong>, because {location.host} stopped responding. If a reload
      fails, open <ConsoleLink gateway={new URL(fallback.origin).host} />.
    </p>
  );
}

function OtherConsoles() {
  const { cluster, link } = useConsole();
  const status = cluster.status.value;
  const nodes = status.is === 'ready' ? status.value.nodes : [];
  const others = nodes.filter(({ nodeId, state }) => state === 'active' && nodeId !== link.nodeId.value);
  if (others.length === 0) return null;
  return (
    <p class="links">
      Other nodes have the same console:
      {others.map(({ nodeId, gateway }) => (
        <ConsoleLink key={nodeId} gateway={gateway} />
      ))}
    </p>
  );
}

const keyTexts: Readonly<Record<string, string>> = { ' ': 'Space', ArrowDown: '↓', ArrowUp: '↑' };
const scopeLabels = { topics: 'in the topic list', topic: 'in a topic', records: 'in the Records tab' } as const;

function Shortcuts() {
  const app = useConsole();
  return (
    <Dialog title="Keyboard shortcuts" onClose={() => app.close()}>
      <table aria-label="Keyboard shortcuts">
        <tbody>
          {shortcuts.map(({ keys, description, where }) => (
            <tr key={description}>
              <th scope="row" class="keys">
                {keys.map((key) => (
                  <kbd key={key}>{keyTexts[key] ?? key}</kbd>
                ))}
              </th>
              <td>
                {description}
                {where !== undefined && <small> {scopeLabels[where]}</small>}
              </td>
            </tr>
          ))}
          <tr>
            <th scope="row" class="keys">
              <kbd>Esc</kbd>
            </th>
            <td>Close the open dialog or panel</td>
          </tr>
        </tbody>
      </table>
    </Dialog>
  );
}
