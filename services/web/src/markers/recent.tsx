// The markers that a diagnosis reports. Its chart may begin after them, or be missing.
import { DocumentTable } from '../documents/table.tsx';
import type { MarkerReport } from '../generated/api.ts';
import { href } from '../route.ts';
import { Badge, Card } from '../shell/components.tsx';
import { When } from '../when.tsx';

export const markerRow = ({ time, type, text, service = 'all', incident, author }: MarkerReport) => ({
  When: <When at={Date.parse(time)} />,
  Type: <Badge>{type}</Badge>,
  Service: service,
  What: incident ? <a href={href(`incidents/${incident}`)}>{text}</a> : text,
  By: author,
});

export function RecentMarkers({ markers = [] }: { markers: MarkerReport[] | undefined }) {
  if (markers.length === 0) return null;
  return (
    <Card title="Markers" hint="in this time range, and shortly before">
      <DocumentTable rows={markers.map(markerRow)} />
    </Card>
  );
}
