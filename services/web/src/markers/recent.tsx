// The markers that a diagnosis reports. Its chart may begin after them, or be missing.
import type { MarkerReport } from '../generated/api.ts';
import { Badge, Card } from '../shell/components.tsx';
import { When } from '../when.tsx';

export function RecentMarkers({ markers = [] }: { markers: MarkerReport[] | undefined }) {
  if (markers.length === 0) return null;
  return (
    <Card title="Markers" hint="in this time range, and shortly before">
      <ul class="board-list">
        {markers.map(({ name, time, type, text, service }) => (
          <li key={name}>
            <When at={Date.parse(time)} /> <Badge>{type}</Badge> {service && `${service}: `}
            {text}
          </li>
        ))}
      </ul>
    </Card>
  );
}
