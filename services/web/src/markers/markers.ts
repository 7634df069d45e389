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

async function loadForCharts(range: Span, service: string | undefined) {
  // A chart is worth showing without them.
  const [markers, changes] = await Promise.all([
    loadMarkers(range, NEVER).catch(() => []),
    service === undefined ? loadReleases({}, range, NEVER).catch(() => undefined) : undefined,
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

/**
 * The markers and releases between two times in seconds, and those that are `given`. With a `service`, those
 * of other services are left out, and `given` has its releases.
 */
export function useChartMarkers(
  first: number | undefined,
  last: number | undefined,
  service?: string,
  given: Marker[] = [],
): Marker[] {
  const scope = [tenant.value, environment.value, namespace.value];
  const key = JSON.stringify([first, last, service, scope, refreshed.value]);
  const load = async () => {
    if (first === undefined || last === undefined || last <= first) return [];
    const range = { from: first * 1e3, to: last * 1e3 };
    if (shared?.key !== key) shared = { key, found: loadForCharts(range, service) };
    return shared.found;
  };
  const found = useLoad(key, load, { refresh: false }).value ?? [];
  const isGiven = ({ kind, label }: Marker) => given.some(each => each.kind === kind && each.label === label);
  return [...given, ...found.filter(marker => !isGiven(marker))];
}
