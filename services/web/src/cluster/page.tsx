// The cluster, for those who run it: what is wrong first, then nodes and shards.
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { json } from '../api.ts';
import type {
  ClusterNode,
  ClusterShard,
  ClusterVerdict,
  HealthResponse,
  NodeDisk,
  ProcessInfo,
  TenantStatus,
} from '../generated/api.ts';
import { useLoad, useRefresh } from '../load.ts';
import { Card, Fact, PageHeader, Skeleton } from '../shell/components.tsx';
import { Advice, Failure } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { bytes, countOf, duration, percent, short } from '../time.ts';
import { When } from '../when.tsx';

const REFRESH_EVERY = 5_000;
const SHARDS_SHOWN = 200;
const TENANTS_SHOWN = 50;

const usedOf = ({ size_bytes: size, available_bytes: free }: NodeDisk) => (size > 0 ? 1 - free / size : 0);

export function ClusterPage() {
  const load = useLoad('cluster', abort => json<HealthResponse>('status/health', {}, { signal: abort }));
  const status = useLoad('status', abort => json<ProcessInfo>('status', {}, { signal: abort }));
  useRefresh(REFRESH_EVERY);
  if (load.error) return <Failure error={load.error} />;
  if (!load.value) return <Skeleton />;
  const { verdict, cluster } = load.value;
  const { nodes, shards, metastore, feature_level: feature } = cluster;
  const leader = nodes.find(({ addr }) => addr === metastore.leader)?.node ?? metastore.leader;
  const ill = shards.filter(shard => !shard.healthy);
  const ordered = [...ill, ...shards.filter(shard => shard.healthy)];
  return (
    <div class="page">
      <PageHeader
        title={verdict.headline}
        subtitle={
          <>
            Checked by {verdict.observer}, <When at={Date.parse(verdict.checked_at)} />
          </>
        }
      />
      <Problems verdict={verdict} />
      <Card title="What this means">
        <ul class="plain-list">
          {verdict.effects.map(effect => (
            <li key={effect}>{effect}</li>
          ))}
        </ul>
      </Card>
      <Card>
        <dl class="fact-list">
          <Fact label="Metastore">
            {leader ? `led by ${leader}` : 'no leader'}, {countOf(metastore.voters.length, 'member')}
          </Fact>
          {feature.next > feature.level && feature.held_by.length > 0 && (
            <Fact label="Upgrade">
              Feature level {feature.next} waits for {feature.held_by.join(', ')}
            </Fact>
          )}
          {status.value && (
            <>
              <Fact label="This node">
                {status.value.node}, Clew {status.value.version}, {status.value.roles.join(', ')}
              </Fact>
              <Fact label="Bucket">
                <code>{status.value.bucket}</code>
              </Fact>
            </>
          )}
        </dl>
      </Card>
      <Card title="Nodes" flush>
        <Table columns={['Node', 'Address', 'Zone', 'Health', 'Last heard', 'Replicas', 'Disk used']}>
          {nodes.map(node => (
            <NodeRow key={node.node} node={node} shards={shards} />
          ))}
        </Table>
      </Card>
      <Card title="Shards" flush>
        <Table columns={['Shard', 'Health', 'Leader', 'Other replicas', 'Lag (entries)', 'Flushed to entry']}>
          {ordered.slice(0, SHARDS_SHOWN).map(shard => (
            <ShardRow key={shard.shard} shard={shard} />
          ))}
        </Table>
      </Card>
      {shards.length > SHARDS_SHOWN && (
        <p class="faint">{shards.length - SHARDS_SHOWN} more are not shown.</p>
      )}
      <Tenants />
    </div>
  );
}

function Problems({ verdict: { health, problems } }: { verdict: ClusterVerdict }) {
  return (
    <>
      {problems.map(({ summary, advice, error, runbook }, at) => (
        <div class={at === 0 && health === 'down' ? 'notice stacked bad' : 'notice stacked'} key={summary}>
          <p>
            {/* The headline has the first summary. */}
            {at > 0 && <b>Also, {summary}. </b>}
            <Advice text={advice} />
          </p>
          {error && <code>{error}</code>}
          <small>
            Runbook: <code>docs/runbooks.md#{runbook.toLowerCase()}</code>
          </small>
        </div>
      ))}
    </>
  );
}

/** Who has how much in the bucket. That is read once: it changes slowly, and takes the whole catalog. */
function Tenants() {
  const tenants = useSignal<TenantStatus[]>([]);
  useEffect(() => {
    const abort = new AbortController();
    json<TenantStatus[]>('status/tenants', {}, { signal: abort.signal }).then(
      all => {
        tenants.value = all.sort((a, b) => b.bytes - a.bytes);
      },
      () => {},
    );
    return () => abort.abort();
  }, []);
  if (tenants.value.length === 0) return null;
  const hidden = tenants.value.length - TENANTS_SHOWN;
  const time = (nanos: string | null) => (nanos === null ? '–' : <When at={Number(nanos) / 1e6} />);
  return (
    <>
      <Card title="Tenants" flush>
        <Table columns={['Tenant', 'Bytes', 'Spans', 'Blocks', 'From', 'To']}>
          {tenants.value.slice(0, TENANTS_SHOWN).map(each => (
            <tr key={each.tenant}>
              <td>
                <b>{each.tenant}</b>
              </td>
              <td>{bytes(each.bytes)}</td>
              <td>{short(each.spans)}</td>
              <td>{each.blocks}</td>
              <td>{time(each.startUnixNano)}</td>
              <td>{time(each.endUnixNano)}</td>
            </tr>
          ))}
        </Table>
      </Card>
      {hidden > 0 && <p class="faint">{hidden} smaller ones are not shown.</p>}
    </>
  );
}

function NodeRow({ node, shards }: { node: ClusterNode; shards: ClusterShard[] }) {
  const held = shards.flatMap(({ replicas }) => replicas.filter(replica => replica.node === node.node));
  const led = held.filter(({ role }) => role === 'leader').length;
  const state = node.alive ? (node.leaving ? 'leaving' : 'alive') : 'silent';
  return (
    <tr>
      <td>
        <b>{node.node}</b>
      </td>
      <td>
        <code>{node.addr}</code>
      </td>
      <td>{node.zone || '–'}</td>
      <td class={node.alive ? '' : 'bad'}>
        {state}
        {node.state === 'draining' && ', draining'}
      </td>
      <td>
        {node.alive ? 'just now' : node.silent_ms === null ? '–' : `${duration(node.silent_ms * 1e6)} ago`}
      </td>
      <td>
        {held.length}, leads {led}
      </td>
      <td>{node.disk ? `${percent(usedOf(node.disk))} of ${bytes(node.disk.size_bytes)}` : '–'}</td>
    </tr>
  );
}

function ShardRow({ shard }: { shard: ClusterShard }) {
  const of = (isLeader: boolean) =>
    shard.replicas
      .filter(({ role }) => (role === 'leader') === isLeader)
      .map(({ node }) => node)
      .join(', ');
  return (
    <tr>
      <td>{shard.shard}</td>
      <td class={shard.healthy || shard.health === 'moving' ? '' : 'bad'}>
        {shard.health?.replace('_', ' ') ?? 'ok'}
      </td>
      <td>{of(true) || <span class="bad">none</span>}</td>
      <td>{of(false) || '–'}</td>
      <td>{shard.lag ?? '–'}</td>
      <td>{shard.watermark}</td>
    </tr>
  );
}
