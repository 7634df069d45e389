// Chooses the time range: a usual one, or any start and end.
import { useSignal } from '@preact/signals';
import { moment, parseRange } from '../moment.ts';
import { setRange, span, written } from '../route.ts';
import { zone } from '../settings.ts';
import { describe, fixedRange, partsOf, type Written } from '../time.ts';
import { Button, bindText } from './components.tsx';
import { Icon } from './icon.tsx';
import { Alert } from './notices.tsx';
import { Popover } from './popover.tsx';

const USUAL = ['5m', '15m', '1h', '3h', '6h', '12h', '1d', '2d', '7d'];

/** A written time as it is shown: relative ones as they are, others in the viewer's zone. */
function shown(text: string): string {
  if (text.startsWith('now')) return text;
  const utc = zone.value === 'utc';
  const at = moment(text, Date.now(), utc);
  if (at === undefined) return text;
  const { date, time } = partsOf(at, utc);
  return `${date} ${time.replace(/:00$/, '')}`;
}

function withoutToday(text: string): string {
  return text.replace(`${partsOf(Date.now(), zone.value === 'utc').date} `, '');
}

export function RangePicker() {
  return (
    <Popover
      class="range"
      title="Time range"
      label={
        <>
          <Icon name="clock" />
          <span class="cut">{describe(written.value, text => withoutToday(shown(text)))}</span>
          <Icon name="down" />
        </>
      }
    >
      {close => <Choices close={close} />}
    </Popover>
  );
}

function Choices({ close }: { close: () => void }) {
  const from = useSignal(shown(written.value.from));
  const to = useSignal(shown(written.value.to));
  const wrong = useSignal<string | undefined>(undefined);
  const utc = zone.value === 'utc';
  const choose = (range: Written) => {
    setRange(range);
    close();
  };
  const apply = (event: Event) => {
    event.preventDefault();
    const range = parseRange({ from: from.value, to: to.value }, Date.now(), utc);
    if ('problem' in range) wrong.value = range.problem;
    else choose(range);
  };
  const freeze = () => choose(fixedRange(span()));
  return (
    <form onSubmit={apply}>
      <div class="usual">
        {USUAL.map(text => (
          <Button
            key={text}
            aria-pressed={written.value.from === `now-${text}` && written.value.to === 'now'}
            onClick={() => choose({ from: `now-${text}`, to: 'now' })}
          >
            {text}
          </Button>
        ))}
      </div>
      <label>
        From
        <input {...bindText(from)} />
      </label>
      <label>
        To
        <input {...bindText(to)} />
      </label>
      <small>Such as 18:20, yesterday 6pm, 15m ago or 2026-01-31 10:00</small>
      <Alert class="wrong" text={wrong.value} />
      <div class="row">
        <button type="submit" class="primary">
          Apply
        </button>
        <Button title="Keep showing the present range, for a link to send" onClick={freeze}>
          Fix at now
        </Button>
        <span class="faint">{utc ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone}</span>
      </div>
    </form>
  );
}
