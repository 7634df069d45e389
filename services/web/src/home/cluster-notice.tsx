// The server's verdict on the cluster, in brief.
import { hasStatus, json } from '../api.ts';
import type { ClusterVerdict, HealthResponse } from '../generated/api.ts';
import { href } from '../route.ts';
import { Advice } from '../shell/notices.tsx';

let isForbidden = false;

/** Undefined if there is none to be had. A viewer who may not see it is not refused again and again. */
export async function loadVerdict(signal: AbortSignal): Promise<ClusterVerdict | undefined> {
  try {
    return isForbidden ? undefined : (await json<HealthResponse>('status/health', {}, { signal })).verdict;
  } catch (error) {
    isForbidden = hasStatus(error, 403);
    return undefined;
  }
}

/** Nothing if the cluster is healthy. */
export function ClusterNotice({ verdict }: { verdict: ClusterVerdict | undefined }) {
  const [first, ...others] = verdict?.problems ?? [];
  if (!verdict || !first) return null;
  return (
    <output class={verdict.health === 'down' ? 'notice stacked bad' : 'notice stacked'} aria-label="Cluster">
      <span>
        <b>{verdict.headline}</b> <Advice text={first.advice} />
      </span>
      <span>
        {verdict.effects.join(' ')}{' '}
        <a href={href('cluster')}>
          {others.length > 0 ? `All ${others.length + 1} problems` : 'Details and runbook'}
        </a>
      </span>
    </output>
  );
}
