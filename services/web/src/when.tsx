// A moment, in the viewer's zone, with the other one behind it.
import { zone } from './settings.ts';
import { partsOf } from './time.ts';

export function When({ at, precise = false }: { at: number; precise?: boolean }) {
  const utc = zone.value === 'utc';
  const { date, time, fraction } = partsOf(at, utc);
  const other = partsOf(at, !utc);
  const title = `${other.date} ${other.time}.${other.fraction} ${utc ? 'local time' : 'UTC'}`;
  return (
    <time dateTime={new Date(at).toISOString()} title={title}>
      <span class="faint">{date}</span> {time}
      {precise && <span class="faint">.{fraction}</span>}
    </time>
  );
}

/** An RFC 3339 time as `18:20 (12 min ago)`, or with its date if that is not today. */
export function Since({ time }: { time: string }) {
  const [at, now, utc] = [Date.parse(time), Date.now(), zone.value === 'utc'];
  const parts = partsOf(at, utc);
  const minutes = Math.round((now - at) / 6e4);
  return (
    <time dateTime={time} title={`${parts.date} ${parts.time} ${utc ? 'UTC' : 'local time'}`}>
      {parts.date !== partsOf(now, utc).date && `${parts.date} `}
      {parts.time.slice(0, 5)}
      {minutes >= 0 && minutes < 120 && ` (${minutes === 0 ? 'just now' : `${minutes} min ago`})`}
    </time>
  );
}
