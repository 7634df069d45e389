// Starts the page.
import { effect } from '@preact/signals';
import { render } from 'preact';
import 'uplot/dist/uPlot.min.css';
import './style/tokens.css';
import './style/base.css';
import './style/chart.css';
import './style/components.css';
import './style/compare.css';
import './style/shell.css';
import './style/diagnose.css';
import './style/documents.css';
import './style/errors.css';
import './style/form.css';
import './style/home.css';
import './style/import.css';
import './style/incidents.css';
import './style/map.css';
import './style/sampling.css';
import './style/search.css';
import './style/service.css';
import './style/slos.css';
import './style/span.css';
import './style/trace.css';
import './style/usage.css';
import { BoardsPage } from './boards/page.tsx';
import { HomePage } from './home/page.tsx';
import { go, place, refreshed, stampAddress } from './route.ts';
import { loadSession } from './session.ts';
import { lazy } from './shell/lazy.tsx';
import { restoreScrollOnNavigation } from './shell/scroll.ts';
import { type Page, Shell } from './shell/shell.tsx';

const AlertsPage = lazy(async () => (await import('./alerts/page.tsx')).AlertsPage);
const ClusterPage = lazy(async () => (await import('./cluster/page.tsx')).ClusterPage);
const ComparePage = lazy(async () => (await import('./compare/page.tsx')).ComparePage);
const DiagnosePage = lazy(async () => (await import('./diagnose/page.tsx')).DiagnosePage);
const ErrorsPage = lazy(async () => (await import('./errors/page.tsx')).ErrorsPage);
const FailureRulesPage = lazy(async () => (await import('./failure-rules/page.tsx')).FailureRulesPage);
const ImportPage = lazy(async () => (await import('./import/page.tsx')).ImportPage);
const IncidentsPage = lazy(async () => (await import('./incidents/page.tsx')).IncidentsPage);
const ServicePage = lazy(async () => (await import('./service/page.tsx')).ServicePage);
const MapPage = lazy(async () => (await import('./map/page.tsx')).MapPage);
const PinsPage = lazy(async () => (await import('./pins/page.tsx')).PinsPage);
const ReleaseCheckPage = lazy(async () => (await import('./releases/page.tsx')).ReleaseCheckPage);
const SamplingPage = lazy(async () => (await import('./sampling/page.tsx')).SamplingPage);
const SearchPage = lazy(async () => (await import('./search/page.tsx')).SearchPage);
const SlosPage = lazy(async () => (await import('./slos/page.tsx')).SlosPage);
const TracePage = lazy(async () => (await import('./trace/page.tsx')).TracePage);
const UsagePage = lazy(async () => (await import('./usage/page.tsx')).UsagePage);

const PAGES: Page[] = [
  { path: '', title: 'Home', view: HomePage, listed: true, ranged: true },
  { path: 'incidents', title: 'Incidents', view: IncidentsPage, listed: true, ranged: false },
  { path: 'diagnose', title: 'Diagnose', view: DiagnosePage, listed: true, ranged: true },
  { path: 'errors', title: 'Errors', view: ErrorsPage, listed: true, ranged: true },
  { path: 'search', title: 'Search', view: SearchPage, listed: true, ranged: true },
  { path: 'map', title: 'Map', view: MapPage, listed: true, ranged: true },
  { path: 'slos', title: 'SLOs', view: SlosPage, listed: true, ranged: true },
  { path: 'usage', title: 'Usage', view: UsagePage, listed: true, ranged: true },
  { path: 'cluster', title: 'Cluster', view: ClusterPage, listed: true, ranged: false },
  { path: 'alerts', title: 'Alert rules', view: AlertsPage, listed: false, ranged: false },
  { path: 'boards', title: 'Boards', view: BoardsPage, listed: false, ranged: true },
  { path: 'compare', title: 'Compare', view: ComparePage, listed: false, ranged: false },
  { path: 'failure-rules', title: 'Failure rules', view: FailureRulesPage, listed: false, ranged: false },
  { path: 'import', title: 'Import', view: ImportPage, listed: false, ranged: false },
  { path: 'pins', title: 'Pins', view: PinsPage, listed: false, ranged: false },
  { path: 'release-check', title: 'Release check', view: ReleaseCheckPage, listed: false, ranged: true },
  { path: 'sampling', title: 'Sampling', view: SamplingPage, listed: false, ranged: true },
  { path: 'trace', title: 'Trace', view: TracePage, listed: false, ranged: false },
  { path: 'service', title: 'Service', view: ServicePage, listed: false, ranged: true },
];

addEventListener('keydown', event => {
  const target = event.target as HTMLElement;
  if (event.ctrlKey || event.metaKey || event.altKey || target.matches('input, textarea, select')) return;
  if (event.key === 'r') refreshed.value++;
  else if (event.key === '/') {
    event.preventDefault();
    const field = document.getElementById('query');
    if (field) field.focus();
    else go('search');
  }
});

const title = (page: string) => PAGES.find(({ path }) => path === page)?.title;
place.subscribe(({ page, rest }) => {
  document.title = [
    ['service', 'slos', 'alerts', 'boards', 'failure-rules'].includes(page) ? rest[0] : rest[0]?.slice(0, 8),
    title(page),
    'Clew',
  ]
    .filter(Boolean)
    .join(' · ');
});

// Home is about the present, and so is a bookmark of it.
effect(() => {
  if (PAGES.some(({ path, ranged }) => ranged && path !== '' && path === place.value.page)) stampAddress();
});

loadSession();
restoreScrollOnNavigation();
const root = document.getElementById('app');
if (root) render(<Shell pages={PAGES} />, root);
