// The markers and releases of a time range, for the charts that show it.
import { analysis } from '../api.ts';
import type { Marker } from '../chart/overlay.tsx';
import type { MarkerReport, MarkersResponse } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { environment, namespace, refreshed, tenant } from '../route.ts';
import { loadReleases } from '../service/releases.ts';
import type { Span } from '../time.ts';

/** Of each kind, a chart shows the latest so many. More would hide its lines. */
const SHOWN_MAX = 12;

export async function loadMarkers(range: Span, signal: AbortSignal): Promise<MarkerReport[]> {
  return (await analysis<MarkersResponse>('api/markers', {}, range, signal)).markers;
}

/** The charts of a page share their requests, so no single one may abort them. */
const NEVER = new AbortController().signal;
let shared: { key: string; found: Promise<Marker[]> } | undefined;

async function loadForCharts(range: Span, service: string | undefined, withReleases: boolean) {
  // A chart is worth showing without them.
  const [markers, changes] = await Promise.all([
    loadMarkers(range, NEVER).catch(() => []),
    withReleases ? loadReleases({}, range, NEVER).catch(() => undefined) : undefined,
  ]);
  const own = markers.filter(each => !service || !each.service || each.service === service);
  const releases = (changes?.releases ?? []).filter(({ since }) => Date.parse(since) >= range.from);
  const at = (time: string, label: string, kind: Marker['kind']): Marker => ({
    time: Date.parse(time) / 1e3,
    label,
    kind,
  });
  return [
    ...own.slice(-SHOWN_MAX).map(({ time, text }) => at(time, text, 'marker')),
    ...releases.slice(0, SHOWN_MAX).map(each => at(each.since, `${each.service} ${each.version}`, 'release')),
  ];
}

/** `times` are those of a chart, in seconds. With a `service`, the markers of others are left out. */
export function useChartMarkers(
  times: number[],
  service: string | undefined,
  withReleases: boolean,
): Marker[] {
  const [first, last] = [times[0], times.at(-1)];
  const scope = [tenant.value, environment.value, namespace.value];
  const key = JSON.stringify([first, last, service, withReleases, scope, refreshed.value]);
  const load = async () => {
    if (first === undefined || last === undefined || last <= first) return [];
    const range = { from: first * 1e3, to: last * 1e3 };
    if (shared?.key !== key) shared = { key, found: loadForCharts(range, service, withReleases) };
    return shared.found;
  };
  return useLoad(key, load, { refresh: false }).value ?? [];
}
