import type { ConnectionState } from '../live/gateway-connection.js';
import { storedToken } from '../live/http.js';
import type { Theme } from '../live/theme.js';
import { Options } from '../parts/basics.js';
import type { Route } from '../route.js';
import { useConsole } from './context.js';
import { useVerdict } from './health.js';

const linkTexts: Readonly<Record<ConnectionState, string>> = {
  connecting: 'Connecting…',
  connected: 'Connected',
  reconnecting: 'Reconnecting…',
};
const themeTexts: Readonly<Record<Theme, string>> = { system: 'System', light: 'Light', dark: 'Dark' };

/** The navigation. Each entry links to the first of its views. */
const pages: readonly { readonly title: string; readonly views: readonly Route['view'][]; readonly needsLogin?: true }[] = [
  { title: 'Overview', views: ['overview'] },
  { title: 'Topics', views: ['topics', 'topic'] },
  { title: 'Groups', views: ['groups', 'group', 'streams'] },
  { title: 'Schemas', views: ['schemas', 'subject'] },
  { title: 'Transactions', views: ['transactions'] },
  { title: 'Mirrors', views: ['mirrors'] },
  { title: 'Connectors', views: ['connectors'] },
  { title: 'Cluster', views: ['cluster'] },
  { title: 'Backups', views: ['backups'] },
  { title: 'Node', views: ['node'] },
  { title: 'Settings', views: ['settings'] },
  { title: 'Users', views: ['users'], needsLogin: true },
  { title: 'ACLs', views: ['acls'], needsLogin: true },
  { title: 'Visitors', views: ['visitors'], needsLogin: true },
  { title: 'Quotas', views: ['quotas'] },
];

export function Header() {
  const app = useConsole();
  const { view } = app.route.value;
  return (
    <header class="header">
      <button type="button" class="skip" onClick={focusMain}>
        Skip to content
      </button>
      <a class="brand" href="#/overview">
        Millrace
      </a>
      <nav aria-label="Views">
        {pages
          .filter(({ needsLogin }) => !needsLogin || app.session.principal !== undefined)
          .map(({ title, views }) => (
            <a key={title} href={`#/${views[0]}`} aria-current={views.includes(view) ? 'page' : undefined}>
              {title}
            </a>
          ))}
      </nav>
      <span class="grow" />
      <ClusterHealth />
      <Health />
      <span class={`state ${app.link.state.value}`} role="status" aria-label="Connection">
        {linkTexts[app.link.state.value]}
      </span>
      <Account />
      <label class="theme">
        <span class="hidden">Theme</span>
        <select value={app.theme.theme.value} onChange={(event) => app.theme.choose(event.currentTarget.value as Theme)}>
          <Options of={Object.entries(themeTexts)} />
        </select>
      </label>
      <button
        type="button"
        class="quiet"
        aria-label="Keyboard shortcuts"
        title="Keyboard shortcuts (?)"
        onClick={() => app.open('shortcuts')}
      >
        ?
      </button>
    </header>
  );
}

/** A client that its certificate identifies has no token, so it cannot log out. */
function Account() {
  const { session } = useConsole();
  if (session.principal === undefined) return null;
  const hasToken = storedToken() !== undefined;
  return (
    <span class="account">
      {!session.isAnonymous && <span title="Logged in as">{session.principal.replace(/^User:/, '')}</span>}
      <button type="button" onClick={() => (hasToken ? session.logOut() : session.showLogin())}>
        {hasToken ? 'Log out' : 'Log in'}
      </button>
    </span>
  );
}

/** Used by a button instead of a skip link, because the URL hash holds the route. */
function focusMain(): void {
  const main = document.getElementById('main');
  main?.setAttribute('tabindex', '-1');
  main?.focus();
}

/** Shows a warning only while the cluster has a problem. The cluster view and the overview show problems themselves. */
function ClusterHealth() {
  const { route } = useConsole();
  const { worst, text, kind } = useVerdict();
  if (worst === undefined || ['cluster', 'overview'].includes(route.value.view)) return null;
  return (
    <a class={`state ${kind}`} href="#/">
      {text}
    </a>
  );
}

/** Shows a warning only while the node is not ready. */
function Health() {
  const readiness = useConsole().node.readiness.value;
  if (readiness.is !== 'ready' || readiness.value.isReady) return null;
  return (
    <a class="state bad" href="#/node">
      Node not ready
    </a>
  );
}
