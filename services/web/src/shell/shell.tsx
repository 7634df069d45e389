// What surrounds every page: the bar at the top, and the message if the page itself fails.
import { Component, type ComponentChildren, type FunctionComponent } from 'preact';
import { DropZone } from '../import/drop-zone.tsx';
import { running } from '../load.ts';
import { environment, href, liveRange, namespace, permalink, place, refreshed, tenant } from '../route.ts';
import { needsSignIn, signIn } from '../sign-in.ts';
import { Button, IconButton } from './components.tsx';
import { Copy } from './copy.tsx';
import { Icon } from './icon.tsx';
import { ExpiryNotice } from './notices.tsx';
import { Popover } from './popover.tsx';
import { RangePicker } from './range.tsx';
import { ScopePicker } from './scope.tsx';
import { Settings } from './settings.tsx';
import { EmptyTenantNotice, TenantPicker } from './tenant.tsx';
import { TokenDialog } from './token-dialog.tsx';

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
  if (needsSignIn.value) return <SignInPage />;
  return (
    <>
      <Button class="skip" onClick={() => document.getElementById('main')?.focus()}>
        Skip to content
      </Button>
      <header class="bar">
        <a class="brand" href={pageHref('')} aria-label="Clew, home">
          <Icon name="clew" />
          <span>Clew</span>
        </a>
        <Navigation pages={pages.filter(({ listed }) => listed)} />
        <div class="tools">
          <TenantPicker />
          {page?.ranged && <ScopePicker />}
          <div class="tools">
            {page?.ranged && <RangePicker />}
            {page?.ranged && (
              <IconButton icon="refresh" class="icon" title="Refresh (r)" onClick={() => refreshed.value++} />
            )}
            {page?.ranged && <Copy text={permalink} title="Copy link with fixed times" icon="chain" />}
            <Settings />
          </div>
        </div>
        <div class={running.value > 0 ? 'progress on' : 'progress'} />
      </header>
      {/* The key keeps the data of one tenant or scope from being shown while another's is loading. */}
      <main id="main" tabIndex={-1} key={JSON.stringify([tenant.value, environment.value, namespace.value])}>
        <EmptyTenantNotice />
        <ExpiryNotice />
        <Guard key={place.value.page}>{page ? <page.view /> : <Nowhere />}</Guard>
      </main>
      <DropZone />
      <TokenDialog />
    </>
  );
}

/** Other pages keep a fixed range, but Home returns to the present. */
const pageHref = (path: string) => href(path, path === '' ? { ...liveRange.value } : {});

/** In a narrow window, the other pages are in a menu. */
const MAIN_PAGES = 6;

function Navigation({ pages }: { pages: Page[] }) {
  const isCurrent = ({ path }: Page) => path === place.value.page;
  const links = (some: Page[], onClick?: () => void) =>
    some.map(page => (
      <a
        key={page.path}
        href={pageHref(page.path)}
        aria-current={isCurrent(page) ? 'page' : undefined}
        onClick={onClick}
      >
        {page.title}
      </a>
    ));
  const others = pages.slice(MAIN_PAGES);
  return (
    <nav aria-label="Pages">
      {links(pages.slice(0, MAIN_PAGES))}
      <div class="nav-others">{links(others)}</div>
      <Popover
        class={others.some(isCurrent) ? 'nav-more current' : 'nav-more'}
        title="More pages"
        label="More"
      >
        {close => links(others, close)}
      </Popover>
    </nav>
  );
}

function SignInPage() {
  return (
    <main class="empty">
      <h1>You are not signed in to Clew</h1>
      <Button class="primary" onClick={signIn}>
        Sign in
      </Button>
    </main>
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
