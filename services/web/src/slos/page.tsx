// All SLOs, or one of them.
import { MissingDocument } from '../documents/missing.tsx';
import type { SlosResponse } from '../generated/api.ts';
import { useLoad } from '../load.ts';
import { place } from '../route.ts';
import { Button, PageHeader, Skeleton } from '../shell/components.tsx';
import { Empty, Failure, Lacking } from '../shell/notices.tsx';
import { useToggle } from '../toggle.ts';
import { SloDetails } from './details.tsx';
import { SloForm } from './form.tsx';
import { findSlo, loadSlos, loadWithSlo } from './slo.ts';
import { SloTable } from './table.tsx';

export function SlosPage() {
  const [name, service] = [place.value.rest[0], place.value.query.get('service')];
  const {
    value: found,
    error,
    loading,
  } = useLoad(JSON.stringify([name, service]), signal =>
    name ? loadWithSlo(name, service, signal) : loadSlos(signal),
  );
  const slo = name ? findSlo(found, name, service) : undefined;
  const content = () => {
    if (error) return <Failure error={error} />;
    if (found && !name) return <SloList found={found} />;
    if (slo) return <SloDetails key={`${slo.service}/${name}`} slo={slo} />;
    if (loading) return <Skeleton height={240} />;
    return <MissingDocument kind="slo" name={name ?? ''} />;
  };
  return (
    <div class="page">
      {name && <Lacking of={found} />}
      {content()}
    </div>
  );
}

function SloList({ found }: { found: SlosResponse }) {
  const [isAdding, toggle] = useToggle();
  return (
    <>
      <PageHeader
        title="SLOs"
        subtitle="What users can count on, and how much of each error budget is left now"
      >
        <Button class="primary" disabled={isAdding} onClick={toggle}>
          New SLO
        </Button>
      </PageHeader>
      {isAdding && <SloForm onClose={toggle} />}
      {found.warnings?.map(warning => (
        <p key={warning} class="notice">
          {warning}
        </p>
      ))}
      <SloTable found={found} />
      {found.slos.length === 0 && !isAdding && (
        <Empty title="No SLOs yet">
          <p>An SLO says how many requests must succeed, and how fast. A new one also covers the past.</p>
        </Empty>
      )}
    </>
  );
}
