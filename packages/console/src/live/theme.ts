import { signal } from '@preact/signals';

const themes = ['system', 'light', 'dark'] as const;
export type Theme = (typeof themes)[number];

const storageKey = 'millrace.theme';

/** The color theme. It follows the system setting unless the user has chosen one. */
export class ThemePreference {
  readonly theme = signal<Theme>(loadStoredTheme());
  /** Incremented when the colors change, so that canvases can redraw. */
  readonly renderVersion = signal(0);

  constructor() {
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => this.renderVersion.value++);
    this.#apply();
  }

  choose(theme: Theme): void {
    this.theme.value = theme;
    try {
      localStorage.setItem(storageKey, theme);
    } catch {
      // If storage is unavailable, the choice lasts only until the page is closed.
    }
    this.#apply();
  }

  next(): void {
    this.choose(themes[(themes.indexOf(this.theme.value) + 1) % themes.length] ?? 'system');
  }

  #apply(): void {
    document.documentElement.dataset['theme'] = this.theme.value;
    this.renderVersion.value++;
  }
}

function loadStoredTheme(): Theme {
  try {
    return themes.find((theme) => theme === localStorage.getItem(storageKey)) ?? 'system';
  } catch {
    return 'system';
  }
}
