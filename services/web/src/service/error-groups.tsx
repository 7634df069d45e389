// The errors that began in a service, or in calls to a server that sends no spans.
import { loadErrorGroups } from '../errors/groups.ts';
import { GroupList } from '../errors/page.tsx';
import { useLoad } from '../load.ts';
import { href } from '../route.ts';
import { Card } from '../shell/components.tsx';
import { exactScope, linkScope, nameParameter, type Subject } from './subject.ts';
import { LoadState, useRowLimit } from './table.tsx';

export function ErrorGroupsCard({ subject }: { subject: Subject }) {
  const { kind, name, range } = subject;
  const filter = kind === 'service' ? { service: nameParameter(subject) } : { peer: name };
  const scope = { ...filter, ...exactScope(subject) };
  const load = useLoad(subject, signal => loadErrorGroups(scope, range, signal), { refresh: false });
  const found = load.value;
  const groups = found?.groups ?? [];
  const [shown, more] = useRowLimit(groups);
  return (
    <Card
      title="Error groups"
      actions={
        groups.length > 0 && <a href={href('errors', { ...filter, ...linkScope(subject) })}>Open in Errors</a>
      }
      flush
    >
      <LoadState load={load} none={groups.length === 0 && 'No error began here in this time range.'} />
      {found && <GroupList groups={shown} found={found} />}
      {more}
    </Card>
  );
}
