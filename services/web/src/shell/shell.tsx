// What surrounds every page: the bar at the top, and the message if the page itself fails.
import { Component, type ComponentChildren, type FunctionComponent } from 'preact';
import { DropZone } from '../import/drop-zone.tsx';
import { running } from '../load.ts';
import { environment, href, namespace, place, refreshed, tenant } from '../route.ts';
import { Icon } from './icon.tsx';
import { RangePicker } from './range.tsx';
import { ScopePicker } from './scope.tsx';
import { Settings } from './settings.tsx';
import { EmptyTenantNotice, TenantPicker } from './tenant.tsx';

export interface Page {
  /** Its name in the address. */
  path: string;
  title: string;
  view: FunctionComponent;
  /** Whether the bar links to it. */
  listed: boolean;
  /** Whether it shows a time range, and a scope. */
  ranged: boolean;
}

export function Shell({ pages }: { pages: Page[] }) {
  const page = pages.find(({ path }) => path === place.value.page);
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById('main')?.focus()}>
        Skip to content
      </button>
      <header class="bar">
        <a class="brand" href={href('')} aria-label="Clew, home">
          <Icon name="clew" />
          <span>Clew</span>
        </a>
        <nav aria-label="Pages">
          {pages
            .filter(({ listed }) => listed)
            .map(({ path, title }) => (
              <a key={path} href={href(path)} aria-current={path === page?.path ? 'page' : undefined}>
                {title}
              </a>
            ))}
        </nav>
        <div class="tools">
          <TenantPicker />
          {page?.ranged && <ScopePicker />}
          {page?.ranged && <RangePicker />}
          {page?.ranged && (
            <button class="icon" type="button" title="Refresh (r)" onClick={() => refreshed.value++}>
              <Icon name="refresh" />
            </button>
          )}
          <Settings />
        </div>
        <div class={running.value > 0 ? 'progress on' : 'progress'} />
      </header>
      {/* The key keeps the data of one tenant or scope from being shown while another's is loading. */}
      <main id="main" tabIndex={-1} key={JSON.stringify([tenant.value, environment.value, namespace.value])}>
        <EmptyTenantNotice />
        <Guard key={place.value.page}>{page ? <page.view /> : <Nowhere />}</Guard>
      </main>
      <DropZone />
    </>
  );
}

function Nowhere() {
  return (
    <div class="empty">
      <h1>This page does not exist</h1>
      <p>
        The link may be cut off or from another version. Go to the <a href={href('')}>home page</a>.
      </p>
    </div>
  );
}

/** Shows a failure of a page in its place; the rest stays usable. */
class Guard extends Component<{ children: ComponentChildren }, { error?: Error }> {
  static override getDerivedStateFromError(error: Error) {
    return { error };
  }

  override render() {
    const { error } = this.state;
    if (!error) return this.props.children;
    return (
      <div class="empty" role="alert">
        <h1>This page failed</h1>
        <p>
          Reload it. If that does not help, report the text below. <code>{error.message}</code>
        </p>
      </div>
    );
  }
}
