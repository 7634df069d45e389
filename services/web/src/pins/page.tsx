// The pinned traces and incidents of the tenant, and its quota.
import { once, useAction } from '../action.ts';
import { json } from '../api.ts';
import type { PinList, PinSummary } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { href, refreshed, tenant } from '../route.ts';
import { Badge, Button, Card, PageHeader, Skeleton } from '../shell/components.tsx';
import { Alert, Empty, Failure } from '../shell/notices.tsx';
import { Table } from '../shell/table.tsx';
import { bytes } from '../time.ts';
import { When } from '../when.tsx';
import { unpin } from './pins.ts';

const NO_QUOTA = 'Pinning needs a quota, which an operator sets: querier.incidents.pinned_bytes_max';

export function PinsPage() {
  const { value: list, error } = useLoad(tenant.value, signal => json<PinList>('api/pins', {}, { signal }));
  if (error) return <Failure error={error} />;
  if (!list) return <Skeleton lines={6} />;
  const { pins, usedBytes, quotaBytes } = list;
  const usage = `Kept beyond retention: ${bytes(usedBytes)} of ${bytes(quotaBytes)}`;
  return (
    <div class="page">
      <PageHeader title="Pins" subtitle={quotaBytes > 0 ? usage : NO_QUOTA} />
      <Card flush>
        {pins.length === 0 ? (
          <Empty title="Nothing is pinned">
            {quotaBytes > 0 && <p>Pin a trace or an incident on its page.</p>}
          </Empty>
        ) : (
          <Table columns={['Trace or incident', 'Pinned', 'Size', 'Action']}>
            {pins.map(pin => (
              <PinRow key={pin.id} pin={pin} />
            ))}
          </Table>
        )}
      </Card>
    </div>
  );
}

function PinRow({ pin }: { pin: PinSummary }) {
  const { kind, id } = pin;
  const { run, isBusy, problem } = useAction();
  const remove = () => unpin(kind, id).then(() => refreshed.value++);
  return (
    <tr>
      <td>
        <Badge>{kind}</Badge>{' '}
        <a href={href(`${kind === 'trace' ? 'trace' : 'incidents'}/${id}`)}>{pin.title || id}</a>
        <Alert class="notice bad" text={problem} />
      </td>
      <td>
        <When at={Number(pin.pinnedUnixNano) / 1e6} />
      </td>
      <td class="nowrap">{bytes(pin.bytes)}</td>
      <td>
        <Button disabled={isBusy} onClick={once(() => run(remove))}>
          Unpin
        </Button>
      </td>
    </tr>
  );
}
