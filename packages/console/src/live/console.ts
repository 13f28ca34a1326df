import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import type { ClusterHealth } from '@millrace/protocol/admin/health';
import { computed, type ReadonlySignal, signal } from '@preact/signals';
import { hashOf, type Route, routeOf } from '../route.js';
import type { Action } from '../shortcuts.js';
import { GatewayConnection } from './gateway-connection.js';
import { follow, poll } from './http.js';
import { isDenial, type Loaded, loadFailure, loading, messageOf, ready } from './loaded.js';
import { NodeMonitor } from './node-monitor.js';
import { startPolling } from './polling.js';
import { Session } from './session.js';
import { ThemePreference } from './theme.js';

// The root object of the web console, which main.tsx creates and the views get through `useConsole`. It holds the login, the
// connection to a node, the polled status of that node and of the cluster, the current route, and the open dialog. Its state is
// in Preact signals, so a component that reads one renders again when it changes.
//
// An action is what a keyboard shortcut asks for (../shortcuts.ts). The mounted views may handle it first, and `perform` handles
// the rest.

const pollIntervalMs = 1_000;
const noticeMs = 8_000;

/** Polls the cluster's status, as the console's node knows it. */
class ClusterMonitor {
  readonly status = signal<Loaded<ClusterStatus>>(loading);
  /**
   * The cluster's health check. Unlike `status`, it is not kept after a failed poll, because an old result could say that all is
   * well.
   */
  readonly health = signal<Loaded<ClusterHealth>>(loading);
  /** The number of registered nodes, or 1 until it is known. */
  readonly nodesCount = computed(() => (this.status.value.is === 'ready' ? this.status.value.value.nodes.length : 1));

  /** Returns the functions that stop the polling. */
  start(): readonly (() => void)[] {
    return [
      startPolling(pollIntervalMs, () => this.#poll()),
      follow(() => poll('describeHealth'), 2 * pollIntervalMs, this.health),
    ];
  }

  async #poll(): Promise<void> {
    try {
      this.status.value = ready(await poll('describeCluster', { includeTopics: false }));
    } catch (error) {
      // The last known status lists the other nodes, which the user needs most when this one is down.
      if (this.status.value.is !== 'ready' || isDenial(error)) this.status.value = loadFailure(error);
    }
  }
}

export type DialogName =
  | 'create-connector'
  | 'abort'
  | 'add'
  | 'cancel'
  | 'create'
  | 'delete'
  | 'drain'
  | 'drain-drive'
  | 'produce'
  | 'rebalance'
  | 'resend'
  | 'reset'
  | 'shortcuts'
  | 'skip'
  | 'trim';

/** Application state shared by all views. One instance exists for the lifetime of the page. */
export class Console {
  readonly session = new Session();
  readonly link = new GatewayConnection();
  readonly node = new NodeMonitor();
  readonly cluster = new ClusterMonitor();
  readonly theme = new ThemePreference();
  readonly #hash = signal(location.hash);
  readonly dialog = signal<DialogName | undefined>(undefined);
  /** The latest status message, shown on screen for a few seconds and announced by screen readers. */
  readonly notice = signal('');
  #noticeTimer: ReturnType<typeof setTimeout> | undefined;
  readonly #actionHandlers = new Set<(action: Action) => boolean>();
  readonly route: ReadonlySignal<Route> = computed(() => routeOf(this.#hash.value));

  start(): void {
    window.addEventListener('hashchange', () => {
      this.#hash.value = location.hash;
      this.dialog.value = undefined;
    });
    this.#run().catch((error: unknown) => this.notify(String(error)));
  }

  async #run(): Promise<void> {
    if (!(await this.session.check())) return;
    const stops = [this.node.start(), ...this.cluster.start()];
    await this.link.runUntilRejected(this.session.consoles);
    for (const stop of stops) stop();
    this.session.onRejected();
  }

  navigate(route: Route): void {
    location.hash = hashOf(route);
  }

  /** Like `navigate`, but replaces the current entry of the browser's history. */
  replace(route: Route): void {
    history.replaceState(null, '', hashOf(route));
    this.#hash.value = location.hash;
  }

  open(dialog: DialogName): void {
    this.dialog.value = dialog;
  }

  /** Closes the dialog. `outcome` is a notice of what it did. */
  close(outcome?: string): void {
    this.dialog.value = undefined;
    if (outcome !== undefined) this.notify(outcome);
  }

  /** Shows how an action without a dialog has ended. `action` completes "Failed to …". */
  async report(work: Promise<unknown>, action: string, outcome: string): Promise<void> {
    const failure = await work.then(() => undefined, messageOf);
    this.notify(failure === undefined ? outcome : `Failed to ${action}: ${failure}`);
  }

  notify(notice: string): void {
    this.notice.value = notice;
    clearTimeout(this.#noticeTimer);
    this.#noticeTimer = setTimeout(() => (this.notice.value = ''), noticeMs);
  }

  /**
   * Registers a view's handler for shortcut actions. The handler returns true if it handled the action. Returns a function
   * that unregisters it.
   */
  addActionHandler(perform: (action: Action) => boolean): () => void {
    this.#actionHandlers.add(perform);
    return () => this.#actionHandlers.delete(perform);
  }

  perform(action: Action): boolean {
    for (const perform of this.#actionHandlers) if (perform(action)) return true;
    switch (action) {
      case 'overview':
      case 'topics':
      case 'groups':
      case 'transactions':
      case 'cluster':
      case 'node':
        this.navigate({ view: action });
        return true;
      case 'theme':
        this.theme.next();
        return true;
      case 'create':
      case 'produce':
      case 'shortcuts':
        this.open(action);
        return true;
      default:
        return false;
    }
  }
}
